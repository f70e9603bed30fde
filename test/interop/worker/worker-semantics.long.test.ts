/** Each way in which a task can end: how it appears to a Python client, and which data the worker leaves in Redis. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { leakedKeys } from '../../support/lasting-keys.ts';
import { python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'semantics.mjs');

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

/** Empties the database and then starts a worker. Emptying it later would delete the worker's lease. */
async function start(settings: Record<string, unknown> = {}, args: string[] = []): Promise<RunningWorker> {
  await redis.command('FLUSHDB');
  return startWorker({ broker: url }, { app: APP, settings, args });
}

/** Each call is `call(name, *args, **options)` and gives [state, result or [exception class, its arguments]]. */
const PRELUDE = `
import time
from celery.exceptions import *
def send(name, *args, **options):
    return app.send_task(name, args=args, **options)
def answer(result, timeout=60):
    value = result.get(timeout=timeout, propagate=False)
    return [result.state, [type(value).__name__, list(value.args)] if isinstance(value, BaseException) else value]
def call(name, *args, **options):
    return answer(send(name, *args, **options))
def plain(value):
    return {'exc_type': type(value).__name__, 'exc_message': list(value.args), 'exc_module': type(value).__module__}
def out(value):
    print(json.dumps(value, default=plain))
`;
const ask = (program: string): Promise<unknown> => python({ broker: url }, PRELUDE + program);
const marks = (): string => join(tempFolder(), 'marks');
const read = (file: string): string[] => (existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : []);
/** Returns the stored result, or an empty object if there is none. */
const stored = async (id: string): Promise<Record<string, unknown>> =>
  JSON.parse(((await redis.command('GET', `celery-task-meta-${id}`)) as string | null) ?? '{}') as Record<
    string,
    unknown
  >;
const held = (): Promise<unknown> => redis.command('HLEN', 'unacked');
const untilHeld = (count: number): Promise<void> => until(`${count} held`, async () => (await held()) === count);
const untilSaid = (worker: RunningWorker, what: RegExp): Promise<void> =>
  until(String(what), () => what.test(worker.output()));

describe('a worker with default settings', () => {
  let worker: RunningWorker;

  beforeAll(async () => {
    worker = await start();
  });
  afterAll(async () => {
    expect(await worker.stop()).toBe(0);
    expect(await leakedKeys(redis, ['failures', 'revokes'])).toEqual([]);
    expect(await redis.command('EXISTS', 'celeriac:revoke-log', 'celeriac:revoked')).toBe(2);
  });

  test('a rate-limited task starts at its rate, and does not block other tasks', async () => {
    const [times, others] = (await ask(`
rated = [send('s.rated') for _ in range(4)]
rare = [send('s.rated_rarely', n, task_id=f'rare{n}') for n in range(3)]
others = [call('s.add', n, 1) for n in range(3)]
out([[r.get(timeout=20) for r in rated], others])`)) as [number[], unknown];
    expect(others).toEqual([
      ['SUCCESS', 1],
      ['SUCCESS', 2],
      ['SUCCESS', 3],
    ]);
    const gaps = times.slice(1).map((time, i) => time - (times[i] as number));
    for (const gap of gaps) {
      expect(gap).toBeGreaterThan(200);
      expect(gap).toBeLessThan(60_000);
    }
    // The first task has run. The others wait unacknowledged for an hour.
    expect(await stored('rare0')).toMatchObject({ status: 'SUCCESS' });
    await untilHeld(2);
    // The revoked tasks are discarded once the limit is removed.
    await ask(`
for n in range(3): app.control.revoke(f'rare{n}', reply=True, limit=1, timeout=60)
app.control.rate_limit('s.rated_rarely', 0, reply=True, limit=1, timeout=60)`);
    await untilHeld(0);
  });

  test('a retry keeps priority, custom headers, limits and expiry, and has the task as its parent', async () => {
    const program = `
out(call('s.retry', priority=7, headers={'x-mine': 1}, time_limit=50, expires=60, task_id='r1'))`;
    const [state, result] = (await ask(program)) as [string, Record<string, unknown>];
    expect(state).toBe('SUCCESS');
    expect(result).toEqual({
      retries: 1,
      priority: 7,
      headers: { 'x-mine': 1 },
      parentId: 'r1',
      rootId: 'r1',
      timeLimit: 50,
      expires: expect.stringMatching(/^\d{4}-.*\+00:00$/),
    });
  });

  test("a retrying task's result has the state RETRY and the causing error, and lists the task itself as a child", async () => {
    const seen = (await ask(`
states = []
result = send('s.retry', {'countdown': 0.5})
result.get(timeout=60, on_message=lambda body: states.append(body))
out([result.id, states])`)) as [string, Record<string, unknown>[]];
    const [id, [retry, success]] = seen;
    expect(retry).toMatchObject({
      status: 'RETRY',
      result: { exc_type: 'ValueError', exc_message: ['try again'], exc_module: 'builtins' },
      children: [[[id, null], null]],
      date_done: null,
    });
    expect(success).toMatchObject({ status: 'SUCCESS', parent_id: id });
  });

  test('a task with no retries left fails with the given error, or with MaxRetriesExceededError', async () => {
    const answers = await ask(`out([call('s.retry_for_ever', 'k'), call('s.retry_for_ever', task_id='m1')])`);
    expect(answers).toEqual([
      ['FAILURE', ['KeyError', ['k']]],
      ['FAILURE', ['MaxRetriesExceededError', ["Can't retry s.retry_for_ever[m1] args:() kwargs:{}"]]],
    ]);
  });

  test('autoretryFor retries only the listed errors', async () => {
    const answers = await ask(`
out([call('s.autoretry', 'ValueError', 2), call('s.autoretry', 'ValueError'), call('s.autoretry', 'KeyError')])`);
    expect(answers).toEqual([
      ['SUCCESS', 2],
      ['FAILURE', ['ValueError', ['x']]],
      ['FAILURE', ['KeyError', ['x']]],
    ]);
  });

  test('a retry that cannot be sent fails its task', async () => {
    const [state, [excType, [text]]] = (await ask(`out(call('s.retry_unsendable'))`)) as [string, [string, string[]]];
    expect([state, excType]).toEqual(['FAILURE', 'EncodeError']);
    expect(text).toMatch(/a function/);
  });

  test('Reject requeues or drops an acks_late message, but cannot requeue one that is already acknowledged', async () => {
    const answers = await ask(`
dropped, early = send('s.reject', task_id='d1'), send('s.reject_early', task_id='e1')
out(call('s.reject_once'))`);
    expect(answers).toEqual(['SUCCESS', 'second time']);
    await untilSaid(worker, /Task s\.reject\[d1\] reject requeue=False: no thanks/);
    await untilSaid(worker, /Task s\.reject_early\[e1\] reject requeue=True: too late/);
    await untilHeld(0);
    // The task never runs again, so a failure is stored for its callers.
    expect(await stored('d1')).toMatchObject({
      status: 'FAILURE',
      result: { exc_type: 'Reject', exc_message: ['no thanks', false], exc_module: 'celery.exceptions' },
    });
    expect(await stored('e1')).toEqual({});
  });

  test('the arguments of an exception keep their types', async () => {
    const program = `
from datetime import datetime
from decimal import Decimal
args = ('ValueError', 'x', datetime(2026, 1, 2), Decimal('1.10'), b'a', 2**70, float('inf'), {'a': [None]})
out(repr(send('s.raise', *args).get(timeout=60, propagate=False).args) == repr(args[1:]))`;
    expect(await ask(program)).toBe(true);
  });

  test('a built-in exception with several required arguments is raised in Python as its own class', async () => {
    const program = `
try: send('s.raise', 'UnicodeDecodeError', 'utf-8', b'a', 0, 1, 'bad').get(timeout=60)
except UnicodeDecodeError as error: out(str(error))`;
    expect(await ask(program)).toBe("'utf-8' codec can't decode byte 0x61 in position 0: bad");
  });

  test('an expired task is logged as received and then as discarded', async () => {
    expect(await ask(`out(answer(send('s.add', 1, 1, task_id='x1', expires=-1))[0])`)).toBe('REVOKED');
    await untilSaid(worker, /Task s\.add\[x1\] received\n.*Discarding revoked task: s\.add\[x1\]/);
  });

  test('Ignore leaves the state that the task stored', async () => {
    await ask(`send('s.ignore', task_id='i1')`);
    await until('its state', async () => (await stored('i1'))['status'] === 'MINE');
    await until('the line', () => worker.output().includes('Task s.ignore[i1] ignored'));
    expect(await stored('i1')).toMatchObject({ status: 'MINE', result: 1 });
  });

  test('a failed acks_late task is not requeued, even if acknowledging on failure is disabled', async () => {
    expect(await ask(`out(call('s.fail_late'))`)).toEqual(['FAILURE', ['ValueError', ['late']]]);
    await untilHeld(0);
  });

  test('the soft time limit aborts a task with SoftTimeLimitExceeded, unless the handler catches it', async () => {
    const answers = await ask(`
out([call('s.soft', False), call('s.soft', True), call('s.soft_checkpoint'), call('s.soft_checkpoint', soft_time_limit=0.1)])`);
    const failed = ['FAILURE', ['SoftTimeLimitExceeded', []]];
    expect(answers).toEqual([failed, ['SUCCESS', [true, 'AbortError']], failed, failed]);
    await untilSaid(worker, /Soft time limit \(0\.3s\) exceeded for s\.soft\[/);
    await untilSaid(worker, /Soft time limit \(0\.1s\) exceeded for s\.soft_checkpoint\[/);
  });

  test("the hard time limit fails a task immediately, and the handler's late completion is logged and ignored", async () => {
    const gate = closedGate();
    const answer = await ask(`out(call('s.hard_gated', ${JSON.stringify(gate.path)}, task_id='h1'))`);
    expect(answer).toEqual(['FAILURE', ['TimeLimitExceeded', [0.4]]]);
    gate.open();
    await untilSaid(worker, /Task s\.hard_gated\[h1\] kept running for \d+\.\d+s after its hard/);
    expect(await stored('h1')).toMatchObject({
      status: 'FAILURE',
      result: { exc_type: 'TimeLimitExceeded', exc_message: [0.4], exc_module: 'billiard.exceptions' },
      traceback: null,
    });
    expect(worker.output()).toMatch(/Hard time limit \(0\.4s\) exceeded for s\.hard_gated\[h1\]/);
  });

  test("a call's time limit overrides the task's", async () => {
    const answers = await ask(`
out([call('s.hard', 0.6, time_limit=600), call('s.sleep', 3, time_limit=0.2)])`);
    expect(answers).toEqual([
      ['SUCCESS', 'too late'],
      ['FAILURE', ['TimeLimitExceeded', [0.2]]],
    ]);
  });

  test('a timed-out acks_late task is requeued if acknowledging on timeout is disabled', async () => {
    const file = marks();
    await ask(`send('s.hard_late', ${JSON.stringify(file)}, task_id='hl1')`);
    await until('its second run', async () => (await stored('hl1'))['result'] === 'survived');
    expect(read(file)).toEqual(['run redelivered=false', 'run redelivered=true']);
  });

  test("subtasks are stored as a task's children on success and on failure, unless trail is off", async () => {
    const [ids, children, grandchild] = (await ask(`
result = send('s.parent')
ids = result.get(timeout=60)
out([ids, [c.id for c in result.children], result.children[0].get(timeout=60)])`)) as [string[], string[], unknown];
    expect(children).toEqual(ids.slice(1));
    expect(grandchild).toEqual([ids[0], ids[0], 3]);
    await ask(`call('s.parent_untrailed', task_id='p1'); call('s.parent_fails', task_id='p2')`);
    expect(await stored('p1')).toMatchObject({ status: 'SUCCESS', children: [] });
    expect(await stored('p2')).toMatchObject({ status: 'FAILURE', children: [[[expect.any(String), null], null]] });
  });

  test.each<[name: string, state: string, answer: unknown]>([
    ['nothing', 'SUCCESS', null],
    ['function', 'FAILURE', ['EncodeError', [expect.stringContaining('a function')]]],
    ['symbol', 'FAILURE', ['EncodeError', [expect.stringContaining('symbol')]]],
    ['cycle', 'FAILURE', ['EncodeError', [expect.stringContaining('contains itself')]]],
    ['stream', 'FAILURE', ['EncodeError', [expect.any(String)]]],
    ['promise_inside', 'FAILURE', ['EncodeError', [expect.stringContaining('is an await missing?')]]],
    ['throwing_getter', 'FAILURE', ['EncodeError', [expect.stringContaining('no')]]],
    ['map', 'SUCCESS', { a: 1 }],
    ['throw_nothing', 'FAILURE', ['Error', []]],
    ['throw_text', 'FAILURE', ['Error', ['text']]],
    ['throw_proxy', 'FAILURE', ['Error', []]],
    ['thenable_twice', 'SUCCESS', 'once'],
    ['thenable_throws', 'FAILURE', ['Error', ['no then']]],
  ])('the misbehaving handler "%s" ends in state %s', async (name, state, answer) => {
    expect(await ask(`out(call('bad.${name}'))`)).toEqual([state, answer]);
  });

  test('a bigint result and a 100 MB string result both reach Python', async () => {
    expect(await ask(`out([call('bad.bigint')[1] == 2**70, len(answer(send('bad.large'), timeout=60)[1])])`)).toEqual([
      true,
      100_000_000,
    ]);
  });

  test('an ignored result need not be serializable', async () => {
    await ask(`send('bad.ignored_cycle', task_id='c1', ignore_result=True)`);
    await until('its end', () => worker.output().includes('Task bad.ignored_cycle[c1] succeeded'));
  });

  test('a handler that makes its arguments unserializable still reports its own error, but cannot retry', async () => {
    const [failed, [state, [excType]]] = (await ask(`
out([call('bad.changes_arguments', [], {}), call('bad.changes_and_retries', [])])`)) as [unknown, [string, string[]]];
    expect(failed).toEqual(['FAILURE', ['Error', ['done changing']]]);
    expect([state, excType]).toEqual(['FAILURE', 'EncodeError']);
  });

  test("a task's uncaught asynchronous errors are logged with its id, and the worker keeps running", async () => {
    const before = worker.pid;
    expect(
      await ask(`
out([call('bad.floating_rejection', task_id='l1'), call('bad.late_throw', task_id='l2'), call('bad.error_event', task_id='l3')])`),
    ).toEqual(Array.from({ length: 3 }, () => ['SUCCESS', 'fine']));
    for (const what of [
      /Unhandled rejection left behind by task bad\.floating_rejection\[l1\]/,
      /Uncaught exception left behind by task bad\.late_throw\[l2\]/,
      /Uncaught exception left behind by task bad\.error_event\[l3\]/,
    ]) {
      await untilSaid(worker, what);
    }
    expect(await ask(`out(call('s.add', 1, 2))`)).toEqual(['SUCCESS', 3]);
    expect([worker.pid, worker.child.exitCode]).toEqual([before, null]);
  });
});

test('worker_disable_rate_limits makes a worker ignore rate limits', async () => {
  const worker = await start({ worker_disable_rate_limits: true });
  expect(await ask(`out([answer(r)[1] for r in [send('s.rated_rarely', n) for n in range(3)]])`)).toEqual([0, 1, 2]);
  expect(await worker.stop()).toBe(0);
});

test('task_default_rate_limit applies to all tasks, and a warm shutdown requeues the waiting ones', async () => {
  const worker = await start({ task_default_rate_limit: '1/h' });
  await ask(`
first = call('s.add', 1, 1)
rest = [send('s.add', n, 1, task_id=f't{n}') for n in range(3)]`);
  await untilHeld(3);
  expect(await worker.stop()).toBe(0);
  expect(await held()).toBe(0);
  const ids = ((await redis.command('LRANGE', 'celery', '0', '-1')) as string[]).map(
    (raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id,
  );
  expect(ids.toReversed()).toEqual(['t0', 't1', 't2']);
});

test('worker_deduplicate_successful_tasks skips a redelivered task that has already succeeded', async () => {
  let worker = await start();
  expect(await ask(`out(call('s.store_then_reject', task_id='a1'))`)).toEqual(['SUCCESS', 'first time']);
  await untilSaid(worker, /Task s\.store_then_reject\[a1\] succeeded in .*: 'second time'/);
  expect(await worker.stop()).toBe(0);

  worker = await start({ worker_deduplicate_successful_tasks: true });
  expect(await ask(`out(call('s.store_then_reject', task_id='b1'))`)).toEqual(['SUCCESS', 'first time']);
  await untilSaid(worker, /\[b1\] Task already completed successfully\./);
  expect(worker.output()).not.toMatch(/\[b1\] succeeded/);
  await untilHeld(0);
  // A redelivered task that has not succeeded runs again.
  expect(await ask(`out(call('s.reject_once'))`)).toEqual(['SUCCESS', 'second time']);
  expect(await worker.stop()).toBe(0);
});

test('result_extended stores name, arguments, worker, retries and queue, also for failed, retried and revoked tasks', async () => {
  const worker = await start({ result_extended: true });
  const metas = (await ask(`
states = []
result = send('s.retry', {'countdown': 0.3}, task_id='x1')
result.get(timeout=60, on_message=lambda body: states.append(body))
call('bad.changes_arguments', [1], {'a': 1}, task_id='x2')
app.control.revoke('x4', reply=True, limit=1, timeout=60)
for id, options in ('x3', {'expires': -1}), ('x4', {}):
    try: app.send_task('s.add', [1, 2], task_id=id, **options).get(timeout=60)
    except Exception: pass
out(states)`)) as Record<string, unknown>[];
  for (const [i, status] of ['RETRY', 'SUCCESS'].entries()) {
    expect(metas[i]).toMatchObject({
      status,
      name: 's.retry',
      args: [{ countdown: 0.3 }],
      kwargs: {},
      worker: expect.stringMatching(/^node@/),
      retries: i,
      queue: 'celery',
    });
  }
  // Arguments that are no longer serializable are stored as their repr.
  expect(await stored('x2')).toMatchObject({
    status: 'FAILURE',
    name: 'bad.changes_arguments',
    args: expect.any(String),
  });
  for (const id of ['x3', 'x4']) {
    expect(await stored(id)).toMatchObject({
      status: 'REVOKED',
      name: 's.add',
      args: [1, 2],
      kwargs: {},
      worker: expect.stringMatching(/^node@/),
      retries: 0,
      queue: 'celery',
    });
  }
  expect(await worker.stop()).toBe(0);
});

describe('ETAs without a time zone', () => {
  test("a protocol 1 ETA is read as UTC or in the worker's time zone, depending on the message's utc flag", async () => {
    const worker = await start({ timezone: 'Asia/Tokyo', enable_utc: false });
    // Tokyo is 9 hours ahead of UTC, so an ETA that is read in the wrong zone is off by 9 hours.
    const program = `
import datetime, base64, uuid
start = time.time()
now = datetime.datetime.now(datetime.timezone.utc).replace(tzinfo=None)
second, tokyo = datetime.timedelta(seconds=1), datetime.timedelta(hours=9)
def proto1(id, eta, utc):
    body = {'task': 's.add', 'id': id, 'args': [1, 1], 'kwargs': {}, 'retries': 0, 'eta': eta, 'expires': None, 'utc': utc,
            'callbacks': None, 'errbacks': None, 'timelimit': [None, None], 'taskset': None, 'chord': None}
    with app.connection_for_write() as c:
        c.default_channel.queue_declare = lambda *a, **k: None
        from kombu import Producer
        Producer(c).publish(body, exchange='', routing_key='celery', serializer='json', correlation_id=id, reply_to='', headers={})
proto1('naive-local', (now + tokyo + 2 * second).isoformat(), False)
proto1('naive-utc', (now + second).isoformat(), True)
done = {}
for id in ('naive-utc', 'naive-local'):
    app.AsyncResult(id).get(timeout=60)
    done[id] = time.time() - start
out(done)`;
    const done = (await ask(program)) as Record<string, number>;
    expect(done['naive-utc']).toBeGreaterThan(0.9);
    expect(done['naive-local']).toBeGreaterThan(1.9);
    expect(done['naive-local']).toBeLessThan(70);
    expect(await worker.stop()).toBe(0);
  });
});

describe('shutdown', () => {
  test('a cold shutdown during a warm one aborts running tasks, and requeues those with acks_late', async () => {
    const worker = await start({}, ['-c', '2', '--prefetch-multiplier', '2']);
    const [file, early] = [marks(), marks()];
    await ask(`
send('s.until_aborted', ${JSON.stringify(file)}, task_id='u1')
send('s.sleep', 600, ${JSON.stringify(early)}, task_id='early')
for n in range(8): send('s.mark', ${JSON.stringify(file)}, 'waits', task_id=f'w{n}')`);
    await until('both to run', () => read(file).length === 1 && read(early).length === 1);
    worker.child.kill('SIGTERM');
    await until('warm', () => worker.output().includes('Warm shutdown'));
    await untilHeld(1);
    expect(worker.child.exitCode).toBeNull();
    worker.child.kill('SIGQUIT');
    await until('its end, long before that of what runs', () => worker.child.exitCode !== null);
    expect(read(file)).toEqual(['started', 'WorkerShutdownError']);
    expect(await held()).toBe(0);
    const ids = ((await redis.command('LRANGE', 'celery', '0', '-1')) as string[]).map(
      (raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id,
    );
    expect(ids.toReversed()).toEqual(['u1', ...Array.from({ length: 8 }, (_, n) => `w${n}`)]);
    expect(await stored('u1')).toEqual({});
  });

  test('a soft shutdown gives running tasks worker_soft_shutdown_timeout before aborting them, also after a warm shutdown', async () => {
    const worker = await start({ worker_soft_shutdown_timeout: 1.5 });
    const [file, short] = [marks(), marks()];
    await ask(`
send('s.until_aborted', ${JSON.stringify(file)}, task_id='long')
send('s.sleep', 1, ${JSON.stringify(short)}, task_id='short')`);
    await until('both to run', () => read(file).length === 1 && read(short).length === 1);
    worker.child.kill('SIGTERM');
    await until('the stop', () => worker.output().includes('Warm shutdown'));
    const began = Date.now();
    worker.child.kill('SIGQUIT');
    await until('its end, long before that of the long one', () => worker.child.exitCode !== null);
    expect(Date.now() - began).toBeGreaterThan(1400);
    expect(await stored('short')).toMatchObject({ status: 'SUCCESS' });
    expect(read(file)).toEqual(['started', 'WorkerShutdownError']);
    expect([await held(), await redis.command('LLEN', 'celery')]).toEqual([0, 1]);
  });
});

test("task_inherit_parent_priority gives a subtask its parent's priority, unless it has its own", async () => {
  const worker = await start({ task_inherit_parent_priority: true });
  const priorities = await ask(`
result = send('s.parent', priority=6)
result.get(timeout=60)
out([child.get(timeout=60)[2] for child in result.children])`);
  expect(priorities).toEqual([3, 6]);
  expect(await worker.stop()).toBe(0);
});
