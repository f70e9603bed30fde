/**
 * Kills a worker with SIGKILL at each step of processing a message: before a command reaches Redis, and after Redis has
 * run it but before the reply arrives. In each case another celeriac worker takes over the unfinished work within the
 * lease, and no keys are left behind.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { STORE } from '../../../src/backend/redis/scripts.ts';
import { TAKE_DUE, TAKE } from '../../../src/broker/fetching/scripts.ts';
import {
  ACK,
  CLAIM,
  REQUEUE_INBOXES,
  REQUEUE_ASIDE,
  DEAD_LETTER_FAILED,
  PARK,
  REQUEUE,
  REVEAL,
} from '../../../src/broker/holding/scripts.ts';
import { JOIN, LEAVE, RENEW } from '../../../src/broker/leases/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testChannel, testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { calls, popsFrom, Proxy, type Held, type Instant, type Matcher } from '../../support/proxy.ts';
import { endLeases, makeDue } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const instants: Instant[] = ['command', 'reply'];
const settings = { celeriac_lease_seconds: 2, celeriac_recovery_interval: 0.5 };
const scripts = [
  ...[TAKE, CLAIM, REVEAL, TAKE_DUE, REQUEUE_INBOXES, REQUEUE_ASIDE, JOIN, LEAVE, RENEW, ACK, PARK, REQUEUE, STORE],
  DEAD_LETTER_FAILED,
];
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let folder: string;
let marks: string;
/** The path prefix of the gate files of tasks.gated_late. */
let gate: string;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
  folder = tempFolder();
  marks = join(folder, 'marks');
  gate = join(folder, 'gate');
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  // Preload the scripts, so that the first call of each one runs instead of failing with NOSCRIPT.
  for (const script of scripts) await redis.command('SCRIPT', 'LOAD', script.lua);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  writeFileSync(marks, '');
  for (const file of [gateOfVictim(), `${gateOfVictim()}.begun`]) rmSync(file, { force: true });
});

const ids = ['a', 'b', 'c', 'd', 'e'];

async function send(task: string, options: { seconds?: number; countdown?: number } = {}): Promise<void> {
  const { seconds = 0, countdown } = options;
  for (const id of ids) {
    const args = [marks, id, ...(task === 'tasks.mark_late' ? [seconds] : task === 'tasks.gated_late' ? [gate] : [])];
    await client.sendTask(task, { args, taskId: id, ...(countdown === undefined ? {} : { countdown }) });
  }
}

function startVictim(concurrency = 2, more: Record<string, unknown> = {}): Promise<RunningWorker> {
  return startWorker(
    { broker: proxy.url },
    { args: ['-c', String(concurrency), '-l', 'warning'], settings: { ...settings, ...more }, awaitReady: false },
  );
}

/** Starts a victim and waits until it consumes, so that a message can reach it before its ETA. */
function startReadyVictim(): Promise<RunningWorker> {
  return startWorker({ broker: proxy.url }, { args: ['-c', '2'], settings });
}

/** Starts a victim and waits until it is blocked in a pop. */
async function startIdleVictim(): Promise<RunningWorker> {
  const victim = await startReadyVictim();
  await until('waiting', async () => /cmd=blmove/.test((await redis.command('CLIENT', 'LIST')) as string));
  return victim;
}

/**
 * Sends tasks to an idle worker until the proxy holds a command that follows a blocking pop. This may take several
 * tries, because a message that arrives between two pops is taken without one.
 */
async function sendToWaiting(held: Promise<unknown>, task: string): Promise<void> {
  let isHeld = false;
  void held.then(() => (isHeld = true));
  await until('a pop to bring something', async () => {
    writeFileSync(marks, '');
    await send(task);
    await until('held, or all ran', () => isHeld || marked().length >= ids.length);
    return isHeld;
  });
}

/** Returns the gate file that the victim's run of tasks.gated_late waits for. */
function gateOfVictim(): string {
  return `${gate}.node@${hostname()}`;
}

function marked(): string[] {
  return readFileSync(marks, 'utf8').split('\n').slice(0, -1);
}

async function killAt(held: Promise<Held>, victim: RunningWorker): Promise<void> {
  await held;
  await victim.kill();
  proxy.cutAll();
}

/**
 * Starts another consumer, which acknowledges every message. Returns a getter for the task ids that it received. The
 * victim's lease is ended first, unless the test waits for it to expire.
 */
async function survive({ waitForLease = false } = {}): Promise<() => string[]> {
  if (!waitForLease) await endLeases(redis);
  const ran: string[] = [];
  const survivor = testChannel(url, {
    leaseSeconds: 2,
    deliver: (deliveries) => {
      for (const delivery of deliveries) {
        ran.push((JSON.parse(delivery.raw.replace('NaN', '0')) as { headers: { id: string } }).headers.id);
        void delivery.ack();
      }
    },
  });
  await survivor.channel.start();
  return () => ran;
}

async function expectNothingLeft(): Promise<void> {
  await until('no message or dead worker remains', async () => {
    const own = (await redis.command('KEYS', 'celeriac:*')) as string[];
    const left = own.filter((key) => /:(held|inbox|aside|parked|member):/.test(key));
    const counts = (await redis.pipeline([
      ['HLEN', 'unacked'],
      ['ZCARD', 'unacked_index'],
      ['LLEN', 'celery'],
      ['ZCARD', 'celeriac:members'],
    ])) as number[];
    // Only the survivor's membership remains.
    return left.length === 1 && counts.join() === '0,0,0,1';
  });
}

/** Checks the guarantee of late acks: each task ran at least once, and no message remains. */
async function expectAllRan(ran: () => string[]): Promise<void> {
  await until('every task ran', () => ids.every((id) => [...marked(), ...ran()].includes(id)));
  await expectNothingLeft();
}

describe.each(instants)('tasks are recovered after a worker is killed with a Redis %s in flight', (instant) => {
  const busy: [string, Matcher][] = [
    ['registering itself', calls(JOIN)],
    ['fetching messages', calls(TAKE)],
    ['marking fetched messages as validated', (command) => calls(REVEAL)(command) && command.at(-1) !== '0'],
    ['storing a result', calls(STORE)],
    ['sending a late ack', calls(ACK)],
    ['renewing its lease', calls(RENEW)],
  ];
  test.each(busy)('while it is %s', async (_what, matches) => {
    await send('tasks.mark_late');
    const held = proxy.hold(instant, matches);
    await killAt(held, await startVictim());
    await expectAllRan(await survive({ waitForLease: true }));
  });

  test('during a blocking pop', async () => {
    const held = proxy.hold(instant, popsFrom('celery'));
    const victim = await startVictim();
    if (instant === 'command') await held;
    else await until('waiting', async () => ((await redis.command('CLIENT', 'LIST')) as string).includes('cmd=blmove'));
    await send('tasks.mark_late');
    let isHeld = false;
    void held.then(() => (isHeld = true));
    // A message that arrives while the victim is stalled is taken without a pop. In that case, send another one.
    await until('a pop to bring something', async () => {
      if (!isHeld) await client.sendTask('tasks.mark_late', { args: [marks, 'one more'] });
      return isHeld;
    });
    await killAt(held, victim);
    await expectAllRan(await survive());
  });

  test('while it is moving a popped message to unacked', async () => {
    const victim = await startIdleVictim();
    const held = proxy.hold(instant, calls(CLAIM));
    await sendToWaiting(held, 'tasks.mark_late');
    await killAt(held, victim);
    await expectAllRan(await survive());
  });

  test('while it is storing delayed tasks until their ETA', async () => {
    const victim = await startReadyVictim();
    const held = proxy.hold(instant, calls(PARK));
    await send('tasks.mark_late', { countdown: 3600 });
    await killAt(held, victim);
    await makeDue(redis);
    const ran = await survive();
    // Unparked messages are recovered unchanged, and this test's survivor does not park them.
    await expectAllRan(ran);
    expect(marked()).toEqual([]);
    expect(ran().sort()).toEqual(ids);
  });

  test('while it is fetching delayed tasks that are due', async () => {
    const victim = await startReadyVictim();
    await send('tasks.mark_late', { countdown: 3600 });
    let isDue = false;
    const held = proxy.hold(
      instant,
      (command, reply) => calls(TAKE_DUE)(command) && (reply?.includes('mark_late') ?? isDue),
    );
    await until('parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === ids.length);
    isDue = true;
    await makeDue(redis);
    await killAt(held, victim);
    await expectAllRan(await survive());
  });

  test.each<[string, Matcher, endsRun: boolean]>([
    ['requeuing prefetched tasks in a warm shutdown', calls(REQUEUE), false],
    ['deregistering in a warm shutdown', calls(LEAVE), true],
  ])('while it is %s', async (_what, matches, endsRun) => {
    await send('tasks.gated_late');
    const victim = await startVictim(1);
    await until('busy', () => existsSync(`${gateOfVictim()}.begun`));
    const held = proxy.hold(instant, matches);
    const isBack = proxy.hold('reply', calls(REQUEUE));
    await victim.kill('SIGTERM');
    if (endsRun) {
      (await isBack).pass();
      writeFileSync(gateOfVictim(), '');
    }
    await killAt(held, victim);
    await expectAllRan(await survive());
  });

  test.each<[string, Matcher]>([
    ['requeuing its messages', calls(REQUEUE)],
    ['emptying its inboxes', calls(REQUEUE_INBOXES)],
    ['deregistering it', calls(LEAVE)],
  ])('while it is recovering a dead worker and %s', async (_what, matches) => {
    await send('tasks.mark_late', { seconds: 600 });
    const first = await startWorker({ broker: url }, { args: ['-c', '5'], settings });
    await until('all held', async () => (await redis.command('HLEN', 'unacked')) === ids.length);
    await first.kill();
    await endLeases(redis);
    const instance = ((await redis.command('ZRANGE', 'celeriac:members', 0, -1)) as string[])[0] ?? 'none';
    const held = proxy.hold(instant, (command) => matches(command) && command.some((word) => word.includes(instance)));
    await killAt(held, await startVictim());
    await expectAllRan(await survive());
    expect(marked()).toEqual([]);
  });

  test('while it is storing a dead letter: each task is a dead letter or runs again', async () => {
    for (const id of ids) await client.sendTask('tasks.fail', { args: ['no'], taskId: id });
    const held = proxy.hold(instant, calls(DEAD_LETTER_FAILED));
    await killAt(held, await startVictim(1, { task_acks_late: true, task_dead_letter_queue: 'failed_tasks' }));
    const ran = await survive();
    await expectNothingLeft();
    const kept = (await client.deadLetters.list()).map(({ taskId }) => taskId);
    expect(kept.length > 0).toBe(instant === 'reply');
    expect([...kept, ...ran()].sort()).toEqual(ids);
  });

  test.each([
    ['of a prefetched message', ACK],
    ['of a message from a blocking pop', CLAIM],
  ])('during the early ack %s: no task runs twice, and only an acknowledged task is lost', async (_of, script) => {
    const victim = script === CLAIM ? await startIdleVictim() : undefined;
    const held = proxy.hold(instant, calls(script));
    if (victim === undefined) await send('tasks.mark');
    else await sendToWaiting(held, 'tasks.mark');
    await killAt(held, victim ?? (await startVictim(1)));
    const ran = await survive();
    const remaining = ids.length - (instant === 'command' ? 0 : 1);
    await until('the others ran', () => marked().length + ran().length >= remaining);
    await expectNothingLeft();
    const all = [...marked(), ...ran()];
    expect(all).toHaveLength(remaining);
    expect(new Set(all).size).toBe(remaining);
  });
});

test('a malformed message becomes one dead letter if its worker is killed before validating it', async () => {
  await redis.command('LPUSH', 'celery', '{"body": ');
  await send('tasks.mark_late');
  await killAt(proxy.hold('reply', calls(TAKE)), await startVictim(10));
  expect(await redis.command('HLEN', 'unacked')).toBe(ids.length + 1);
  expect(await redis.command('ZCOUNT', 'unacked_index', '-inf', Date.now())).toBe(0);
  const ran = await survive();
  await expectAllRan(ran);
  expect(ran()).toEqual(ids);
  expect(await client.deadLetters.list()).toMatchObject([{ queue: 'celery' }]);
});

test.each([ACK, CLAIM])(
  'a task runs exactly once if its worker loses the reply of the script $name',
  async (script) => {
    const idle = script === CLAIM ? await startIdleVictim() : undefined;
    const lost = proxy.lose('reply', calls(script));
    if (idle === undefined) await send('tasks.mark');
    else await sendToWaiting(lost, 'tasks.mark');
    const worker = idle ?? (await startVictim(1));
    await lost;
    await until('all ran', () => marked().length >= ids.length);
    expect(await worker.stop()).toBe(0);
    expect(marked()).toEqual(ids);
    expect(await redis.command('HLEN', 'unacked')).toBe(0);
  },
);

test('a delayed ack from a suspended worker does not affect a message that another worker has taken over', async () => {
  await send('tasks.mark_late');
  const held = proxy.hold('command', calls(ACK));
  const worker = await startVictim(1);
  const ack = await held;
  await worker.kill('SIGSTOP');
  const survivor = testChannel(url, { leaseSeconds: 2 });
  await survivor.channel.start();
  const { deliveries } = survivor;
  await until('taken over', () => deliveries.length === ids.length);
  const answered = proxy.hold('reply', calls(ACK));
  ack.pass();
  await answered;
  expect(await redis.command('HLEN', 'unacked')).toBe(ids.length);
  expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual(ids.map(() => true));
});
