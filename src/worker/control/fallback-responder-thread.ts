/**
 * Entry point of the fallback responder thread (see fallback-responder.ts). The lease thread starts it. It exits when
 * the lease thread stops it or exits itself.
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
import { untiring } from '../../redis/base/options.ts';
import { openSubscriber } from '../../redis/connection/subscriber.ts';
import { LamportClock } from '../../util/values/lamport-clock.ts';
import { command, ok, OTHERS } from './command.ts';
import { COUNTS, type DeputyData } from './fallback-responder.ts';
import { SOFTWARE } from '../peers/software.ts';
import { setInterval } from '../../util/async/timers.ts';

const data = workerData as DeputyData;
const { connection, nodename, mailbox, heartbeat, counts } = data;
// Suppress logging in this thread, because the worker already logs the same Redis errors.
const logger = createLogger({ level: 'critical' });
const clock = new LamportClock(Atomics.load(counts, COUNTS.clock));
const redis = openRedis(connection.target, untiring(connection.options));

async function answer(channel: string): Promise<void> {
  const keys = new BrokerKeys(data.keys);
  const pidbox = new Pidbox({
    nodename,
    clock,
    subscriber: openSubscriber(connection.target, untiring(connection.options)),
    channel,
    accept: new Set(data.accept),
    serializer: data.serializer,
    maxBodyBytes: data.maxBodyBytes,
    logger,
    commands: { ping: command('ping', [OTHERS], () => ok('pong')) },
    // Ignore commands other than `ping`. The main thread receives them too, and handles them once it is unblocked.
    ignoresOthers: true,
    reply: (to, envelope) => sendReply(redis, keys, to.exchange, to.routingKey, envelope),
  });
  await pidbox.start();
}

function beat({ channel, exchange, serializer, intervalSeconds }: NonNullable<DeputyData['heartbeat']>): void {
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
if (heartbeat !== null) beat(heartbeat);
if (mailbox !== null) await answer(mailbox);
