/** Remembers what an operator did to a task, where its events and its result would suggest something else. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { HistoryKeys } from './keys.ts';

/**
 * - `revoked`: its message was made to expire, so a worker reports the revoked task as expired
 * - `lost-part`: it was lost, and its chord has counted it as failed. The value is the group's id.
 * - `rerun`: it was sent again. The value is the time of its last rerun, in Unix milliseconds.
 * - `after-purged`: it has failed because an earlier task of its chain was purged. The value is that task's id.
 * - `discarded`: its dead letter was discarded
 */
export type Flag = 'revoked' | 'lost-part' | 'rerun' | 'after-purged' | 'discarded';

const FLAG_SECONDS = 7 * 86_400;

export class Flags {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  async set(flag: Flag, taskId: string, value = ''): Promise<void> {
    await this.#redis.command('SET', this.#keys.flag(flag, taskId), value, 'EX', FLAG_SECONDS);
  }

  /** Returns the flag's value for each of the tasks that has it. */
  async read(flag: Flag, taskIds: readonly string[]): Promise<Map<string, string>> {
    if (taskIds.length === 0) return new Map();
    const values = await this.#redis.pipeline(taskIds.map((id) => ['GET', this.#keys.flag(flag, id)]));
    return new Map(taskIds.flatMap((id, at) => (typeof values[at] === 'string' ? [[id, values[at]]] : [])));
  }
}
