/** A worker with the files of `celeriac adopt`, beside the unchanged Python app: the queues of decorators, and locks. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { adoptedApp, Project } from '../../support/adopting.ts';
import {
  findPython,
  killLeftovers,
  startWorker,
  type CeleryVersion,
  type RunningWorker,
} from '../../support/processes.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const MOVED = `import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { app } from '../tasks.js';

const waitFor = async (file) => { while (!existsSync(file)) await setTimeout(10); };
app.task('store.add', (x, y) => x + y);
app.task('store.once', { params: ['*args', '**kwargs'] }, (args, kwargs) => null);
app.task('store.single', { params: ['*args', '**kwargs'] }, (args, kwargs) => null);
app.task('store.once_early', { trackStarted: true }, (gate) => waitFor(gate));
for (const name of ['store.once_by_key', 'store.single_by_key']) {
  app.task(name, { bind: true }, async (task, userId, what) => {
    if (what === 'fail') throw new Error('no');
    if (what === 'retry' && task.request.retries === 0) throw task.retry({ countdown: 3600 });
    if (what.startsWith('/')) await waitFor(what);
  });
}
`;

const PRELUDE = `import json, os, time, redis
from celery_once import AlreadyQueued
from store import *
import store
def database(name): return redis.Redis.from_url(os.environ[name])
def locks(): return [key.decode() for key in database('STORE_LOCKS').keys('qo_*') + database('STORE_BACKEND').keys('SINGLETONLOCK_*')]
def until(condition):
    end = time.time() + 60
    while not condition():
        assert time.time() < end
        time.sleep(0.01)
`;

let server: TestRedis;
beforeAll(async () => {
  server = await testRedis();
});
afterAll(() => server.stop());

describe.each<[CeleryVersion, string]>([
  ['today', 'async'],
  ['5.6', 'prefork'],
])('beside Celery %s, in pool %s', (version, pool) => {
  const interpreter = findPython(version) ?? '';
  const withCelery = interpreter === '' ? test.skip : test;
  let project: Project;
  let worker: RunningWorker;

  /** Runs a program of the Python team, and returns what it prints last. */
  async function python(program: string): Promise<unknown> {
    const { code, stdout, stderr } = await project.run(interpreter, ['-c', PRELUDE + program]);
    if (code !== 0) throw new Error(`${stderr}\n${worker.output()}`);
    return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  }

  beforeAll(async () => {
    project = new Project({
      STORE_BROKER: server.freshDb(),
      STORE_BACKEND: server.freshDb(),
      STORE_LOCKS: server.freshDb(),
    });
    if (interpreter === '') return;
    project.write('store.py', adoptedApp('store'));
    await project.celeriac(['adopt', 'store', '--python', interpreter]);
    project.write('moved/all.mjs', MOVED);
    const args = ['-Q', 'node', '-P', pool, '-c', '2'];
    worker = await startWorker({ broker: '' }, { app: project.path('tasks.ts'), args, env: project.env });
  });
  afterAll(async () => {
    await killLeftovers();
    project.remove();
  });

  withCelery("the next task of a chain, a callback and a chord's body go where their decorator says", async () => {
    const found = await python(`
from celery import chord
(add.s(1, 1) | report.s()).delay()
add.apply_async((1, 1), link=report.s())
chord([add.s(1, 1)], report.s())()
(add.s(1, 1) | report.s().set(queue='other', priority=0)).delay()
broker = database('STORE_BROKER')
lists = lambda: {key.decode(): broker.llen(key) for key in broker.scan_iter(_type='list') if key.startswith((b'celery', b'web', b'other')) and b':' not in key}
until(lambda: sum(lists().values()) == 4)
print(json.dumps(lists()))`);
    expect(found).toEqual({ 'web\x06\x163': 3, other: 1 });
  });

  withCelery(
    'the worker says once that nobody consumes the queue of a follow-up, and nothing of its own queue',
    async () => {
      await python(`
(add.s(1, 1) | add.s(1)).delay().get(timeout=60)
for _ in range(3): (add.s(1, 1) | lost.s()).delay().parent.get(timeout=60)
print(0)`);
      await until('the warning', () => worker.output().includes('queue "nowhere"'));
      const warnings = worker
        .output()
        .split('\n')
        .filter((line) => /queue "(?:nowhere|node)"/u.test(line));
      expect(warnings).toEqual([
        expect.stringMatching(/WARNING.* store\.lost was sent to queue "nowhere", which no responding worker/u),
      ]);
    },
  );

  withCelery('a lock is gone when its result is there, whatever the arguments', async () => {
    const left = await python(`
plain = [
    ((1,), {}), (('a', 'b'), {}), ((), {'second_one': None, 'first': True}), ((1.0, -0.0, 2.5, 1e16, 1e-7, 2**70), {}),
    (('it\\'s "1.0" \\\\ ü 😀\\n',), {'z': 1, 'a': {'k': 2.0}}), (([1, 'a', [2.0], {'b': 1, 'a': {'y': [], 'x': {}}}],), {}),
    (({'10': 1, '9': 2, '😀': 3, '\\uffff': 4},), {}), ((1, 2, {'b': 1, 'a': 2}), {}),
]
typed = [((value, [value]), {}) for value in (
    decimal.Decimal('1.50'), uuid.UUID(int=7), datetime.date(2026, 1, 2), datetime.time(3, 4),
    datetime.datetime(2026, 1, 2, 3, 4, 5, 6), datetime.datetime(2026, 1, 2, tzinfo=datetime.timezone.utc), b'\\xff',
)]
left = []
for task, calls in ((once, plain + typed), (single, plain + [((), {})])):
    for args, kwargs in calls:
        task.apply_async(args, kwargs).get(timeout=60)
        left += locks()
print(json.dumps(left))`);
    expect(left).toEqual([]);
  });

  withCelery(
    'a lock lasts while its task runs or waits for a retry, and ends with a failure or an expiry',
    async () => {
      const seen = await python(`
seen = []
for task in (once_by_key, single_by_key):
    gate = os.path.abspath(task.name)
    running = task.delay(7, gate)
    try: seen.append(task.delay(what='again', user_id=7).id == running.id)
    except AlreadyQueued: seen.append('refused')
    open(gate, 'w').close()
    running.get(timeout=60)
    for result in (task.delay(7, 'fail'), task.apply_async((8, 'late'), expires=-1)):
        until(result.ready)
        seen.append(result.state)
    seen.append(locks())
for task in (once_by_key, single_by_key):
    retried = task.delay(9, 'retry')
    until(lambda: retried.state == 'RETRY')
seen.append(len(locks()))
print(json.dumps(seen))`);
      expect(seen).toEqual(['refused', 'FAILURE', 'REVOKED', [], true, 'FAILURE', 'REVOKED', [], 2]);
    },
  );

  withCelery(
    'with unlock_before_run the lock ends at the start, and the end leaves that of the next call alone',
    async () => {
      const seen = await python(`
gate = os.path.abspath('early')
key = once_early.get_key([gate])
running = once_early.delay(gate)
until(lambda: running.state == 'STARTED')
seen = [key in locks()]
once_early.apply_async([gate], countdown=3600)
open(gate, 'w').close()
running.get(timeout=60)
print(json.dumps(seen + [key in locks()]))`);
      expect(seen).toEqual([false, true]);
    },
  );
});
