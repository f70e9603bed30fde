/** An unmodified Python client sends tasks to a celeriac worker. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { leakedKeys } from '../../support/lasting-keys.ts';
import { python, SHORT_GRACE, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

describe('a Python client with one celeriac worker', () => {
  let worker: RunningWorker;

  beforeAll(async () => {
    worker = await startWorker({ broker: url });
  });
  afterAll(async () => {
    expect(await worker.stop()).toBe(0);
    expect(await leakedKeys(redis, ['failures', 'revokes'])).toEqual([]);
  });

  test('add.delay(2, 2).get() is 4', async () => {
    expect(await python({ broker: url }, 'print(json.dumps(add.delay(2, 2).get(timeout=60)))')).toBe(4);
  });

  test('JSON values and extended types survive a round trip, but a date, time or UUID returns as its string', async () => {
    const program = `
import datetime, decimal, uuid, math
values = [None, True, 1.5, 2**70, -2**63, 'na\\u00efve \\u2603 \\U0001F600', [1, [2]], {'a': {'b': None}},
  datetime.datetime(2026, 1, 2, 3, 4, 5, 678901, tzinfo=datetime.timezone.utc), datetime.datetime(2026, 1, 2), datetime.date(2026, 1, 2),
  datetime.time(3, 4, 5), decimal.Decimal('1.10'), uuid.UUID(int=5), b'abc', b'\\xff\\x00', float('inf')]
results = [echo.delay(value) for value in values]
back = [result.get(timeout=60) for result in results]
print(json.dumps([[repr(a), repr(b)] for a, b in zip(values, back) if a != b or type(a) != type(b)]))`;
    expect(await python({ broker: url }, program)).toEqual([
      ['datetime.date(2026, 1, 2)', "'2026-01-02'"],
      ['datetime.time(3, 4, 5)', "'03:04:05'"],
      ["UUID('00000000-0000-0000-0000-000000000005')", "'00000000-0000-0000-0000-000000000005'"],
    ]);
  });

  test('keyword arguments are bound by name, defaults apply', async () => {
    const program = `print(json.dumps([app.send_task('tasks.kwargs', args=[1]).get(timeout=60), app.send_task('tasks.kwargs', kwargs={'b': 5, 'a': 4}).get(timeout=60)]))`;
    expect(await python({ broker: url }, program)).toEqual([
      [1, 2, 0],
      [4, 5, 0],
    ]);
  });

  test('a failure is raised in Python as the named exception class, with its arguments', async () => {
    const program = `
try:
    fail.delay('no good').get(timeout=60)
except ValueError as exc:
    print(json.dumps([type(exc).__name__, exc.args]))`;
    expect(await python({ broker: url }, program)).toEqual(['ValueError', ['no good']]);
  });

  test("a missing argument raises a TypeError with Python's message", async () => {
    const program = `
try:
    app.send_task('tasks.add', args=[1]).get(timeout=60)
except TypeError as exc:
    print(json.dumps(str(exc)))`;
    expect(await python({ broker: url }, program)).toMatch(/missing 1 required positional argument: 'y'/);
  });

  test('an unknown task is NotRegistered, and its message is kept in the quarantine', async () => {
    const own = await startWorker({ broker: url }, { args: ['-n', 'own@%h', '-Q', 'own'], env: SHORT_GRACE });
    const program = `
from celery.exceptions import NotRegistered
try:
    app.send_task('tasks.nobody_knows', queue='own').get(timeout=60)
except NotRegistered as exc:
    print(json.dumps(str(exc)))`;
    expect(await python({ broker: url }, program)).toBe("'tasks.nobody_knows'");
    // The worker stores the failure before it quarantines the message.
    await until('it is kept', async () => (await redis.command('XLEN', 'celeriac:quarantine')) === 1);
    await redis.command('DEL', 'celeriac:quarantine');
    expect(await own.stop()).toBe(0);
  });

  test('a task with a countdown does not run before its ETA', async () => {
    const program = `
import time
start = time.time()
result = add.apply_async((1, 1), countdown=1.5)
result.get(timeout=60)
print(json.dumps(time.time() - start))`;
    const seconds = (await python({ broker: url }, program)) as number;
    expect(seconds).toBeGreaterThan(1.4);
    expect(seconds).toBeLessThan(60);
  });

  test('an expired task is REVOKED and never runs', async () => {
    const file = join(tempFolder(), 'marks');
    const program = `
from celery.exceptions import TaskRevokedError
try:
    mark.apply_async((${JSON.stringify(file)}, 'x'), expires=-1).get(timeout=60)
except TaskRevokedError as exc:
    print(json.dumps(str(exc)))`;
    expect(await python({ broker: url }, program)).toBe('expired');
    expect(() => readFileSync(file)).toThrow();
  });

  test("the worker runs messages with any priority and with each of kombu's compression methods", async () => {
    const program = `
out = [add.apply_async((1, p), priority=p).get(timeout=60) for p in (0, 3, 6, 9, 5)]
out += [echo.apply_async(('x' * 5000,), compression=c).get(timeout=60) == 'x' * 5000 for c in ('gzip', 'bzip2', 'brotli', 'lzma', 'zstd')]
print(json.dumps(out))`;
    expect(await python({ broker: url }, program)).toEqual([1, 4, 7, 10, 6, true, true, true, true, true]);
  });

  test('the client sees STARTED with pid and hostname, then the custom state, then SUCCESS', async () => {
    const gate = JSON.stringify(closedGate().path);
    const program = `
states = []
def on_message(body):
    states.append([body['status'], body['result']])
    if body['status'] == 'PROGRESS': open(${gate}, 'w').close()
progress.delay(${gate}).get(timeout=60, on_message=on_message)
print(json.dumps(states))`;
    const states = (await python({ broker: url }, program)) as [string, unknown][];
    expect(states.map(([state]) => state)).toEqual(['STARTED', 'PROGRESS', 'SUCCESS']);
    expect(states[0]?.[1]).toEqual({ pid: worker.pid, hostname: expect.stringMatching(/^node@/) });
    expect(states[1]?.[1]).toEqual({ current: 1, total: 2 });
  });

  test('the worker runs protocol 1 messages', async () => {
    expect(
      await python({ broker: url }, 'print(json.dumps(add.delay(2, 3).get(timeout=60)))', { task_protocol: 1 }),
    ).toBe(5);
  });

  test('celery inspect ping and active see the worker', async () => {
    const program = `
gate = ${JSON.stringify(closedGate().path)}
r = app.send_task('tasks.gated', args=[gate])
import os, time
while not os.path.exists(gate + '.begun'): time.sleep(0.01)
i = app.control.inspect(timeout=60, limit=1)
ping, active = i.ping(), i.active()
open(gate, 'w').close()
r.get(timeout=60)
after = i.active()
# A task stays active briefly after its result is stored.
while any(after.values()): after = i.active()
print(json.dumps([list(ping.values()), [t['name'] for t in list(active.values())[0]], after]))`;
    const [ping, active, after] = (await python({ broker: url }, program)) as [
      unknown,
      unknown,
      Record<string, unknown[]>,
    ];
    expect(ping).toEqual([{ ok: 'pong' }]);
    expect(active).toEqual(['tasks.gated']);
    expect(Object.values(after)).toEqual([[]]);
    expect(await redis.command('KEYS', '*reply.celery.pidbox*')).toEqual([]);
  });

  test('a revoked task that waits does not run', async () => {
    const folder = tempFolder();
    const program = `
from celery.exceptions import TaskRevokedError
import time, uuid
# Repeat until the revoke arrives before the task is due.
due = 0
while time.time() >= due:
    file = ${JSON.stringify(folder)} + '/' + str(uuid.uuid4())
    due = time.time() + 1
    r = mark.apply_async((file, 'x'), countdown=1)
    app.control.revoke(r.id, reply=True, timeout=60, limit=1)
try:
    r.get(timeout=60)
except TaskRevokedError as exc:
    time.sleep(1.5)
    print(json.dumps([str(exc), file]))`;
    const [reason, file] = (await python({ broker: url }, program)) as [string, string];
    expect(reason).toBe('revoked');
    expect(() => readFileSync(file)).toThrow();
  });

  test('1,000 tasks sent at once all succeed', async () => {
    const program = `
rs = [add.delay(i, i) for i in range(1000)]
print(json.dumps(sum(r.get(timeout=60) for r in rs)))`;
    expect(await python({ broker: url }, program)).toBe(999000);
  });
});

test('a warm shutdown finishes the running task and requeues the prefetched ones in order', async () => {
  const worker = await startWorker({ broker: url }, { args: ['-c', '1'] });
  const gate = closedGate();
  await python(
    { broker: url },
    `
for i in range(6):
    app.send_task('tasks.gated', args=[${JSON.stringify(gate.path)}], task_id=f't{i}')`,
  );
  await until('the first runs', () => gate.hasBegun());
  const stopped = worker.stop();
  await until('the shutdown', () => worker.output().includes('Warm shutdown'));
  await until('the rest is put back', async () => (await redis.command('LLEN', 'celery')) === 5);
  gate.open();
  expect(await stopped).toBe(0);
  const ids = ((await redis.command('LRANGE', 'celery', 0, -1)) as string[])
    .reverse()
    .map((raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id);
  expect(ids).toEqual(['t1', 't2', 't3', 't4', 't5']);
  expect(await redis.command('EXISTS', 'unacked', 'unacked_index')).toBe(0);
  expect(JSON.parse((await redis.command('GET', 'celery-task-meta-t0')) as string)).toMatchObject({
    status: 'SUCCESS',
    result: 'done',
  });
});
