/**
 * Broadcasts a remote control command to all workers and collects the replies. PUBLISH returns the number of
 * subscribers, so we know how many replies to expect, and a worker without peers does not wait for the timeout.
 */
import { randomUUID } from 'node:crypto';
import { ReplyQueue } from '../../broker/control/reply-queue.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { mergeReplies } from '../../client/control/merge-replies.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../log.ts';
import { encodeControlRequest } from '../../protocol/control-request.ts';
import { decodeEnvelope, encodeEnvelope, readBody } from '../../protocol/envelope.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { LamportClock } from '../../util/values/lamport-clock.ts';

export interface BroadcastRequestOptions {
  /**
   * Lets the worker's mailbox recognize the request as its own, and reply with None. The node name cannot tell that
   * reply from the others, because a peer may have the same name.
   */
  readonly ticketPrefix: string;
  readonly config: Config;
  readonly broker: BrokerSettings;
  readonly redis: RedisPort;
  readonly clock: LamportClock;
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  readonly logger: Logger;
}

export interface BroadcastReplies {
  /** The other workers' replies by node name. Those of workers with the same name are merged. */
  readonly replies: ReadonlyMap<string, unknown>;
  /** True if every worker that received the command has replied. */
  readonly isComplete: boolean;
}

const TIMEOUT_SECONDS = 1;

/**
 * Broadcasts a command and waits up to one second for the replies. Rejects if Redis is unreachable or returns an error.
 */
export async function broadcastRequest(
  options: BroadcastRequestOptions,
  method: string,
  args: Readonly<Record<string, unknown>>,
): Promise<BroadcastReplies> {
  const { config, broker, redis } = options;
  const { keys, target, connection } = broker;
  const exchange = `reply.${config.controlExchange}.pidbox`;
  const blocking = openRedis(target, { ...connection, resend: false, maxBlockMs: TIMEOUT_SECONDS * 1000 });
  const queue = new ReplyQueue({ exchange, keys, redis, blocking });
  try {
    await queue.open();
    const result = await collect(options, queue, exchange, method, args);
    await queue.close();
    return result;
  } finally {
    blocking.destroy();
  }
}

async function collect(
  { ticketPrefix, config, broker, redis, clock, accept, maxBodyBytes, logger }: BroadcastRequestOptions,
  queue: ReplyQueue,
  exchange: string,
  method: string,
  args: Readonly<Record<string, unknown>>,
): Promise<BroadcastReplies> {
  const to = `${config.controlExchange}.pidbox`;
  const ticket = ticketPrefix + randomUUID();
  const replyTo = { exchange, routing_key: queue.routingKey };
  const request = encodeControlRequest(
    { method, arguments: args, destination: null, pattern: null, matcher: null, ticket, reply_to: replyTo },
    { exchange: to, serializer: config.taskSerializer, clock: clock.forward(), timeoutSeconds: TIMEOUT_SECONDS },
  );
  const subscribers = Number(await redis.command('PUBLISH', broker.fanout.channel(to), encodeEnvelope(request)));
  const deadline = performance.now() + TIMEOUT_SECONDS * 1000;
  const replies: NodeReply[] = [];
  let received = 0;
  for (; received < subscribers; received += 1) {
    const remaining = (deadline - performance.now()) / 1000;
    const raw = remaining <= 0.001 ? null : await queue.take(remaining);
    if (raw === null) break;
    try {
      const envelope = decodeEnvelope(raw);
      if (envelope.headers['ticket'] !== ticket) continue;
      const body = (await readBody(envelope, { accept, maxBytes: maxBodyBytes })) as NodeReply;
      if (!Object.values(body).includes(null)) replies.push(body);
    } catch (error) {
      logger.error(`A reply to "${method}" cannot be read: ${String(error)}`);
    }
  }
  return { replies: mergeReplies(replies), isComplete: received === subscribers };
}
