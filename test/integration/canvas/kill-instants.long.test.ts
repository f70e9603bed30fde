/**
 * Kills a worker with SIGKILL at each step after a task has run: sending a chain's next task, storing the result,
 * counting a chord's part, sending its body, deleting its counters, and the late ack. In each case another celeriac
 * worker finishes the canvas, and no keys are left behind.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { ADD_PARTS, END_CHORD, STORE } from '../../../src/backend/redis/scripts.ts';
import { ACK } from '../../../src/broker/holding/scripts.ts';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker, type TestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { calls, Proxy, pushes, type Instant, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const lease = { celeriac_lease_seconds: 2, celeriac_recovery_interval: 0.5 };
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  // Preload the scripts, so that the first call of each one runs instead of failing with NOSCRIPT.
  for (const script of [STORE, ADD_PARTS, END_CHORD, ACK]) await redis.command('SCRIPT', 'LOAD', script.lua);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});

/** Starts a surviving worker with the same tasks as the one that is killed. */
async function survive(): Promise<TestWorker> {
  const app = new Celeriac('survivor', {
    brokerUrl: url,
    resultBackend: url,
    taskAcksLate: true,
    celeriacLeaseSeconds: 2,
    celeriacRecoveryInterval: 0.5,
  });
  app.configure({ logger: keepingLogger([]) });
  app.task('tasks.add', (x: number, y: number) => x + y);
  app.task('tasks.size', (value: unknown[]) => value.length);
  return autoClose(await startTestWorker(app, { concurrency: 2 }));
}

const add = (...args: number[]): ReturnType<Celeriac['signature']> => client.signature('tasks.add', { args });
const publishes = (task: string): Matcher => pushes(`"${task}"`);

async function killAt(instant: Instant, matches: Matcher): Promise<void> {
  const held = proxy.hold(instant, matches);
  const victim = await startWorker(
    { broker: proxy.url },
    { args: ['-c', '2', '-l', 'warning'], settings: { ...lease, task_acks_late: true }, awaitReady: false },
  );
  await held;
  await victim.kill();
  proxy.cutAll();
}

async function expectNothingLeft(): Promise<void> {
  await until('nothing is held, queued or counted', async () => {
    const keys = (await redis.command('KEYS', '*')) as string[];
    const counters = keys.filter((key) => key.startsWith('celeriac:chord:') || key.endsWith('.s'));
    const held = keys.filter((key) => key === 'unacked' || key === 'celery' || key.startsWith('celeriac:inbox'));
    return counters.length === 0 && held.length === 0;
  });
}

describe.each<Instant>(['command', 'reply'])('when a worker is killed with a Redis %s in flight', (instant) => {
  test.each<[what: string, matches: Matcher]>([
    ['sending the next task of a chain', publishes('tasks.add')],
    ['storing a result', calls(STORE)],
    ['sending a late ack', calls(ACK)],
  ])('another worker completes the chain after a kill while %s', async (_, matches) => {
    const result = await chain(add(1, 1), add(2), add(3)).applyAsync();
    await killAt(instant, matches);
    await survive();
    expect(await client.asyncResult(result.id).get({ timeout: 60 })).toBe(7);
    await expectNothingLeft();
  });

  test.each<[what: string, matches: Matcher]>([
    ['counting a part', calls(ADD_PARTS)],
    ['sending the body', publishes('tasks.size')],
    ['deleting the counters', calls(END_CHORD)],
  ])("the chord's body runs after a kill while %s", async (_, matches) => {
    const result = await chord([add(1, 1), add(2, 2), add(3, 3)], client.signature('tasks.size')).applyAsync();
    await killAt(instant, matches);
    await survive();
    expect(await client.asyncResult(result.id).get({ timeout: 60 })).toBe(3);
    await expectNothingLeft();
  });
});
