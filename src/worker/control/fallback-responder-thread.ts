/**
 * Entry point of the thread that sends heartbeats and answers `ping` while the worker's event loop is blocked (see
 * fallback-responder.ts). It is started by the lease thread, which keeps the worker registered as alive in Redis. It
 * exits when the lease thread stops it or exits itself.
 */
import { loadavg } from 'node:os';
import { workerData } from 'node:worker_threads';
import { BrokerKeys } from '../../broker/base/keys.ts';
import { sendReply } from '../../broker/control/replies.ts';
import { Pidbox } from '../../client/control/pidbox.ts';
import { EventDispatcher } from '../../events/dispatcher.ts';
import { EventPublisher } from '../../events/publisher.ts';
import { createLogger } from '../../log.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { withUnlimitedRetries } from '../../redis/base/options.ts';
import { openSubscriber } from '../../redis/connection/subscriber.ts';
import { LamportClock } from '../../util/values/lamport-clock.ts';
import { command, ok, ANY_KWARGS } from './command.ts';
import { COUNTS, type FallbackResponderData } from './fallback-responder.ts';
import { SOFTWARE } from '../peers/software.ts';
import { setInterval } from '../../util/async/timers.ts';

const data = workerData as FallbackResponderData;
const { connection, nodename, mailbox, heartbeat, counts } = data;
// Log only critical errors in this thread. The worker's main thread uses the same Redis server, so it already logs the
// same connection errors.
const logger = createLogger({ level: 'critical' });
const clock = new LamportClock(Atomics.load(counts, COUNTS.clock));
const redis = openRedis(connection.target, withUnlimitedRetries(connection.options));

async function replyToPings(channel: string): Promise<void> {
  const keys = new BrokerKeys(data.keys);
  const pidbox = new Pidbox({
    nodename,
    clock,
    subscriber: openSubscriber(connection.target, withUnlimitedRetries(connection.options)),
    channel,
    accept: new Set(data.accept),
    serializer: data.serializer,
    maxBodyBytes: data.maxBodyBytes,
    logger,
    commands: { ping: command('ping', [ANY_KWARGS], () => ok('pong')) },
    // Ignore commands other than `ping`. The main thread receives them too, and handles them once it is unblocked.
    ignoresUnknown: true,
    reply: (to, envelope) => sendReply(redis, keys, to.exchange, to.routingKey, envelope),
  });
  await pidbox.start();
}

function startHeartbeats({
  channel,
  exchange,
  serializer,
  intervalSeconds,
}: NonNullable<FallbackResponderData['heartbeat']>): void {
  const sink = new EventPublisher({
    redis,
    channels: { channel: () => channel },
    exchange,
    serializer,
    hostname: nodename,
    logger,
  });
  const events = new EventDispatcher({ sink, hostname: nodename, clock });
  const send = (): void =>
    events.send('worker-heartbeat', {
      freq: intervalSeconds,
      active: Atomics.load(counts, COUNTS.active),
      processed: Atomics.load(counts, COUNTS.processed),
      loadavg: loadavg().map((load) => Math.round(load * 100) / 100),
      ...SOFTWARE,
    });
  send();
  setInterval(send, intervalSeconds * 1000);
}

await redis.connect();
if (heartbeat !== null) startHeartbeats(heartbeat);
if (mailbox !== null) await replyToPings(mailbox);
