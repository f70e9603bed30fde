/** After an outage that outlasts all leases, the first worker to reconnect does not recover the others' messages. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { tempFolder } from '../../support/fixture.ts';
import { freePort, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
let data: string;
let port: number;
let server: TestServer;

beforeEach(async () => {
  data = tempFolder();
  port = await freePort();
  server = await start(port);
});

function start(at: number): Promise<TestServer> {
  return startServer(['--dir', data, '--appendonly', 'yes', '--appendfsync', 'no'], { port: at });
}

/** Opens a channel that waits `pauseMs` between attempts to reconnect. */
function open(pauseMs: number): TestChannel {
  const connection = { backoff: { startMs: pauseMs, stepMs: 0, maxMs: pauseMs, jitter: 0 } };
  return testChannel(`redis://127.0.0.1:${port}/0`, {
    connection,
    recoveryIntervalSeconds: 0.1,
    unackedRestoreIntervalSeconds: 0.1,
  });
}

/** Simulates a Redis outage of one day, without waiting. */
async function letADayPass(instance: string): Promise<void> {
  const elsewhere = await freePort();
  const meanwhile = await start(elsewhere);
  const redis = testPort(`redis://127.0.0.1:${elsewhere}/0`);
  const yesterday = Math.floor(Date.now() / 1000) - 86_400;
  await redis.command('ZADD', keys.members, yesterday, instance);
  for (const key of [keys.unackedIndex, keys.held(instance)]) await redis.command('ZADD', key, yesterday, 'one');
  await redis.close();
  await meanwhile.stop();
}

test.each(['was there before', 'started meanwhile'])(
  'after an outage longer than all leases, a worker that %s does not take the messages of one that reconnects later',
  async (when) => {
    const late = open(2000);
    await late.channel.start();
    const redis = testPort(server.url);
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'one' }));
    await redis.close();
    await until('it is held', () => late.deliveries.length === 1);
    const early = open(20);
    if (when === 'was there before') await early.channel.start();
    await server.kill();
    await letADayPass(late.channel.instance);
    const starting = when === 'started meanwhile' ? early.channel.start() : undefined;
    server = await start(port);
    await starting;
    await until('both are back', () => early.channel.isConsuming && late.channel.redis.isReady);
    expect(await late.deliveries[0]?.ack()).toBe(true);
    expect(early.deliveries).toEqual([]);
  },
);
