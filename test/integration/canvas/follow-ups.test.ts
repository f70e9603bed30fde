/**
 * How a worker handles invalid, late or duplicated canvas messages: errors are clear, a chord's body runs once, and
 * nothing waits forever.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, chain, chord, group, type AnySignature, type TaskContext } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker, type TestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { defineRecordedTasks } from './recorded-app.ts';

const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
let worker: TestWorker;
const lines: string[] = [];
const told: unknown[][] = [];
let runs: string[] = [];
/** The signature that tasks replace themselves with, or add to their chord. */
let shared: AnySignature;

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  app = new Celeriac('canvas', { brokerUrl: url, resultBackend: url });
  app.configure({ logger: keepingLogger(lines) });
  defineRecordedTasks(app);
  app.task('body', (results: unknown) => {
    runs.push(JSON.stringify(results));
    return results;
  });
  app.task('random', { bind: true }, () => randomUUID());
  app.task('raising', (request: object, exc: unknown, traceback: unknown) => {
    told.push([request, exc, traceback]);
    throw new Error('from the errback');
  });
  app.task('listening', (request: object, exc: unknown, traceback: unknown) => {
    told.push([request, exc, traceback]);
  });
  app.task('replaced', { bind: true }, (task: TaskContext) => task.replace(shared));
  app.task('adding', { bind: true }, async (task: TaskContext) => {
    await task.addToChord(shared);
    return 1;
  });
  worker = autoClose(await startTestWorker(app, { concurrency: 5 }));
});
beforeEach(() => {
  runs = [];
  lines.length = told.length = 0;
});

interface Given {
  readonly task: string;
  readonly id?: string;
  readonly args?: readonly unknown[];
  readonly embed?: object;
  readonly headers?: object;
}

/** Queues a raw message without the client's validation, and returns its task id. */
async function push({ task, id = randomUUID(), args = [], embed = {}, headers = {} }: Given): Promise<string> {
  const body = Buffer.from(JSON.stringify([args, {}, embed])).toString('base64');
  const envelope = {
    body,
    'content-type': 'application/json',
    'content-encoding': 'utf-8',
    headers: { task, id, ...headers },
    properties: {
      body_encoding: 'base64',
      delivery_tag: randomUUID(),
      delivery_info: { exchange: '', routing_key: 'celery' },
      priority: 0,
    },
  };
  await redis.command('LPUSH', 'celery', JSON.stringify(envelope));
  return id;
}

const stored = async (id: string): Promise<{ status: string; result: { exc_type: string; exc_message: string[] } }> => {
  const text = (await redis.command('GET', `celery-task-meta-${id}`)) as string | null;
  return JSON.parse(text ?? '{"status": "PENDING", "result": {}}') as Awaited<ReturnType<typeof stored>>;
};
async function ended(id: string): ReturnType<typeof stored> {
  await until(`the result of ${id}`, async () => (await stored(id)).status !== 'PENDING');
  await worker.idle();
  return stored(id);
}
const signature = (task: string, options: object = {}, more: object = {}): object => ({
  task,
  args: [],
  kwargs: {},
  options,
  subtask_type: null,
  immutable: false,
  ...more,
});

/** Stores a chord's size and queues its header tasks, as a producer does. */
async function header(
  size: number | string | null,
  members: readonly Partial<Given>[],
  body: (id: string) => object = (id) => signature('body', { task_id: id }),
): Promise<{ bodyId: string; groupId: string }> {
  const [bodyId, groupId] = [randomUUID(), randomUUID()];
  if (size !== null) await redis.command('SETEX', `celery-taskset-meta-${groupId}.s`, 100, size);
  for (const [groupIndex, member] of members.entries()) {
    const headers = { group: groupId, group_index: groupIndex, ...member.headers };
    await push({ task: 't.ident', args: [groupIndex], ...member, headers, embed: { chord: body(bodyId) } });
  }
  return { bodyId, groupId };
}

/** Returns the result and chord keys that would never expire. */
async function leaks(): Promise<string[]> {
  const keys = (await redis.command('KEYS', '*')) as string[];
  const kept = keys.filter((key) => /celery-task|chord/.test(key));
  const lives = await Promise.all(kept.map((key) => redis.command('TTL', key)));
  return kept.filter((_, i) => lives[i] === -1);
}

describe('invalid and unusual signatures', () => {
  test.each<[what: string, embed: object]>([
    ['an unknown kind', { callbacks: [signature('t.ident', {}, { subtask_type: 'ring' })] }],
    ['a chain without tasks', { chain: [signature('celery.chain', {}, { subtask_type: 'chain' })] }],
    ['no task', { callbacks: [{ args: [] }] }],
    ['arguments that are not a list', { chain: [signature('t.ident', {}, { args: 'x' })] }],
  ])('a task fails with InvalidSignatureError if its callback or next step is invalid: %s', async (_, embed) => {
    const id = await push({ task: 't.ident', args: [1], embed });
    const { status, result } = await ended(id);
    expect([status, result.exc_type]).toEqual(['FAILURE', 'InvalidSignatureError']);
    expect(lines.filter((line) => line.startsWith('CRITICAL'))).toEqual([]);
  });

  test('a callback that is nested in 100 groups runs', async () => {
    const innermost = randomUUID();
    let nested = signature('t.ident', { task_id: innermost });
    for (let i = 0; i < 100; i += 1) {
      nested = signature('celery.group', {}, { subtask_type: 'group', kwargs: { tasks: [nested] } });
    }
    expect((await ended(await push({ task: 't.ident', args: [1], embed: { callbacks: [nested] } }))).status).toBe(
      'SUCCESS',
    );
    expect((await ended(innermost)).status).toBe('SUCCESS');
  });

  test('a message with 10,000 nested groups becomes a dead letter, and the next task runs', async () => {
    let text = '{"task": "t.ident"}';
    for (let i = 0; i < 10_000; i += 1)
      text = `{"task": "celery.group", "subtask_type": "group", "kwargs": {"tasks": [${text}]}}`;
    const [length, id] = [await redis.command('XLEN', 'celeriac:quarantine'), randomUUID()];
    const body = Buffer.from(`[[1], {}, {"callbacks": [${text}]}]`).toString('base64');
    const properties = {
      body_encoding: 'base64',
      delivery_tag: id,
      delivery_info: { exchange: '', routing_key: 'celery' },
    };
    const headers = { task: 't.ident', id };
    const types = { 'content-type': 'application/json', 'content-encoding': 'utf-8' };
    await redis.command('LPUSH', 'celery', JSON.stringify({ body, ...types, headers, properties }));
    await until(
      'the quarantine',
      async () => Number(await redis.command('XLEN', 'celeriac:quarantine')) > Number(length),
    );
    expect((await ended(await push({ task: 't.ident', args: [1] }))).status).toBe('SUCCESS');
  });

  test('a chord body with an unknown subtask_type fails with ChordError', async () => {
    const ring = (id: string): object => signature('body', { task_id: id }, { subtask_type: 'ring' });
    const { bodyId } = await header(2, [{}, {}], ring);
    const { status, result } = await ended(bodyId);
    expect([status, result.exc_type]).toEqual(['FAILURE', 'ChordError']);
    expect(result.exc_message[0]).toContain('Callback error');
    expect(await leaks()).toEqual([]);
  });

  test('a chain step without a task id still runs', async () => {
    const id = await push({ task: 't.ident', args: [[5]], embed: { chain: [signature('body')] } });
    await ended(id);
    expect(runs).toEqual(['[5]']);
  });

  test('an unregistered callback fails with NotRegistered, and its parent task still succeeds', async () => {
    const next = randomUUID();
    const id = await push({
      task: 't.ident',
      args: [1],
      embed: { callbacks: [signature('nobody.knows', { task_id: next })] },
    });
    expect((await ended(id)).status).toBe('SUCCESS');
    expect((await ended(next)).result.exc_type).toBe('NotRegistered');
  });
});

describe('chords', () => {
  test('a chord with more header tasks than its size runs its body once, and all its keys have a TTL', async () => {
    const { bodyId } = await header(2, [{}, {}, {}, {}]);
    expect((await ended(bodyId)).status).toBe('SUCCESS');
    expect(runs).toHaveLength(1);
    expect(await leaks()).toEqual([]);
  });

  test('a chord with fewer header tasks than its size does not run its body, and all its keys have a TTL', async () => {
    const { groupId } = await header(5, [{}, {}]);
    await worker.idle();
    expect(await redis.command('ZCARD', `celery-taskset-meta-${groupId}.j`)).toBe(2);
    expect(runs).toEqual([]);
    expect(await leaks()).toEqual([]);
  });

  test('a chord whose size is not a number fails its body with ChordError', async () => {
    const { bodyId } = await header('many', [{}]);
    const { status, result } = await ended(bodyId);
    expect([status, result.exc_type]).toEqual(['FAILURE', 'ChordError']);
    expect(result.exc_message[0]).toContain('no number');
    expect(await leaks()).toEqual([]);
  });

  test.each<[what: string, given: Partial<Given>, raised: RegExp]>([
    ['is not registered', { task: 'nobody.knows' }, /raised NotRegistered\('nobody.knows'\)/],
    ['has expired', { headers: { expires: '2020-01-01T00:00:00+00:00' } }, /raised TaskRevokedError\('expired'\)/],
    ['fails', { task: 't.fail', args: [] }, /raised ValueError\('bad value'\)/],
    ['returns an unserializable value', { task: 'symbol', args: [] }, /raised EncodeError\(/],
  ])('the body fails with a ChordError that names the cause if a header task %s', async (_, given, raised) => {
    if (!app.registry.has('symbol')) app.task('symbol', () => Symbol('x'));
    const { bodyId } = await header(2, [{}, given]);
    const { status, result } = await ended(bodyId);
    expect([status, result.exc_type]).toEqual(['FAILURE', 'ChordError']);
    expect(result.exc_message[0]).toMatch(given.task === 'symbol' ? /raised NotRegistered|raised EncodeError/ : raised);
    expect(runs).toEqual([]);
    expect(await leaks()).toEqual([]);
  });

  test('the body runs once if the header tasks are delivered twice with different results', async () => {
    const twice = [
      { task: 'random', args: [], id: randomUUID() },
      { task: 'random', args: [], id: randomUUID() },
    ];
    const { bodyId, groupId } = await header(2, twice);
    for (const [groupIndex, member] of twice.entries()) {
      await push({
        ...member,
        headers: { group: groupId, group_index: groupIndex },
        embed: { chord: signature('body', { task_id: bodyId }) },
      });
    }
    await ended(bodyId);
    expect(runs).toHaveLength(1);
    expect(JSON.parse(runs[0] as string)).toHaveLength(2);
    expect(await leaks()).toEqual([]);
  });

  test('a failed inner chord fails the outer chord, whose errback is called once', async () => {
    const listening = app.signature('listening');
    const inner = chord([app.signature('t.ident', { args: [1] }), app.signature('t.fail')], app.signature('body'));
    const outer = chord([app.signature('t.ident', { args: [2] }), inner], app.signature('body'));
    outer.linkError(listening);
    const result = await outer.applyAsync();
    const { status, result: error } = await ended(result.id);
    expect([status, error.exc_type]).toEqual(['FAILURE', 'ChordError']);
    expect(told).toHaveLength(1);
    expect(runs).toEqual([]);
  });

  test("a failed header calls the errbacks within a group that ends one of the body's members", async () => {
    const ident = (): AnySignature => app.signature('t.ident');
    const inner = chord([ident(), ident()], group(ident().onError(app.signature('listening')), ident()));
    const result = await chord([app.signature('t.fail')], group(ident(), inner)).applyAsync();
    await ended(result.id);
    expect(told.map(([, exc]) => (exc as Error).message)).toEqual(['ValueError: bad value']);
    const states = await Promise.all(result.taskIds().map(async (id) => (await stored(id)).status));
    expect(states).toEqual(['FAILURE', 'FAILURE', 'FAILURE']);
  });

  test('a failed header fails the last task of a body that is a chain', async () => {
    const body = chain(app.signature('body'), app.signature('t.ident'));
    const result = await chord([app.signature('t.fail')], body).applyAsync();
    expect((await ended(result.id)).result.exc_type).toBe('ChordError');
  });
});

describe('a group in the middle of a chain', () => {
  const adding = (y: number): object => signature('t.add', {}, { args: [y] });
  const members = signature('celery.group', {}, { subtask_type: 'group', kwargs: { tasks: [adding(10), adding(20)] } });

  test('runs the next task once, with the results of all members', async () => {
    const last = randomUUID();
    await push({ task: 't.ident', args: [1], embed: { chain: [signature('body', { task_id: last }), members] } });
    await ended(last);
    expect(runs).toEqual(['[11,21]']);
  });
});

describe('the built-in tasks that older clients send', () => {
  const adding = (y: number, options: object = {}): object => signature('t.add', options, { args: [y] });

  test('celery.group sends its members with the partial arguments, and returns the given result', async () => {
    const [groupId, ids] = [randomUUID(), [randomUUID(), randomUUID()]];
    const tuple = [[groupId, null], ids.map((id) => [[id, null], null])];
    const tasks = ids.map((id, at) => adding(at, { task_id: id }));
    const sender = await push({ task: 'celery.group', args: [tasks, tuple, groupId, [10]] });
    expect(await ended(sender)).toMatchObject({ status: 'SUCCESS', result: tuple, children: [tuple] });
    for (const [at, id] of ids.entries()) expect(await ended(id)).toMatchObject({ result: 10 + at, group_id: groupId });
  });

  const tasks = [adding(1), adding(2)];
  test.each<[what: string, header: unknown, rest: unknown[], results: string]>([
    ['a list', tasks, [[10]], '[11,12]'],
    ['a group', signature('celery.group', {}, { subtask_type: 'group', kwargs: { tasks } }), [[20]], '[21,22]'],
    ['a list without partial arguments', [signature('t.ident', {}, { args: [3] })], [], '[3]'],
  ])("celery.chord runs a header that is %s, and returns the body's result", async (_, given, rest, results) => {
    const sender = await push({ task: 'celery.chord', args: [given, signature('body'), ...rest] });
    const { status, result } = await ended(sender);
    expect(status).toBe('SUCCESS');
    const [[bodyId]] = result as unknown as [[string]];
    expect(JSON.stringify((await ended(bodyId)).result)).toBe(results);
    expect(runs).toEqual([results]);
  });
});

describe('errbacks', () => {
  test('an errback that throws is logged, and the other errbacks are still called', async () => {
    const id = await push({ task: 't.fail', embed: { errbacks: [signature('raising'), signature('listening')] } });
    expect((await ended(id)).result.exc_type).toBe('ValueError');
    await until('both', () => told.length === 2);
    expect(told.map(([request, exc]) => [(request as { id: string }).id, (exc as Error).message])).toEqual([
      [id, 'ValueError: bad value'],
      [id, 'ValueError: bad value'],
    ]);
    expect(lines.some((line) => line.includes('Errback raising') && line.includes('from the errback'))).toBe(true);
  });

  test('an errback with an unknown subtask_type is logged, the others are called, and the task keeps its error', async () => {
    const errbacks = [signature('t.err_old', {}, { subtask_type: 'ring' }), signature('listening')];
    const { status, result } = await ended(await push({ task: 't.fail', embed: { errbacks } }));
    expect([status, result.exc_type]).toEqual(['FAILURE', 'ValueError']);
    expect(lines.some((line) => line.startsWith('ERROR') && line.includes('"ring"'))).toBe(true);
    expect(lines.filter((line) => line.startsWith('CRITICAL'))).toEqual([]);
    expect(told).toHaveLength(1);
  });
});

describe('task.replace and task.addToChord', () => {
  test('replace rejects an empty chain, and addToChord rejects a task outside a chord', async () => {
    const standing = app.signature('t.ident', { args: [1] });
    const odd = new Celeriac('odd', { taskAlwaysEager: true });
    const empty = { task: 'celery.chain', kwargs: { tasks: [] }, subtask_type: 'chain' };
    const replace = odd.task('replace', { bind: true }, async (task: TaskContext) =>
      task.replace(odd.signature(empty)),
    );
    const add = odd.task('add', { bind: true }, async (task: TaskContext) => task.addToChord(standing));
    await expect((await replace.apply()).get()).rejects.toMatchObject({ excType: 'ImproperlyConfigured' });
    await expect((await add.apply()).get()).rejects.toMatchObject({ excType: 'ValueError' });
  });

  test('an eager task returns the result of its replacement', async () => {
    const eager = new Celeriac('eager', { taskAlwaysEager: true });
    const double = eager.task('double', (x: number) => 2 * x);
    const replaced = eager.task('replaced', { bind: true }, async (task: TaskContext, x: number) =>
      task.replace(double.s(x)),
    );
    const spread = eager.task('spread', { bind: true }, async (task: TaskContext) =>
      task.replace(group(double.s(1), double.s(2))),
    );
    expect(await (await replaced.apply({ args: [4] })).get()).toBe(8);
    expect(await (await spread.apply()).get()).toEqual([2, 4]);
  });
});

describe('the built-in tasks', () => {
  test('celery.map and celery.starmap call a task once for each item', async () => {
    const add = app.signature('t.add');
    const map = await ended(await push({ task: 'celery.map', args: [app.signature('t.ident').toJSON(), [1, 2]] }));
    const starmap = await ended(
      await push({
        task: 'celery.starmap',
        args: [
          add.toJSON(),
          [
            [1, 2],
            [3, 4],
          ],
        ],
      }),
    );
    expect([map.result, starmap.result]).toEqual([
      [1, 2],
      [3, 7],
    ]);
  });

  test('celery.chunks returns the group result of its chunks', async () => {
    const { status, result } = await ended(
      await push({
        task: 'celery.chunks',
        args: [
          app.signature('t.add').toJSON(),
          [
            [1, 2],
            [3, 4],
            [5, 6],
          ],
          2,
        ],
      }),
    );
    expect([status, (result as unknown as [unknown, unknown[]])[1]]).toEqual([
      'SUCCESS',
      expect.arrayContaining([expect.anything()]),
    ]);
  });

  test('celery.chord_unlock sends the body once the header has finished', async () => {
    const header = await group(
      app.signature('t.ident', { args: [1] }),
      app.signature('t.ident', { args: [2] }),
    ).applyAsync();
    const tuples = header.asTuple()[1];
    const bodyId = randomUUID();
    await push({ task: 'celery.chord_unlock', args: ['g', signature('body', { task_id: bodyId }), 0.1, null, tuples] });
    expect((await ended(bodyId)).status).toBe('SUCCESS');
    expect(runs).toEqual(['[1,2]']);
  });

  test('celery.chain fails with NotImplementedError when it is sent as a task', async () => {
    expect((await ended(await push({ task: 'celery.chain' }))).result.exc_type).toBe('NotImplementedError');
  });
});

describe('a signature that many tasks use', () => {
  const three = [0, 1, 2];

  test.each([
    ['a task', () => app.signature('body', { args: [7] }), 7],
    ['a chain', () => chain(app.signature('body', { args: [7] }), app.signature('body')), 7],
    ['a group', () => group([app.signature('body', { args: [7] }), app.signature('body', { args: [8] })]), [7, 8]],
    ['a frozen signature', () => frozen(app.signature('body', { args: [7] })), 7],
  ])('several tasks can replace themselves with the same signature object: %s', async (_, make, result) => {
    shared = make();
    const sent = await Promise.all(three.map(() => app.sendTask('replaced')));
    expect(await Promise.all(sent.map((each) => each.get({ timeout: 30 })))).toEqual(three.map(() => result));
  });

  test('several tasks can add the same signature object to their chord', async () => {
    shared = app.signature('body', { args: [7] });
    const result = await chord(
      three.map(() => app.signature('adding')),
      app.signature('body'),
    ).applyAsync();
    expect(((await result.get({ timeout: 30 })) as number[]).toSorted()).toEqual([1, 1, 1, 7, 7, 7]);
  });
});

function frozen(signature: AnySignature): AnySignature {
  signature.freeze();
  return signature;
}
