/** What operations make of the messages, results and events in Redis, whichever program wrote them. No worker runs. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Settings } from '../../../src/config/config.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import type { Change } from '../../../src/features/history/record.ts';
import { Roster, type WorkerProcess } from '../../../src/features/history/roster.ts';
import { Celeriac, chord } from '../../../src/index.ts';
import { NO_PAST } from '../../../src/operations/base/past.ts';
import { StrandedChords } from '../../../src/operations/health/reading/stranded-chords.ts';
import type { Drop } from '../../../src/operations/health/symptoms.ts';
import { THRESHOLDS } from '../../../src/operations/health/thresholds.ts';
import { envelope } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const brokerKeys = new BrokerKeys();
const keys = new HistoryKeys(brokerKeys);
const server = useRedis();
let url: string;
let app: Celeriac;
let lines: string[];

function open(settings: Settings = {}): Celeriac {
  const made = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  made.configure({ logger: keepingLogger(lines) });
  return made;
}

beforeEach(() => {
  [url, lines] = [server.freshDb(), []];
  app = open();
});

const record = (...changes: Change[]): Promise<unknown> =>
  app.broker.command('XADD', keys.events, '*', 'tasks', changes.length, 'chunk', encodeChunk({ changes }));
const lengthOf = (queue: string): Promise<unknown> => app.broker.command('LLEN', queue);

const ERROR = { exc_type: 'KeyError', exc_message: ['id'], exc_module: 'builtins' };
/** Stores a failure as Python does with `result_extended`. */
function storeFailure(id: string, more: object = {}): Promise<unknown> {
  const outcome = { status: 'FAILURE', result: ERROR, traceback: 'Traceback', date_done: new Date().toISOString() };
  const call = { name: 'charge', args: [1], kwargs: {}, worker: 'py@h', retries: 0, queue: null };
  const meta = { task_id: id, children: [], ...outcome, ...call, ...more };
  return app.broker.command('SET', `celery-task-meta-${id}`, JSON.stringify(meta));
}

/** Lets a client work as a user with these ACL rules. */
async function openAs(...rules: string[]): Promise<Celeriac> {
  await app.broker.command('ACL', 'SETUSER', 'operator', 'reset', 'on', '>secret', '&*', '+@all', ...rules);
  return open({ brokerUrl: url.replace('//', '//operator:secret@') });
}

describe('the history', () => {
  test('with celeriac_hide_arguments, shows and searches no arguments or results that were recorded earlier', async () => {
    const facts = { name: 'charge', args: "('ann',)", kwargs: "{'to': 'bob'}", result: "'receipt'" };
    await record(['a', 'SUCCESS', Date.now(), 'w', facts]);
    expect((await app.history.list({ search: 'ann' })).tasks).toMatchObject([facts]);
    const { history } = open({ celeriacHideArguments: true });
    const shown = [await history.get('a'), ...(await history.list()).tasks];
    expect(shown).toMatchObject([{ name: 'charge' }, { name: 'charge' }]);
    expect(JSON.stringify(shown)).not.toMatch(/ann|bob|receipt/u);
    expect((await history.list({ search: 'ann' })).total).toBe(0);
  });

  test('finds a task that has only a stored result', async () => {
    await storeFailure('body', { parent_id: 'part', date_done: '2024-05-01T10:00:00+00:00' });
    expect(await app.history.get('body')).toBeNull();
    const task = await app.history.find('body');
    expect(task).toMatchObject({
      ...{ name: 'charge', state: 'FAILURE', parentId: 'part', atMs: Date.UTC(2024, 4, 1, 10) },
      ...{ exception: "KeyError('id')", traceback: 'Traceback' },
    });
    expect(task).not.toHaveProperty('groupId');
  });

  test("knows a dead worker's task after its events are gone, until the worker and its dismissal are removed", async () => {
    const now = Date.now();
    const lost = { name: 'charge', wasRunning: true, atMs: now - 9000, worker: 'py@h', note: null };
    const process: WorkerProcess = {
      ...{ id: 'p', name: 'py@h', pid: 1, status: 'lost', language: 'python', isSolo: false, active: 2 },
      ...{ fromMs: now - 10_000, startedMs: null, lastSeenMs: now - 8000, leftByMs: now, heartbeatSeconds: 2 },
      tasks: [
        { ...lost, id: 'other', state: 'UNKNOWN' },
        { ...lost, id: 'a', state: 'LOST' },
      ],
    };
    const roster = new Roster(app.broker, keys);
    await roster.write([process]);
    expect(await app.history.find('a')).toMatchObject({
      ...{ name: 'charge', state: 'LOST', worker: 'py@h' },
      steps: [
        { state: 'STARTED', atMs: now - 9000 },
        { state: 'LOST', atMs: now - 8000, isDerived: true },
      ],
    });
    expect(await app.history.dismissWorker('p')).toMatchObject({ name: 'py@h' });
    await roster.remove([process]);
    expect(await app.broker.command('EXISTS', keys.workers)).toBe(0);
  });
});

describe('a rerun', () => {
  test('follows the routes if nothing says which queue the task came from', async () => {
    await storeFailure('a');
    await open({ taskRoutes: { charge: 'payments' } }).history.rerun('a');
    expect([await lengthOf('payments'), await app.asyncResult('a').state()]).toEqual([1, 'PENDING']);
  });

  test("sends a dead letter without a queue to its exchange's queues, even if its body cannot be read here", async () => {
    const route = { exchange: 'shop', routing_key: 'pay' };
    const pickled = { headers: { task: 'charge', id: 'a' }, 'content-type': 'application/x-python-serialize' };
    const entry = `[${envelope(pickled, { delivery_info: route })}, "shop", "pay"]`;
    await app.broker.command('XADD', brokerKeys.quarantine, '*', 'queue', '', 'reason', 'no route', 'entry', entry);
    await expect(app.history.rerun('a')).rejects.toThrow('its dead letter has no queue to return to');
    await app.broker.command('SADD', '_kombu.binding.shop', 'pay\x06\x16\x06\x16payments');
    await app.history.rerun('a');
    expect([await lengthOf('payments'), await app.deadLetters.list()]).toEqual([1, []]);
  });

  test('keeps the failure and sends nothing if the reset of the result seems to fail', async () => {
    await storeFailure('a');
    const backend = await app.backend();
    const store = backend.store.bind(backend);
    jest.spyOn(backend, 'store').mockImplementationOnce(async (...write) => {
      await store(...write);
      throw new Error('the reply was lost');
    });
    await expect(app.history.rerun('a')).rejects.toThrow('the reply was lost');
    expect([await lengthOf('celery'), await app.asyncResult('a').state()]).toEqual([0, 'FAILURE']);
  });

  test('of a step that never ran names the tasks that failed with its error, the nearest in time first', async () => {
    const now = Date.now();
    const ages = { far: 3000, near: 10, unrelated: 20, 'too old': 60_000 };
    for (const [id, ageMs] of Object.entries(ages)) {
      await record([id, 'FAILURE', now - ageMs, 'py@h', {}]);
      await storeFailure(id, id === 'unrelated' ? { traceback: 'Another' } : {});
    }
    await storeFailure('step', { worker: null, date_done: new Date(now).toISOString() });
    await expect(app.history.rerun('step')).rejects.toThrow('See tasks near, far, which failed with this error');
  });

  test('succeeds with a warning if the history cannot note it', async () => {
    await record(['a', 'FAILURE', Date.now(), 'py@h', {}]);
    await storeFailure('a');
    const operator = await openAs('~*', '-xadd');
    await operator.history.get('a');
    await operator.history.rerun('a');
    expect(await lengthOf('celery')).toBe(1);
    expect(lines).toContainEqual(expect.stringContaining('WARNING The history may show outdated states'));
  });
});

describe('a workflow', () => {
  const outline = async (id: string) => {
    const { tasks, chords } = await app.history.workflow(id);
    return { after: Object.fromEntries(tasks.map((task) => [task.id, task.after.toSorted()])), chords };
  };
  const step = (id: string) => app.signature('step').set({ taskId: id });

  test('has the parts and the body that only a waiting celery.chord_unlock names', async () => {
    const result = [
      [['a', null], null],
      [['nested', null], [[['b', null], null]]],
    ];
    await app.sendTask('celery.chord_unlock', { args: ['header', step('body').toJSON()], kwargs: { result } });
    expect(await outline('b')).toEqual({
      after: { a: [], b: [], body: ['a', 'b'] },
      chords: [{ groupId: 'header', bodyId: 'body', size: null, finished: null, unidentified: 0 }],
    });
  });

  test('shows the chord that still counts, even behind more groups than can be searched', async () => {
    await chord([step('a'), step('b')], step('body')).applyAsync();
    const groupId = String((await outline('a')).chords[0]?.groupId);
    const done = (id: string, group: string): Change => [
      id,
      'SUCCESS',
      Date.now(),
      'w',
      { rootId: 'root', groupId: group },
    ];
    await record(...Array.from({ length: 30 }, (_, at) => done(`t${at}`, `g${at}`)), done('a', groupId));
    const { after, chords } = await outline('t0');
    expect([after['body'], chords]).toMatchObject([['a', 'b'], [{ groupId, bodyId: 'body', size: 2 }]]);
  });

  test('is shown even if its stored group is corrupt', async () => {
    await chord([step('a'), step('b')], step('body')).applyAsync();
    const before = await outline('a');
    expect(before.after).toEqual({ a: [], b: [], body: ['a', 'b'] });
    await app.broker.command('SET', `celery-taskset-meta-${before.chords[0]?.groupId}`, '{}');
    expect(await outline('a')).toEqual(before);
  });
});

test('a chord whose part is nowhere is stranded after two searches, and blames the call discarded nearest in time', async () => {
  const now = Date.now();
  const drops = [120, 60, 0].map((age): Drop => ({
    id: `${age}`,
    name: 'charge',
    atMs: now - age * 1000,
    reason: 'discarded',
    worker: 'py@h',
  }));
  // The lifetimes show that the chord changed a minute before the latest call was discarded.
  await app.broker.command('SET', 'celery-task-meta-0', '{}', 'EX', 3600);
  await app.broker.command('SET', 'celery-taskset-meta-header.s', 1, 'EX', 3540);
  const ports = app.history.watchPorts(new AbortController().signal).operations;
  const chords = new StrandedChords();
  expect(await chords.read(ports, NO_PAST, drops)).toEqual([]);
  const realNow = Date.now;
  const clock = jest.spyOn(Date, 'now').mockImplementation(() => realNow() + THRESHOLDS.readingGapMs);
  onCleanup(() => clock.mockRestore());
  const stranded = [{ groupId: 'header', missing: 1, drop: drops[1] }];
  expect(await chords.read(ports, NO_PAST, drops)).toEqual(stranded);
  expect(await chords.read(ports, NO_PAST, drops)).toEqual(stranded);
  expect(await chords.read(ports, NO_PAST, [])).toEqual([]);
});

describe('the queues', () => {
  test('are those of the settings for a user who may not scan keys', async () => {
    for (const queue of ['celery', 'elsewhere']) await app.sendTask('charge', { queue });
    const names = async (client: Celeriac) =>
      (await client.control.listQueues({ timeout: 0.01 })).map(({ name, queued }) => `${name}: ${queued}`);
    expect(await names(app)).toEqual(['celery: 1', 'elsewhere: 1']);
    expect(await names(await openAs('~*', '-scan'))).toEqual(['celery: 1']);
  });

  test('are purged with a warning if the history cannot note the tasks', async () => {
    await app.sendTask('charge');
    await app.broker.command('SET', keys.purged, 'foreign');
    expect([await app.control.purge(), await lengthOf('celery')]).toEqual([1, 0]);
    expect(lines).toContain('WARNING The purged tasks could not be noted in the history, and will be shown as UNKNOWN');
  });
});
