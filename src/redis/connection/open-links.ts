/**
 * Tracks the Redis connections ("links") of this thread, so that connections to the same server can react to each
 * other's failures.
 */

import { isSameServer } from '../address/same-server.ts';
import { type RedisServer } from '../address/url.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { explain, isReplyError } from '../base/errors.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';

export interface OpenLink {
  readonly displayUrl: string;
  readonly server: RedisServer;
  readonly isReady: boolean;
  readonly isDormant: boolean;
  /** True if something listens to this connection's `retrying` event, and therefore logs its outages. */
  readonly isObserved: boolean;
  /**
   * Makes the connection check soon whether it is still alive, because another one to the same server stopped getting
   * replies.
   */
  markSuspect(): void;
  /** If the connection is waiting for its next attempt, makes that attempt now. */
  skipBackoff(): void;
}

export const openLinks = globalSingleton('openLinks', () => new Set<OpenLink>());

/** Makes every lost connection try again now. For callers that cannot wait for a backoff delay to end. */
export function reconnectNow(): void {
  for (const link of openLinks) link.skipBackoff();
}

/** Makes every connection check whether it is alive. For callers that will soon close them all. */
export function suspectAll(): void {
  for (const link of openLinks) if (link.isReady) link.markSuspect();
}

/**
 * Called when `link` has stopped getting replies. Makes the other connections to the same server check whether they are
 * alive, because connections are usually dropped together.
 */
export function suspectSiblings(link: OpenLink): void {
  for (const other of linksTo(link.server)) if (other !== link && other.isReady) other.markSuspect();
}

/**
 * Reports a failure to connect that would otherwise not be logged. An outage is normally logged by a connection that
 * has a `retrying` listener. That misses two cases: the server rejects only new connections (changed password,
 * maxclients), or no connection has a listener, as in a pool child process.
 */
export function reportIfUnobserved(link: OpenLink, error: Error | null): void {
  if (link.isObserved) return;
  const active = linksTo(link.server).filter(({ isDormant }) => !isDormant);
  const isUnloggedRefusal = isReplyError(error) && !active.some(({ isObserved }) => isObserved);
  if (!isUnloggedRefusal && !active.some(({ isReady }) => isReady)) return;
  reportBackgroundError(
    `Cannot open another connection to ${link.displayUrl}, so operations that need it are waiting: ${explain(error).message}`,
  );
}

function linksTo(server: RedisServer): OpenLink[] {
  return [...openLinks].filter((link) => isSameServer(link.server, server));
}
