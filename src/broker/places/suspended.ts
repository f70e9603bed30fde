/** Finds and wakes the parked messages of suspended tasks (protocol/waits.ts). Any process may call these, and repeat them. */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { readMessage, type Message } from './place.ts';

const CHUNK = 500;

const WAKE = defineScript({
  file: 'broker/places/lua/wake-parked.lua',
  call: (keys: BrokerKeys, queue: string, fields: readonly string[], delaySeconds: number, ...mark: string[]) => ({
    keys: [keys.unackedIndex, keys.parked(queue), ...mark],
    args: [delaySeconds, ...fields],
  }),
  reply: reply.ignored,
});

const SCAN_AWAITED = defineScript({
  file: 'broker/places/lua/scan-awaited.lua',
  call: (keys: BrokerKeys, queue: string, cursor: string) => ({
    keys: [keys.awaitedTasks(queue), keys.unackedIndex, keys.parked(queue)],
    args: [cursor, CHUNK],
  }),
  reply: reply.record({ cursor: reply.text, found: reply.rows({ field: reply.text, ids: reply.text }) }),
});

const POSTPONE_DUE = defineScript({
  file: 'broker/places/lua/postpone-due.lua',
  call: (keys: BrokerKeys, queue: string, count: number, delaySeconds: number) => ({
    keys: [keys.unacked, keys.unackedIndex, keys.parked(queue)],
    args: [count, delaySeconds],
  }),
  reply: reply.rows({ field: reply.text, entry: reply.text }),
});

export class SuspendedMessages {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Makes messages due after the delay at the latest. Workers look for due messages every second. */
  async wake(queue: string, fields: readonly string[], delaySeconds = 0): Promise<void> {
    for (let from = 0; from < fields.length; from += CHUNK)
      await WAKE.run(this.#redis, this.#keys, queue, fields.slice(from, from + CHUNK), delaySeconds);
  }

  /** Like `wake`, and if a worker has the message now, it is due as soon as that worker parks it. */
  async wakeOrMark(queue: string, field: string, delaySeconds = 0): Promise<void> {
    await WAKE.run(this.#redis, this.#keys, queue, [field], delaySeconds, this.#keys.woken(field));
  }

  /** Like `wake`, for a message whose queue is unknown. */
  async wakeByField(field: string): Promise<void> {
    const entry = (await this.#redis.command('HGET', this.#keys.unacked, field)) as string | null;
    if (entry !== null) await this.wake(unwrapEntry(entry).queue, [field]);
  }

  /** Makes up to `count` due messages due after the delay instead, and returns them without their bodies. */
  async postponeDue(
    queue: string,
    count: number,
    delaySeconds: number,
  ): Promise<{ readonly field: string; readonly message: Message | null }[]> {
    const due = await POSTPONE_DUE.run(this.#redis, this.#keys, queue, count, delaySeconds);
    return due.map(({ field, entry }) => ({ field, message: readMessage(unwrapEntry(entry).raw) }));
  }

  /** Yields pages of a queue's parked messages that await other tasks. */
  async *awaiting(queue: string): AsyncGenerator<readonly { readonly field: string; readonly ids: string[] }[]> {
    let cursor = '0';
    do {
      const page = await SCAN_AWAITED.run(this.#redis, this.#keys, queue, cursor);
      if (page.found.length > 0)
        yield page.found.map(({ field, ids }) => ({ field, ids: JSON.parse(ids) as string[] }));
      ({ cursor } = page);
    } while (cursor !== '0');
  }
}
