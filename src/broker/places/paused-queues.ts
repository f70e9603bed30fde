/**
 * Stores the paused queues in the `paused` hash. A queue stays paused until it is resumed, even across worker restarts.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';
import * as reply from '../../redis/scripting/reply.ts';

export interface QueuePause {
  /** Workers confirm a pause by this id, so that a confirmation of an earlier pause does not count. */
  readonly id: string;
  /** When the queue was paused, in Unix seconds. */
  readonly since: number;
  /**
   * The workers that were sent `cancel_consumer` for this pause, each with the `add_consumer` arguments that resume it.
   */
  readonly cancelled: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
}

export class PausedQueues {
  readonly #redis: RedisPort;
  readonly #key: string;

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#key = keys.paused;
  }

  async all(): Promise<Map<string, QueuePause>> {
    const pairs = reply.pairs(await this.#redis.command('HGETALL', this.#key));
    return new Map(pairs.map(([queue, text]) => [queue, readPause(text)]));
  }

  async get(queue: string): Promise<QueuePause | null> {
    const text = (await this.#redis.command('HGET', this.#key, queue)) as string | null;
    return text === null ? null : readPause(text);
  }

  /** Stores the pause unless the queue is already paused. Returns the pause that is in effect. */
  async add(queue: string, pause: QueuePause): Promise<QueuePause> {
    const [, text] = await this.#redis.transaction([
      ['HSETNX', this.#key, queue, JSON.stringify(pause)],
      ['HGET', this.#key, queue],
    ]);
    return readPause(text as string);
  }

  async update(queue: string, pause: QueuePause): Promise<void> {
    await this.#redis.command('HSET', this.#key, queue, JSON.stringify(pause));
  }

  async delete(queue: string): Promise<void> {
    await this.#redis.command('HDEL', this.#key, queue);
  }
}

/** Parses a stored pause. A corrupt value gets default fields, so the queue stays paused. */
function readPause(text: string): QueuePause {
  const value = jsonOrNull(text);
  const { id, since, cancelled } = isObjectNotArray(value) ? value : ({} as Record<string, unknown>);
  return {
    id: typeof id === 'string' ? id : 'damaged',
    since: typeof since === 'number' ? since : 0,
    cancelled: isObjectNotArray(cancelled) ? (cancelled as QueuePause['cancelled']) : {},
  };
}
