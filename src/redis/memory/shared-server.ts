/** Finds out whether two connections use the same memory, even if their URLs name the server differently. */
import type { RedisPort } from '../base/port.ts';
import { serverInfo } from '../connection/server-info.ts';

/** A failover or a moved hash slot can change the answer. */
const VALID_MS = 5000;

/** Returns a check that compares the servers' ids or, if one is not available, their addresses. */
export function sharedServerCheck(redis: RedisPort, other: () => RedisPort): () => Promise<boolean> {
  let isShared = false;
  let checkedAt = -Infinity;
  return async () => {
    if (performance.now() - checkedAt < VALID_MS) return isShared;
    const [{ runId }, { runId: otherId }] = await Promise.all([serverInfo(redis), serverInfo(other())]);
    isShared = runId !== null && otherId !== null ? runId === otherId : addressOf(redis) === addressOf(other());
    checkedAt = performance.now();
    return isShared;
  };
}

/** Returns the URL without the login, the database and the query. */
function addressOf({ displayUrl }: RedisPort): string {
  return displayUrl.replaceAll(/(?<=\/\/)[^/@]*@|(?:\/\d*)?(?:\?[^;]*)?(?=;|$)/gu, '');
}
