/** Tasks that were acknowledged early by a worker that dies, is cut off, or is stopped cold. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { RunRecords, type RecordedRun } from '../../../src/broker/leases/run-records.ts';
import { END_RUNS, RENEW } from '../../../src/broker/leases/scripts.ts';
import { Celeriac, chain, chord, group, JobManager, type TaskContext } from '../../../src/index.ts';
import { awaitsLostPart, revokeLost } from '../../../src/operations/rerun/lost-part.ts';
import { reconnectNow } from '../../../src/redis/connection/open-links.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, keepForFile, onCleanup, useRedis } from '../../support/fixture.ts';
import { snapshot } from '../../support/lost-writes.ts';
import { calls, Proxy, pushes, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { setGoneSince } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';
import { cutOffWorker, testWorker } from '../../support/worker.ts';

const server = useRedis();
const keys = new BrokerKeys();
const DIED = 'WorkerLostError: Its worker died while it ran.';

/** Starts a worker behind a proxy, whose tasks wait for `release()`. Those of the other workers end at once. */
async function shop(settings: Record<string, unknown> = {}, hasUnique = false) {
  const url = server.freshDb();
  const [proxy, redis] = [await keepForFile(() => Proxy.start(url)), testPort(url)];
  const [lines, effects, released] = [[] as string[], [] as string[], Promise.withResolvers<undefined>()];
  const open = (at: string, gate?: Promise<unknown>): Celeriac => {
    const timing = { celeriacLeaseSeconds: 600, celeriacRecoveryInterval: 0.1 };
    const app = autoClose(new Celeriac('shop', { brokerUrl: at, resultBackend: at, ...timing, ...settings }));
    app.configure({ logger: keepingLogger(lines) });
    const pay = async (task: TaskContext): Promise<string> => {
      effects.push(`pay ${task.request.id}`);
      await gate;
      return 'paid';
    };
    app.task('pay', { bind: true, retryOnWorkerLost: true, defaultRetryDelay: 0 }, pay);
    app.task('pay-or-keep', { bind: true, deadLetterQueue: 'payments' }, pay);
    app.task('pay-job', { bind: true, job: true, acksLate: false }, pay);
    app.task('pay-and-replace', { bind: true }, async (task) => (await pay(task), task.replace(note('replace'))));
    app.task('note', (text: string) => void effects.push(text));
    if (hasUnique) app.task('only', { unique: { by: 'text' } }, (text: string) => void effects.push(text));
    return app;
  };
  const client = open(url);
  const note = (text: string) => client.signature('note', { args: [text] }).set({ immutable: true });
  const first = await cutOffWorker(() => open(proxy.url, released.promise), { nodename: 'first@h', concurrency: 10 });
  const release = (): void => released.resolve(undefined);
  onCleanup(() => {
    proxy.fail(null);
    proxy.refuse(false);
    reconnectNow();
    release();
  });
  await first.start();
  const [instance = ''] = (await redis.command('ZRANGE', keys.members, 0, -1)) as string[];
  const records = () => new RunRecords(redis, keys).all();
  const recorded = (count: number) => until(`${count} record(s)`, async () => (await records()).length === count);
  /** A worker deletes a task's record after it has stored the result, so a caller can see the result first. */
  const noRecordKeys = () => until('no key', async () => String(await redis.command('KEYS', 'celeriac:runn*')) === '');
  /** A record and the state STARTED are written before the handler starts, so neither shows that it has. */
  const running = (count: number) =>
    until('the runs', () => effects.filter((each) => each.startsWith('pay')).length === count);
  const startOther = async (queue = 'celery') => {
    const app = open(url);
    const worker = testWorker(app, {
      nodename: `${queue}@h`,
      queues: app.queues.select({ nodename: 'h', include: [queue] }),
    });
    await worker.start();
    return worker;
  };
  /** Resolves when another worker has recovered the first, and has noticed its records. */
  const cutOff = async (queue?: string) => {
    proxy.refuse(true);
    const other = await startOther(queue);
    await redis.command('ZADD', keys.members, 1, instance);
    await until('the death', async () => (await redis.command('ZSCORE', keys.runners, instance)) !== 'inf');
    return other;
  };
  /** Cuts the first worker off and ends its lease, with no other worker to recover it. */
  const endLease = async (): Promise<void> => {
    proxy.refuse(true);
    // A renewal that the proxy has already passed on must reach Redis first.
    await redis.command('PING');
    await redis.command('ZADD', keys.members, 1, instance);
  };
  const endGrace = async (): Promise<void> => {
    await setGoneSince(redis);
    await recorded(0);
  };
  /** Sends a task that ships if it succeeds, and refunds if it fails. */
  const order = (id: string, name = 'pay') =>
    chain(
      client
        .signature(name)
        .set({ taskId: id })
        .onError(note(`refund ${id}`)),
      note(`ship ${id}`),
    ).applyAsync();
  /** Returns the effects of follow-up tasks, once those that were sent so far have run. A second consumer can overtake them. */
  const followUps = async (): Promise<string[]> => {
    await (await client.sendTask('note', { args: ['pay nothing'] })).get({ timeout: 60 });
    return effects.filter((each) => !each.startsWith('pay')).sort();
  };
  const state = (id: string) => client.asyncResult(id).state();
  const failure = (id: string) => client.asyncResult(id).get({ timeout: 60 });
  return {
    client,
    proxy,
    redis,
    lines,
    effects,
    first,
    instance,
    note,
    release,
    records,
    recorded,
    noRecordKeys,
    running,
    startOther,
    cutOff,
    endLease,
    endGrace,
    order,
    followUps,
    state,
    failure,
  };
}

test("ten leases after a worker's death, its tasks fail without a retry, and so do their chains and chords", async () => {
  const s = await shop();
  const last = await s.order('chained');
  const body = await chord([s.client.signature('pay')], s.note('total').onError(s.note('no total'))).applyAsync();
  await s.client.sendTask('pay', { taskId: 'plain' });
  await s.client.sendTask('pay-or-keep', { taskId: 'kept' });
  await s.running(4);
  await s.cutOff();
  await setGoneSince(s.redis, Date.now() / 1000 - 9.9 * 600);
  expect(await new RunRecords(s.redis, keys).ofDead(10 * 600)).toEqual([]);
  expect(await s.followUps()).toEqual([]);
  await setGoneSince(s.redis, Date.now() / 1000 - 10 * 600);
  await s.recorded(0);
  for (const id of ['chained', last.id, 'plain', 'kept']) await expect(s.failure(id)).rejects.toThrow(DIED);
  await expect(s.failure(body.id)).rejects.toThrow(/raised WorkerLostError/u);
  expect(await s.followUps()).toEqual(['no total', 'refund chained']);
  expect(s.effects.filter((each) => each === 'pay plain')).toHaveLength(1);
  expect(await s.client.deadLetters.get('kept')).toMatchObject({ taskName: 'pay-or-keep' });
  await s.noRecordKeys();
  await s.client.history.rerun('chained');
  await until('the rerun to ship', () => s.effects.includes('ship chained'));
});

test('a plain task gets its record with its ack, so it fails however soon its worker dies', async () => {
  const s = await shop();
  const isAck: Matcher = (command) => command.some((word) => word.startsWith('["plain","pay"'));
  await Promise.all([s.proxy.hold('reply', isAck), s.client.sendTask('pay', { taskId: 'plain' })]);
  await s.cutOff();
  await s.endGrace();
  await expect(s.failure('plain')).rejects.toThrow(DIED);
});

test('a plain task keeps its record until its result is stored, and is not failed after that', async () => {
  const s = await shop();
  s.proxy.fail(calls(END_RUNS));
  await s.client.sendTask('note', { taskId: 'stored', args: ['pay nothing'] });
  await until('the result', async () => (await s.state('stored')) === 'SUCCESS');
  s.release();
  const storing = s.proxy.hold('command', (command) => command.includes('celery-task-meta-unstored'));
  await Promise.all([storing, s.client.sendTask('pay', { taskId: 'unstored' })]);
  expect(await s.records()).toHaveLength(2);
  await s.cutOff();
  await s.endGrace();
  expect([await s.state('stored'), await s.state('unstored')]).toEqual(['SUCCESS', 'FAILURE']);
  expect(s.lines.filter((line) => line.includes('WorkerLostError') && line.includes('[stored]'))).toEqual([]);
});

test('a task that ignores its result succeeds only once its record is gone, because nothing else shows its end', async () => {
  const s = await shop({ taskIgnoreResult: true });
  const isSucceeded = (): boolean => s.lines.some((line) => line.includes('[quiet] succeeded'));
  const deleting = s.proxy.hold('command', calls(END_RUNS));
  await s.client.sendTask('note', { taskId: 'quiet', args: ['pay nothing'] });
  const trap = await deleting;
  expect(isSucceeded()).toBe(false);
  trap.pass();
  await until('the success', isSucceeded);
});

test.each([{}, { taskIgnoreResult: true }])(
  'finished tasks leave no record, with the settings %j',
  async (settings) => {
    const s = await shop(settings);
    await Promise.all(Array.from({ length: 50 }, () => s.client.sendTask('note', { args: ['pay nothing'] })));
    await s.running(50);
    await s.noRecordKeys();
  },
);

test('the next task of a chain is queued by the call that deletes the record, without waiting for another', async () => {
  const s = await shop();
  s.proxy.fail(calls(END_RUNS));
  await s.order('a');
  await s.running(1);
  const sent = s.proxy.hold('reply', pushes());
  s.release();
  const trap = await sent;
  expect((await s.records()).filter(({ id }) => id === 'a')).toEqual([]);
  trap.cut();
  reconnectNow();
  await until('the result', async () => (await s.state('a')) === 'SUCCESS');
  expect(await s.followUps()).toEqual(['ship a']);
});

test.each(['a group', 'a unique task', 'too late'])('a chain goes on once, or not at all: %s', async (kind) => {
  const s = await shop({}, kind === 'a unique task');
  const rest = kind === 'a unique task' ? s.client.signature('only', { args: ['x'] }) : group(s.note('x'), s.note('y'));
  await chain(s.client.signature('pay').set({ taskId: 'a' }), rest.set({ immutable: true })).applyAsync();
  await s.running(1);
  if (kind === 'too late') await new RunRecords(s.redis, keys).take((await s.records())[0] as RecordedRun);
  s.release();
  await until('the run to end', () => ![...s.first.state.active].some(({ id }) => id === 'a'));
  const expected = { 'a group': ['x', 'y'], 'a unique task': ['x'] }[kind];
  await until('the follow-ups', () => s.effects.length > (expected?.length ?? 0));
  expect([await s.followUps(), await s.state('a')]).toEqual(expected ? [expected, 'SUCCESS'] : [[], 'PENDING']);
});

test('a worker that returns too late drops the outcome of a task with follow-ups, and stores that of a plain one', async () => {
  const s = await shop();
  await Promise.all([
    s.order('chained'),
    s.order('replaced', 'pay-and-replace'),
    s.client.sendTask('pay', { taskId: 'plain' }),
  ]);
  await s.running(3);
  await s.cutOff();
  await s.endGrace();
  await until('the errbacks', () => s.effects.includes('refund chained') && s.effects.includes('refund replaced'));
  s.release();
  s.proxy.refuse(false);
  reconnectNow();
  await until('the runs to end', () => s.first.state.active.size === 0);
  expect(await Promise.all(['chained', 'replaced', 'plain'].map(s.state))).toEqual(['FAILURE', 'FAILURE', 'SUCCESS']);
  expect(await s.followUps()).toEqual(['refund chained', 'refund replaced']);
  expect(s.lines.filter((line) => /^error.*has ended, but its outcome is dropped/iu.test(line))).toHaveLength(2);
  expect(s.lines.filter((line) => line.includes('requeue=True'))).toEqual([]);
});

test('a task does not start if the reply to its ack arrives after another worker has failed it', async () => {
  const s = await shop({ celeriacLeaseSeconds: 1 });
  const isAck: Matcher = (command, reply) =>
    command.some((word) => word.startsWith('["a","pay"')) && !String(reply).includes('NOSCRIPT');
  await Promise.all([s.proxy.hold('reply', isAck), s.order('a')]);
  s.proxy.refuse(true);
  await s.startOther();
  await until('the death', async () => (await s.redis.command('ZSCORE', keys.members, s.instance)) === null);
  await s.endGrace();
  await until('the errback', () => s.effects.includes('refund a'));
  s.proxy.refuse(false);
  reconnectNow();
  await until('the reply', () => s.lines.some((line) => line.includes('pay[a] does not start')));
  expect([await s.followUps(), s.effects.includes('pay a')]).toEqual([['refund a'], false]);
});

test('a worker that returns in time moves its records to its new id, and finishes its tasks', async () => {
  const s = await shop();
  await s.order('a');
  await s.running(1);
  await s.cutOff();
  s.proxy.refuse(false);
  reconnectNow();
  await until('the move', async () => (await s.records()).some(({ instance }) => instance !== s.instance));
  expect(await s.redis.command('EXISTS', keys.runRecords(s.instance))).toBe(0);
  s.release();
  await until('the chain to go on', () => s.effects.includes('ship a'));
  expect(await s.followUps()).toEqual(['ship a']);
  await s.noRecordKeys();
});

test('the grace starts anew whenever a worker that cannot rejoin tries to renew its lease', async () => {
  const s = await shop();
  await s.order('a');
  await s.running(1);
  await (await s.cutOff()).stop();
  await setGoneSince(s.redis);
  const { instance } = s;
  const lease = { instance, held: keys.held(instance), member: keys.member(instance), answers: keys.answers(instance) };
  onCleanup(() => s.redis.command('CONFIG', 'SET', 'maxmemory', 0));
  await s.redis.command('CONFIG', 'SET', 'maxmemory', 1);
  expect(await RENEW.run(s.redis, keys, { ...lease, consumers: [] }, 600)).toBeNull();
  expect(await new RunRecords(s.redis, keys).ofDead(10 * 600)).toEqual([]);
});

test('a lost task is not failed while a newer call under its id waits', async () => {
  const s = await shop();
  await Promise.all(['queued', 'delayed', 'alone'].map((id) => s.order(id)));
  await s.running(3);
  await s.cutOff();
  await s.client.sendTask('pay', { taskId: 'delayed', countdown: 600 });
  await until('the ETA to be parked', async () => (await s.redis.command('ZCARD', keys.parked('celery'))) === 1);
  await s.client.control.pauseQueue('celery');
  await s.client.sendTask('pay', { taskId: 'queued' });
  await s.endGrace();
  expect(await Promise.all(['queued', 'delayed', 'alone'].map(s.state))).toEqual(['PENDING', 'PENDING', 'FAILURE']);
});

test('a record waits for a worker of its queue, and expires without one', async () => {
  const s = await shop();
  await s.order('a');
  await s.running(1);
  await s.cutOff('other');
  await setGoneSince(s.redis);
  const days =
    (Number(await s.redis.command('ZSCORE', keys.expiry, keys.runRecords(s.instance))) - Date.now() / 1000) / 86_400;
  expect(days).toBeCloseTo(7, 1);
  expect([await s.state('a'), (await s.records()).length]).toEqual(['PENDING', 1]);
  await s.redis.command('DEL', keys.runRecords(s.instance));
  await until('the instance to be unlisted', async () => (await s.redis.command('EXISTS', keys.runners)) === 0);
});

test('the worker deletes a record that a snapshot has brought back, and writes one again that Redis has lost', async () => {
  const s = await shop();
  await s.order('a');
  await s.running(1);
  const restore = await snapshot(s.redis);
  await s.redis.command('DEL', keys.runRecords(s.instance), keys.runners);
  await s.recorded(1);
  s.release();
  await until('the chain to go on', () => s.effects.includes('ship a'));
  await restore();
  await s.recorded(0);
  expect(await s.followUps()).toEqual(['ship a']);
});

test.each(['a reconnect', 'a stop'])('the worker deletes the restored record of an ended run at %s', async (event) => {
  const s = await shop({ celeriacRecoveryInterval: 600 });
  await s.order('a');
  await s.running(1);
  const restore = await snapshot(s.redis);
  s.release();
  await until('the chain to end', () => s.effects.includes('ship a') && s.first.state.active.size === 0);
  if (event === 'a stop') {
    await restore();
    await s.first.stop();
  } else {
    await restore(s.proxy);
    reconnectNow();
    await s.recorded(0);
  }
  expect(await s.redis.command('KEYS', 'celeriac:runn*')).toEqual([]);
});

test('a lost task is not failed if it has a later outcome or run, and is only revoked after a revoke', async () => {
  const s = await shop({ taskTrackStarted: true });
  await Promise.all([s.order('again'), s.order('revoked')]);
  await s.running(2);
  const other = await s.cutOff();
  await s.client.sendTask('pay', { taskId: 'again' });
  await s.client.control.revoke('revoked');
  await until('both', async () => other.state.revoked.has('revoked') && (await s.state('again')) === 'SUCCESS');
  await s.endGrace();
  expect([await s.state('again'), await s.state('revoked'), await s.followUps()]).toEqual(['SUCCESS', 'REVOKED', []]);
});

test('the rerun of a lost task sends the message of its record, and a revoke ends its chain. Both delete the record', async () => {
  const s = await shop({ taskTrackStarted: true });
  const [, last] = await Promise.all([s.order('rerun'), s.order('revoked')]);
  await s.running(2);
  await until(
    'the stored states',
    async () => (await s.state('rerun')) === 'STARTED' && (await s.state('revoked')) === 'STARTED',
  );
  await s.endLease();
  await s.client.history.rerun('rerun');
  expect(await revokeLost(s.client.history.watchPorts(new AbortController().signal).operations, 'revoked', null)).toBe(
    true,
  );
  expect([await s.state('revoked'), await s.state(last.id), await s.records()]).toEqual(['REVOKED', 'FAILURE', []]);
  await s.startOther();
  await until('the rerun to ship', () => s.effects.includes('ship rerun'));
  expect(await s.followUps()).toEqual(['ship rerun']);
});

test("the rerun of a chord's lost part completes the chord", async () => {
  const s = await shop({ taskTrackStarted: true });
  const parts = [s.client.signature('pay').set({ taskId: 'part' }), s.note('other')];
  const body = await chord(parts, s.note('total')).applyAsync();
  await s.running(1);
  await until('the parts', async () => s.effects.includes('other') && (await s.state('part')) === 'STARTED');
  await until('the count', async () => (await s.records()).length === 1 && s.first.state.active.size === 1);
  await s.endLease();
  const { operations } = s.client.history.watchPorts(new AbortController().signal);
  expect(await awaitsLostPart(operations, 'part')).toBe(false);
  await s.client.history.rerun('part');
  await s.startOther();
  await body.get({ timeout: 60 });
  expect(await s.followUps()).toEqual(['other', 'total']);
});

test('a lost job fails and gets its errback, unless it was resumed', async () => {
  const s = await shop();
  await Promise.all([s.order('left', 'pay-job'), s.order('resumed', 'pay-job')]);
  await s.running(2);
  await s.cutOff();
  const manager = autoClose(new JobManager(s.client));
  await manager.resumeJob('resumed');
  await until('the new job to ship', () => s.effects.includes('ship resumed'));
  await s.endGrace();
  await expect(s.failure('left')).rejects.toThrow(DIED);
  expect(await manager.findJob('left')).toMatchObject({ status: 'failed', isLost: false });
  expect(await s.followUps()).toEqual(['refund left', 'ship resumed']);
});

test('a cold stop fails its tasks at once, and revokes the terminated ones', async () => {
  const s = await shop({ celeriacTerminateGrace: 600 });
  await Promise.all([
    s.order('a'),
    s.order('job', 'pay-job'),
    s.order('terminated'),
    s.client.sendTask('pay', { taskId: 'plain' }),
  ]);
  await s.running(4);
  await s.client.control.revoke('terminated', { terminate: true, reply: true, limit: 1, timeout: 60 });
  await s.first.stop('cold');
  expect(await Promise.all(['a', 'job', 'plain', 'terminated'].map(s.state))).toEqual([
    'FAILURE',
    'FAILURE',
    'FAILURE',
    'REVOKED',
  ]);
  await expect(s.failure('a')).rejects.toThrow('Its worker was stopped while it ran.');
  expect(await s.redis.command('KEYS', 'celeriac:runn*')).toEqual([]);
  await s.startOther();
  expect(await s.followUps()).toEqual(['refund a', 'refund job']);
});

test('records are written, and lost tasks fail, while Redis is full', async () => {
  const s = await shop();
  await Promise.all([s.order('a'), s.client.sendTask('pay', { taskId: 'plain' })]);
  onCleanup(() => s.redis.command('CONFIG', 'SET', 'maxmemory', 0));
  await s.redis.command('CONFIG', 'SET', 'maxmemory', 1);
  await s.recorded(2);
  s.proxy.refuse(true);
  await s.redis.command('ZREM', keys.members, s.instance);
  await s.startOther();
  await s.endGrace();
  expect([await s.state('a'), await s.state('plain')]).toEqual(['FAILURE', 'FAILURE']);
  await until('the errback', () => s.effects.includes('refund a'));
});
