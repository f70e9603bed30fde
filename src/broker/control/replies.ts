/**
 * Sends replies to remote control. One script checks the asker's binding and pushes the reply, so no reply list is left behind
 * when the asker is gone. Kombu 5.6 takes two steps for it: pidbox.py Mailbox._publish_reply.
 */
import { encodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { REPLY } from './scripts.ts';

/** For an asker that does not say how long it waits. */
const DEFAULT_TTL_SECONDS = 60;

/** Sends `envelope` to the queue that the asker bound as `routingKey`. False: the asker is gone. */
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
