/** Lists the tasks that count against a concurrency limit, because they run or have a permit reserved. Read-only. */
import { Leases } from '../../../broker/leases/leases.ts';
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { READ_PERMITS, READ_RETAINED } from './scripts.ts';
import { admissionKeys } from '../keys.ts';

export interface PermitHolder {
  /** Null if the permit was stored in its first form, which does not name the task. */
  readonly taskId: string | null;
  /**
   * `running`: a live worker has the task. `reserved`: the permit is kept for a task that is not running. It is between
   * two attempts, is paused, waits for something else, or its worker has died.
   */
  readonly state: 'running' | 'reserved';
}

/** Returns the holders by limit key. A permit that changes hands during the call can be missed or listed twice. */
export async function permitHolders(redis: RedisPort, keys: BrokerKeys): Promise<Map<string, PermitHolder[]>> {
  const holders = new Map<string, PermitHolder[]>();
  const add = (limitKey: string, holder: PermitHolder): number => holders.getOrInsert(limitKey, []).push(holder);
  const owners = (await redis.command('SMEMBERS', admissionKeys.permitOwners(keys))) as string[];
  const { livenessOf } = await Leases.of(redis).read(keys);
  const permits = await Promise.all(owners.map((owner) => READ_PERMITS.run(redis, keys, owner)));
  for (const [i, owner] of owners.entries()) {
    const state = livenessOf(owner) === 'dead' ? 'reserved' : 'running';
    for (const { limitKey, taskId } of permits[i] ?? []) add(limitKey, { taskId, state });
  }
  for (const [taskId, limitKey] of await retainedPermits(redis, keys)) add(limitKey, { taskId, state: 'reserved' });
  return holders;
}

/** Returns the limit key of each permit that a `keepOrder` task keeps while it does not run, by task id. */
export async function retainedPermits(redis: RedisPort, keys: BrokerKeys): Promise<Map<string, string>> {
  // A scan can return an entry twice.
  const retained = new Map<string, string>();
  let cursor = '0';
  do {
    const page = await READ_RETAINED.run(redis, keys, cursor);
    for (const { limitKey, taskId } of page.permits) retained.set(taskId, limitKey);
    cursor = page.cursor;
  } while (cursor !== '0');
  return retained;
}

/** Maximum number of holders that a report lists for one limit key. */
const MAX_LISTED = 10;

export interface PermitUse {
  readonly running: number;
  readonly reserved: number;
  /** At most 10 of the holders, the reserved ones first, because those are the harder ones to explain. */
  readonly holders: readonly PermitHolder[];
}

export function summarize(holders: readonly PermitHolder[] = []): PermitUse {
  const reserved = holders.filter(({ state }) => state === 'reserved');
  const running = holders.filter(({ state }) => state === 'running');
  return {
    running: running.length,
    reserved: reserved.length,
    holders: [...reserved, ...running].slice(0, MAX_LISTED),
  };
}
