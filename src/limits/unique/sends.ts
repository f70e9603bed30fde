/**
 * Sends messages of unique tasks. Redis puts a message into its list and gives it its key in one step, if the key is free.
 * A message is sent either way: a worker decides what becomes of it.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { SEND_UNIQUE, type OutgoingMessage } from './scripts.ts';

export type UniqueSends = Batcher<OutgoingMessage, undefined>;

export function uniqueSends(redis: RedisPort, keys: BrokerKeys): UniqueSends {
  return new Batcher({
    maxItems: 200,
    maxBytes: 4_194_304,
    weigh: ({ text: [head, tail = ''] }) => head.length + tail.length,
    maxInFlight: 4,
    run: (messages) => SEND_UNIQUE.run(redis, keys, messages),
  });
}
