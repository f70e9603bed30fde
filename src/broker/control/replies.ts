/**
 * Sends remote-control replies. One script checks the requester's binding and pushes the reply atomically, so no reply
 * list is left behind if the requester is gone. kombu 5.6 uses two separate steps (pidbox.py Mailbox._publish_reply).
 */
import { encodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { REPLY } from './scripts.ts';

/** TTL of the reply list if the request does not specify how long the requester waits. */
const DEFAULT_TTL_SECONDS = 60;

/** Sends `envelope` to the reply queue bound to `routingKey`. Returns false if the requester is gone. */
export function sendReply(
  redis: RedisPort,
  keys: BrokerKeys,
  exchange: string,
  routingKey: string,
  envelope: Envelope,
  ttlSeconds = DEFAULT_TTL_SECONDS,
): Promise<boolean> {
  return REPLY.run(redis, keys, { exchange, routingKey }, encodeEnvelope(envelope), ttlSeconds);
}
