/**
 * Interoperability with celery-node 0.5.9: its client with our worker, `celeriac/celery-node` with its worker, and both
 * workers on one queue. Also runs the same programs on both libraries, to show celery-node's bugs and that celeriac
 * fixes them.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { launch, python, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const THEIRS = 'celery-node';
const OURS = 'celeriac/celery-node';
type Module = typeof THEIRS | typeof OURS;

const fixtures = join(import.meta.dirname, '..', '..', 'fixtures', 'celery-node');
const READY = { [THEIRS]: /worker starting/, [OURS]: / ready\./ };

const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
});

function environment(module: Module): NodeJS.ProcessEnv {
  return { ...process.env, CELERY_MODULE: module, INTEROP_BROKER: url, INTEROP_BACKEND: url };
}

function startTheir(module: Module, settings: object = {}): Promise<RunningWorker> {
  return launch(
    process.execPath,
    [join(fixtures, 'worker.cjs')],
    { ...environment(module), SETTINGS: JSON.stringify(settings) },
    READY[module],
  );
}

async function runClient(module: Module): Promise<Record<string, unknown>> {
  const { stdout } = await promisify(execFile)(process.execPath, [join(fixtures, 'client.cjs')], {
    env: environment(module),
    timeout: 120_000,
  });
  return JSON.parse(stdout) as Record<string, unknown>;
}

/** The client program's expected output, for either library and any worker. */
const PRINTED = {
  delay: 5,
  applyAsync: 9,
  sendTask: 13,
  known: ['chosen-id', 'SUCCESS', 13, 13],
  nobody: [null, null, { message: 'TIMEOUT', isError: true }],
  badArgs: 'args is not array',
};
const FAILED = { message: 'FAILURE', exc_type: 'TypeError', exc_message: ['no good'], isError: true };

describe('clients and workers', () => {
  test.each<[client: Module, worker: Module, failed: object]>([
    [THEIRS, OURS, FAILED],
    [OURS, OURS, FAILED],
    // celery-node's worker does not store errors, so the client gets no details.
    [OURS, THEIRS, { message: 'FAILURE', isError: true }],
  ])('a %s client receives results and failures from a %s worker', async (client, worker, failed) => {
    await startTheir(worker);
    expect(await runClient(client)).toMatchObject({
      ...PRINTED,
      failed,
      conf: {
        CELERY_BROKER: url,
        CELERY_BROKER_OPTIONS: {},
        CELERY_BACKEND: url,
        CELERY_BACKEND_OPTIONS: {},
        CELERY_QUEUE: 'celery',
        TASK_PROTOCOL: 2,
      },
    });
  });

  test("celery-node's client and celeriac's replacement for it get results and errors from celeriac and Python workers", async () => {
    for (const start of [startWorker, startPythonWorker]) {
      const worker = await start({ broker: url });
      const failed = { ...FAILED, exc_type: 'ValueError' };
      for (const client of [THEIRS, OURS] as const) {
        expect(await runClient(client)).toMatchObject({ ...PRINTED, failed });
        await redis.command('DEL', 'celery-task-meta-chosen-id');
      }
      expect(await worker.stop()).toBe(0);
    }
  });

  test('celery-node and celeriac workers share one queue, and every task gets a result', async () => {
    await Promise.all([startTheir(THEIRS), startTheir(OURS)]);
    const program = `
answers = []
# Repeat, because one worker may run the whole batch while the other is stalled.
while len(set(answers)) < 2:
    results = [app.send_task('tasks.who') for _ in range(200)]
    answers += [r.get(timeout=60) for r in results]
print(json.dumps(answers))`;
    const answers = (await python({ broker: url }, program)) as string[];
    expect(new Set(answers)).toEqual(new Set([THEIRS, OURS]));
  });

  test('a handler always receives the keyword arguments after the positional ones, as in celery-node', async () => {
    const program = `
out = [app.send_task('tasks.args', args=a, kwargs=k).get(timeout=60) for a, k in [([1], {}), ([], {}), ([1, [2]], {'a': {'b': 3}}), ([], {'args': 1, 'kwargs': 2})]]
print(json.dumps(out))`;
    const outcomes: unknown[] = [];
    for (const module of [THEIRS, OURS] as const) {
      const worker = await startTheir(module);
      outcomes.push(await python({ broker: url }, program));
      await worker.kill();
    }
    expect(outcomes[0]).toEqual([[1, {}], [{}], [1, [2], { a: { b: 3 } }], [{ args: 1, kwargs: 2 }]]);
    expect(outcomes[1]).toEqual(outcomes[0]);
  });
});

/** A Python program, and its output with a celery-node worker and with a celeriac/celery-node worker. */
interface Row {
  readonly what: string;
  readonly program: string;
  readonly theirs: unknown;
  readonly ours: unknown;
  /** With celery-node, an expected reply never arrives. */
  readonly isSilent?: true;
}

/** Returns Python code that sets each program's timeout, and a countdown, which celery-node ignores. */
function waits(module: Module, { isSilent }: Row): string {
  return `patience, countdown = ${module === THEIRS && isSilent === true ? 1.5 : 60}, ${module === THEIRS ? 60 : 2}\n`;
}

const THEN_ADD = `
try:
    print(json.dumps(app.send_task('tasks.add', args=[1, 2]).get(timeout=patience)))
except Exception as exc:
    print(json.dumps(type(exc).__name__))`;

const errorOf = (name: string): string => `
try:
    print(json.dumps(['returned', app.send_task('${name}', args=['no good']).get(timeout=patience)]))
except Exception as exc:
    print(json.dumps([type(exc).__name__, [str(arg) for arg in exc.args]]))`;

const rows: Row[] = [
  {
    what: 'an unknown task does not stop the worker',
    isSilent: true,
    program: `app.send_task('tasks.nobody_knows')${THEN_ADD}`,
    theirs: 'TimeoutError',
    ours: 3,
  },
  {
    what: 'an unknown task fails with NotRegistered',
    isSilent: true,
    program: errorOf('tasks.nobody_knows'),
    theirs: ['TimeoutError', ['The operation timed out.']],
    ours: ['NotRegistered', ['tasks.nobody_knows']],
  },
  {
    what: 'a msgpack message does not stop the worker',
    isSilent: true,
    program: `app.send_task('tasks.add', args=[1, 1], serializer='msgpack')${THEN_ADD}`,
    theirs: 'TimeoutError',
    ours: 3,
  },
  {
    what: 'a compressed message does not stop the worker',
    isSilent: true,
    program: `app.send_task('tasks.add', args=[1, 1], compression='zlib')${THEN_ADD}`,
    theirs: 'TimeoutError',
    ours: 3,
  },
  {
    what: 'an error from an async handler reaches Python',
    program: errorOf('tasks.fail'),
    theirs: ['RuntimeError', ['No active exception to reraise']],
    ours: ['TypeError', ['no good']],
  },
  {
    what: 'a synchronously thrown error reaches Python',
    program: errorOf('tasks.fail_at_once'),
    theirs: ['RuntimeError', ['No active exception to reraise']],
    ours: ['RangeError', ['no good']],
  },
  {
    what: 'a handler without a return value yields None',
    program: errorOf('tasks.nothing'),
    theirs: ['KeyError', ['result']],
    ours: ['returned', null],
  },
  {
    what: 'a successful result has no traceback',
    program: `
r = app.send_task('tasks.add', args=[1, 2])
r.get(timeout=patience)
print(json.dumps(r.traceback))`,
    theirs: 3,
    ours: null,
  },
  {
    what: 'a countdown delays the task',
    program: `
import time
start = time.time()
app.send_task('tasks.add', args=[1, 2], countdown=countdown).get(timeout=patience)
print(json.dumps(time.time() - start > countdown - 0.1))`,
    theirs: false,
    ours: true,
  },
  {
    what: 'an expired task does not run',
    program: `
try:
    print(json.dumps(app.send_task('tasks.add', args=[1, 2], expires=-5).get(timeout=patience)))
except Exception as exc:
    print(json.dumps(type(exc).__name__))`,
    theirs: 3,
    ours: 'TaskRevokedError',
  },
  {
    what: 'tasks of every priority run',
    isSilent: true,
    program: `
rs = [app.send_task('tasks.add', args=[1, p], priority=p) for p in (0, 3, 6, 9)]
import time
rs[0].get(timeout=60)
end = time.time() + patience
while time.time() < end and not all(r.ready() for r in rs): time.sleep(0.01)
print(json.dumps([r.status for r in rs]))`,
    theirs: ['SUCCESS', 'PENDING', 'PENDING', 'PENDING'],
    ours: ['SUCCESS', 'SUCCESS', 'SUCCESS', 'SUCCESS'],
  },
  {
    what: 'ignore_result prevents storing the result',
    program: `
r = app.send_task('tasks.add', args=[1, 2], ignore_result=True)
app.send_task('tasks.add', args=[1, 2]).get(timeout=patience)
print(json.dumps(app.AsyncResult(r.id).status))`,
    theirs: 'SUCCESS',
    ours: 'PENDING',
  },
  {
    what: 'a revoked task does not run',
    isSilent: true,
    program: `
import time
due = 0
# Repeat until the revoke arrives before the task is due.
while time.time() >= due:
    due = time.time() + countdown
    r = app.send_task('tasks.add', args=[1, 2], countdown=countdown)
    app.control.revoke(r.id, reply=True, timeout=patience, limit=1)
if countdown < 60: time.sleep(countdown + 1)
while r.status == 'PENDING': time.sleep(0.01)
print(json.dumps(r.status))`,
    theirs: 'SUCCESS',
    ours: 'REVOKED',
  },
  {
    what: 'inspect ping is answered',
    isSilent: true,
    program: `print(json.dumps(list((app.control.inspect(timeout=patience, limit=1).ping() or {}).values())))`,
    theirs: [],
    ours: [{ ok: 'pong' }],
  },
];

describe('celery-node bugs that celeriac fixes', () => {
  test.each(rows)('$what', async (row) => {
    const seen: unknown[] = [];
    for (const module of [THEIRS, OURS] as const) {
      const worker = await startTheir(module);
      seen.push(await python({ broker: url }, waits(module, row) + row.program));
      await worker.kill();
      await redis.command('FLUSHDB');
    }
    expect(seen).toEqual([row.theirs, row.ours]);
  });

  test('stop() finishes running tasks and lets the process exit, whereas celery-node throws', async () => {
    const theirs = await startTheir(THEIRS);
    expect(await theirs.stop()).toBe(3);
    expect(theirs.output()).toContain('cannot stop: not implemented yet');

    const ours = await startTheir(OURS);
    const gate = closedGate();
    await python({ broker: url }, `app.send_task('tasks.gated', args=[${JSON.stringify(gate.path)}], task_id='runs')`);
    await until('it runs', () => gate.hasBegun());
    const stopped = ours.stop();
    await until('the stop', () => ours.output().includes('stopping'));
    gate.open();
    expect(await stopped).toBe(0);
    expect(JSON.parse((await redis.command('GET', 'celery-task-meta-runs')) as string)).toMatchObject({
      status: 'SUCCESS',
      result: 'done',
    });
    expect(await redis.command('EXISTS', 'unacked', 'unacked_index')).toBe(0);
  });

  test('whenCurrentJobsFinished resolves only after the running tasks have finished', async () => {
    const worker = await startTheir(OURS);
    const gate = closedGate();
    await python({ broker: url }, `app.send_task('tasks.gated', args=[${JSON.stringify(gate.path)}], task_id='runs')`);
    await until('it runs', () => gate.hasBegun());
    worker.child.kill('SIGUSR2');
    await until('the question', () => worker.output().includes('waiting for current jobs'));
    gate.open();
    await until('the end', () => worker.output().includes('current jobs finished'));
    expect(worker.output().indexOf('tasks.gated[runs] succeeded')).toBeGreaterThan(0);
    expect(worker.output().indexOf('current jobs finished')).toBeGreaterThan(
      worker.output().indexOf('tasks.gated[runs] succeeded'),
    );
  });

  test('prefetched tasks that have not started survive a SIGKILL of the worker', async () => {
    const file = join(tempFolder(), 'marks');
    const settings = { celeriacLeaseSeconds: 3, celeriacRecoveryInterval: 0.5 };
    const first = await startTheir(OURS, settings);
    // The first 100 tasks fill the worker. The others are at most prefetched, and must survive.
    const program = `
for i in range(100): app.send_task('tasks.sleep', args=[60])
for i in range(20): app.send_task('tasks.mark', args=[${JSON.stringify(file)}, i])`;
    await python({ broker: url }, program);
    await until('a hundred have started, and some are taken ahead', async () => {
      const [waiting, held] = [await redis.command('LLEN', 'celery'), await redis.command('HLEN', 'unacked')];
      return Number(waiting) + Number(held) === 20 && held !== 0;
    });
    await first.kill();
    await startTheir(OURS, settings);
    const marks = (): string[] => readFileSync(file, 'utf8').trim().split('\n');
    await until('all marks', () => new Set(marksOrNone(marks)).size === 20);
    expect(
      marks()
        .map(Number)
        .sort((a, b) => a - b),
    ).toEqual(Array.from({ length: 20 }, (_, i) => i));
  });
});

function marksOrNone(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return []; // not written yet
  }
}
