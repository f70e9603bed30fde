/**
 * Sends messages of unique tasks. One script atomically pushes a message to its queue and acquires its unique key, if
 * the key is free. The message is sent even if the key is taken; the worker that receives it decides whether it is a
 * duplicate.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { Batcher } from '../../../util/async/batcher.ts';
import { SEND_UNIQUE, type OutgoingMessage } from './scripts.ts';

export type UniqueSends = Batcher<OutgoingMessage, unknown>;

export function uniqueSends(redis: RedisPort, keys: BrokerKeys): UniqueSends {
  return new Batcher({
    maxItems: 200,
    maxBytes: 4_194_304,
    weigh: ({ text: [head, tail = ''] }) => head.length + tail.length,
    maxInFlight: 4,
    run: (messages) => SEND_UNIQUE.run(redis, keys, messages),
  });
}
