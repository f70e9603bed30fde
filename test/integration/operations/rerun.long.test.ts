/** A rerun is atomic, can follow a failure at once, and resets the results that it can still complete. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Settings } from '../../../src/config/config.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { BEGIN_RERUN, SEND_RERUN } from '../../../src/features/history/scripts.ts';
import { Celeriac, chain, chord, group } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const historyKeys = new HistoryKeys(keys);
/** The settings under which a rerun is made from each source. */
const SOURCES = {
  'kept failure': {},
  'dead letter': { taskDeadLetterQueue: 'failed' },
  'extended result': { resultExtended: true, celeriacKeepFailed: false },
} as const satisfies Record<string, Settings>;
const SOURCE_NAMES = Object.keys(SOURCES) as (keyof typeof SOURCES)[];

const server = useRedis();

async function shop(settings: Settings = {}) {
  const url = server.freshDb();
  const open = (brokerUrl: string): Celeriac => {
    const made = autoClose(new Celeriac('shop', { brokerUrl, resultBackend: url, ...settings }));
    made.configure({ logger: keepingLogger([]) });
    return made;
  };
  const app = open(url);
  const runs: string[] = [];
  const hook = { hasEnded: Promise.resolve() };
  const failsOnce = (order: string): string => {
    runs.push(order);
    if (runs.indexOf(order) === runs.length - 1) throw new Error('declined');
    return order;
  };
  const charge = app.task('charge', { params: ['order'] }, failsOnce);
  const hooked = app.task('hooked', { params: ['order'], onFailure: () => hook.hasEnded }, failsOnce);
  const echo = app.task('echo', (value: unknown) => value);
  const worker = autoClose(await startTestWorker(app));
  const outcome = (id: string): Promise<unknown> =>
    app
      .asyncResult(id)
      .get({ timeout: 60 })
      .catch((error: unknown) => (error as Error).message.replace(/^Error: /u, ''));
  const fail = async (order: string): Promise<string> => {
    const { id } = await charge.delay(order);
    expect(await outcome(id)).toBe('declined');
    return id;
  };
  const clientBehindProxy = async () => {
    const proxy = await Proxy.start(url);
    const client = open(proxy.url);
    return { proxy, client };
  };
  return { app, runs, hook, charge, hooked, echo, worker, outcome, fail, clientBehindProxy };
}

test.each(SOURCE_NAMES)('rerun from the %s: works immediately after the caller sees the failure', async (source) => {
  const { app, fail, outcome } = await shop(SOURCES[source]);
  for (let order = 0; order < 10; order += 1) {
    const id = await fail(`order ${order}`);
    await app.history.rerun(id);
    expect(await outcome(id)).toBe(`order ${order}`);
  }
  expect([await app.deadLetters.list(), (await app.history.list()).total]).toEqual([[], 0]);
});

test.each(SOURCE_NAMES)(
  'rerun from the %s: if one client stalls, another can send the task, and it runs only once',
  async (source) => {
    const { app, runs, fail, outcome, clientBehindProxy } = await shop(SOURCES[source]);
    const { proxy, client } = await clientBehindProxy();
    // Redis must know the scripts, or the proxy would hold a call that has no effect.
    await client.history.rerun(await fail('first'));
    for (const script of [BEGIN_RERUN, SEND_RERUN]) {
      const id = await fail(script.name);
      const holding = proxy.hold('command', calls(script));
      const stalled = client.history.rerun(id).catch((error: unknown) => error);
      const held = await holding;
      const { advice } = await app.why(id);
      if (script === SEND_RERUN) expect(advice).toContain(source === 'dead letter' ? 'requeue' : `tasks rerun ${id}`);
      else expect(advice).not.toContain('tasks rerun');
      await app.broker.command('DEL', historyKeys.rerunLock(id));
      await app.history.rerun(id);
      expect(await outcome(id)).toBe(script.name);
      held.pass();
      expect(String(await stalled)).toContain('cannot run again');
      expect([await outcome(id), runs.filter((order) => order === script.name).length]).toEqual([script.name, 2]);
    }
    expect(await app.broker.command('KEYS', `${keys.own}rerun-unsent:*`)).toEqual([]);
  },
);

test.each(SOURCE_NAMES)(
  'rerun from the %s: sends the task once and succeeds if the Redis reply is lost',
  async (source) => {
    const { app, fail, worker, clientBehindProxy } = await shop(SOURCES[source]);
    const { proxy, client } = await clientBehindProxy();
    const id = await fail('order');
    await worker.stop();
    await Promise.all([proxy.lose('reply', calls(SEND_RERUN)), client.history.rerun(id)]);
    expect([await app.asyncResult(id).state(), await app.broker.command('LLEN', 'celery')]).toEqual(['PENDING', 1]);
    await expect(app.history.rerun(id)).rejects.toThrow('cannot run again');
  },
);

test('a rerun waits until the worker has finished handling the failure, and then continues the chain', async () => {
  const { app, hook, hooked, echo, outcome, clientBehindProxy } = await shop({ resultExtended: true });
  const { proxy, client } = await clientBehindProxy();
  const ended = Promise.withResolvers<undefined>();
  hook.hasEnded = ended.promise;
  const { id } = await chain(hooked.s('order').set({ taskId: 'first' }), echo.s()).applyAsync();
  expect(await outcome('first')).toBe('declined');
  const waiting = proxy.hold('command', ([name, key = '']) => name === 'EXISTS' && key.includes('rerun-sent'));
  const rerun = client.history.rerun('first');
  (await waiting).pass();
  expect(await app.asyncResult('first').state()).toBe('FAILURE');
  ended.resolve(undefined);
  expect([(await rerun).notes, await outcome(id)]).toEqual([[], 'order']);
});

test('a rerun resets the later groups and chords of its chain to PENDING, and they then complete', async () => {
  const { app, charge, echo, worker, outcome } = await shop();
  const step = (taskId: string) => echo.s().set({ taskId });
  await chain(
    charge.s('x').set({ taskId: 'first' }),
    group([step('left'), step('right')]),
    step('body'),
    step('last'),
  ).applyAsync();
  const later = ['left', 'right', 'body', 'last'];
  expect(await Promise.all(later.map(outcome))).toEqual(later.map(() => 'declined'));
  await worker.stop();
  await app.history.rerun('first');
  expect(await Promise.all(later.map((id) => app.asyncResult(id).state()))).toEqual(later.map(() => 'PENDING'));
  autoClose(await startTestWorker(app));
  expect(await outcome('last')).toEqual(['x', 'x']);
});

test("rerunning a chord's failed header task completes that task's chain, but the chord stays failed", async () => {
  const { app, charge, echo, outcome } = await shop();
  const part = chain(charge.s('x').set({ taskId: 'first' }), echo.s().set({ taskId: 'second' }));
  const { id } = await chord([part, echo.s('y')], echo.s()).applyAsync();
  expect(await outcome(id)).toContain('declined');
  expect((await app.history.rerun('first')).notes).toEqual([expect.stringContaining('part of a chord')]);
  expect([await outcome('second'), await app.asyncResult(id).state()]).toEqual(['x', 'FAILURE']);
});

/** Sends a chord whose part `first` fails, and whose last part waits in a queue that no worker consumes. */
async function openChord(settings: Settings = {}, isChained = false) {
  const made = await shop(settings);
  const { app, charge, echo, worker, outcome } = made;
  const first = charge.s('x').set({ taskId: 'first' });
  const parts = [isChained ? chain(first, echo.s()) : first, echo.s('y').set({ queue: 'later', taskId: 'other' })];
  const { id } = await chord(parts, echo.s().set({ queue: 'later' })).applyAsync();
  expect(await outcome('first')).toBe('declined');
  await worker.stop();
  const consume = async (queue: string) => autoClose(await startTestWorker(app, { queues: [queue] }));
  const finishOther = async (): Promise<void> => {
    await consume('later');
    await outcome('other');
  };
  return { ...made, id, consume, finishOther };
}

test.each<[string, Settings, boolean]>([
  ['a kept failure', {}, false],
  ['a dead letter', SOURCES['dead letter'], false],
  ['the first task of a chain', {}, true],
  ['a compressed result', { resultCompression: 'zlib' }, false],
  ['unordered results', { resultBackendTransportOptions: { result_chord_ordered: false } }, false],
])('an open chord waits for the rerun of its failed part: %s', async (_name, settings, isChained) => {
  const { app, id, consume, finishOther, outcome } = await openChord(settings, isChained);
  await app.history.rerun('first');
  await finishOther();
  await consume('celery');
  expect(((await outcome(id)) as string[]).toSorted()).toEqual(['x', 'y']);
});

test.each(['refused', 'revoked', 'purged', 'made from a result'])(
  'an open chord still fails if the rerun of its part is %s',
  async (fate) => {
    const { app, id, consume, finishOther, outcome } = await openChord(
      fate === 'made from a result' ? SOURCES['extended result'] : {},
    );
    if (fate === 'refused') await app.broker.command('SET', 'celery', 'no list');
    const isSent = await app.history.rerun('first').then(Boolean, () => false);
    expect(isSent).toBe(fate !== 'refused');
    if (fate === 'purged') await app.control.purge({ queues: ['celery'] });
    await finishOther();
    if (fate === 'revoked') await app.asyncResult('first').revoke();
    if (fate === 'revoked') await consume('celery');
    expect(await outcome(id)).toMatch(/Dependency first raised/u);
  },
);

test('a chord keeps the failure of a rerun that has ended before its sender uncounts the part', async () => {
  const { chords } = await (await shop()).app.backend();
  const part = { groupId: 'group', groupIndex: 0, taskId: 'first', state: 'FAILURE', result: 'declined' };
  await chords.setSize('group', 2);
  await chords.add(part, 'a');
  const uncount = await chords.reopen?.(part);
  await chords.add(part, 'b');
  await uncount?.();
  expect([typeof uncount, await chords.add({ ...part, groupIndex: 1, taskId: 'other' }, 'c')]).toEqual([
    'function',
    'complete',
  ]);
  expect(await chords.reopen?.(part)).toBeNull();
});

test('a dry run of rerunAll reports warnings and refusals, and changes nothing', async () => {
  const { app, runs, fail } = await shop(SOURCES['extended result']);
  const id = await fail('order');
  expect(await app.history.rerunAll([id, 'unknown'], { dryRun: true })).toEqual({
    sent: [{ taskId: id, taskName: 'charge', notes: [expect.stringContaining('no chain')] }],
    refused: [{ taskId: 'unknown', reason: expect.stringContaining('no failure') }],
  });
  expect([await app.asyncResult(id).state(), runs]).toEqual(['FAILURE', ['order']]);
});

test('a rerun from a result resolves the routing key to its queue, and is refused if several queues match', async () => {
  const { app, fail } = await shop(SOURCES['extended result']);
  const bind = (queue: string) =>
    app.broker.command('SADD', keys.binding('shop'), ['order.#', '^order\\..*?$', queue].join(keys.separator));
  const failWithRoutingKey = async (order: string): Promise<string> => {
    const id = await fail(order);
    const meta = JSON.parse((await app.broker.command('GET', `celery-task-meta-${id}`)) as string) as object;
    await app.broker.command('SET', `celery-task-meta-${id}`, JSON.stringify({ ...meta, queue: 'order.new' }));
    return id;
  };
  await bind('orders');
  await app.history.rerun(await failWithRoutingKey('one'));
  await bind('audit');
  const ambiguous = await failWithRoutingKey('two');
  await expect(app.history.rerun(ambiguous)).rejects.toThrow('leads to the queues audit, orders');
  const lengths = await app.broker.pipeline(['orders', 'audit', 'order.new'].map((queue) => ['LLEN', queue] as const));
  expect([lengths, await app.asyncResult(ambiguous).state()]).toEqual([[1, 0, 0], 'FAILURE']);
});

test('a task that was not registered can be rerun at once', async () => {
  const { app, outcome } = await shop();
  const { id } = await app.sendTask('missing');
  await outcome(id);
  expect((await app.history.rerun(id)).taskName).toBe('missing');
  await until('its second failure', async () => (await app.asyncResult(id).state()) === 'FAILURE');
});

test('a rerun of a task that never ran is refused, and the error names the earlier task that failed', async () => {
  const { app, charge, echo, outcome } = await shop({ resultExtended: true });
  await chain(charge.s('x').set({ taskId: 'first' }), echo.s().set({ taskId: 'second' })).applyAsync();
  await Promise.all(['first', 'second'].map(outcome));
  await until('the kept failure', async () => (await app.history.list({ search: 'first' })).total === 1);
  await expect(app.history.rerun('second')).rejects.toThrow(/never ran.*See task first,/u);
  const body = await chord([charge.s('y').set({ taskId: 'part' }), echo.s('z')], echo.s()).applyAsync();
  await outcome(body.id);
  await expect(app.history.rerun(body.id)).rejects.toThrow('part part failed, so it never ran');
  expect(await app.asyncResult('second').state()).toBe('FAILURE');
});
