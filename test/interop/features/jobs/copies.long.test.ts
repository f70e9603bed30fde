/** Copies of a job's message beside Python, and beside the workers of the previous release. */
import { beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { findPython, launch, python, startWorker, type RunningWorker } from '../../../support/processes.ts';
import { releasedApp, testWithRelease } from '../../../support/released.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/cycles.mjs');
const pythonFolder = join(import.meta.dirname, '../../../support/python');
const ID = 'job';
let broker: string;
let app: Celeriac;
let manager: JobManager;

beforeEach(() => {
  broker = server.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  manager = autoClose(new JobManager(app));
});

const did = () => app.broker.command('LRANGE', 'did', 0, -1);
const waitsIn = (month: number) =>
  until(`month ${month}`, async () => (await manager.findJob(ID))?.waiting?.steps[0]?.name === `end of ${month}`);
const endMonth = (month: number) => manager.sendToJob(ID, `end of ${month}`, true);
const drop = (worker: RunningWorker) => until('the drop', () => worker.output().includes(`[${ID}] was sent twice`));
const drained = () => until('no message', async () => (await app.broker.command('EXISTS', 'celery', 'unacked')) === 0);

test('a chain that Python sends again does not repeat the job in it, which has replaced itself', async () => {
  const worker = await startWorker({ broker }, { app: module });
  const sendChain = () =>
    python(
      { broker },
      `
steps = [('cycles.note', 'before'), ('cycles.bill', 0), ('cycles.note', 'after')]
first, job, last = (app.signature(name, (arg,), immutable=True) for name, arg in steps)
(first.set(task_id='first') | job.set(task_id='${ID}') | last.set(task_id='last')).apply_async()
print('null')`,
    );
  await sendChain();
  await waitsIn(0);
  await endMonth(0);
  await waitsIn(1);
  await sendChain();
  await drop(worker);
  await endMonth(1);
  await waitsIn(2);
  await endMonth(2);
  await app.asyncResult('last').get({ timeout: 60 });
  await drained();
  expect(await did()).toEqual(['before', 'bill 0', 'bill 1', 'before', 'bill 2', 'after']);
});

testWithRelease('a waiting job of 2.0.0 is protected from a copy, and goes on after a rollback', async () => {
  const released = await releasedApp(module);
  const send = () => app.sendTask('cycles.bill', { args: [0], taskId: ID });
  const old = await startWorker({ broker }, released);
  await send();
  await waitsIn(0);
  await old.stop();

  const current = await startWorker({ broker }, { app: module });
  await endMonth(0);
  await waitsIn(1);
  await send();
  await drop(current);
  await current.stop();

  await startWorker({ broker }, released);
  await endMonth(1);
  await waitsIn(2);
  await endMonth(2);
  expect([await app.asyncResult(ID).get({ timeout: 60 }), await did()]).toEqual([2, ['bill 0', 'bill 1', 'bill 2']]);
});

/** A Python worker that completes the retry of a job. */
const PYTHON_TASKS = `
from interop_app import app
@app.task(name='cycles.hand_over')
def hand_over():
    return 'from Python'
app.worker_main(['worker', '-P', 'solo', '-Q', 'python', '-l', 'info', '--without-mingle', '--without-gossip'])`;

test.each<[string, () => Promise<unknown>, number]>([
  ['repeats its steps', async () => undefined, 2],
  ['repeats its steps once a manager has closed the record', () => manager.listJobs({ status: 'running' }), 2],
  // Without the result, nothing shows that the job has succeeded, instead of having failed or lost its message.
  ['keeps its steps if the result was forgotten', () => app.asyncResult(ID).forget(), 1],
])('a call after a Python worker has completed the job runs, and %s', async (_, between, loads) => {
  await startWorker({ broker }, { app: module });
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker, PYTHONPATH: pythonFolder };
  const other = await launch(findPython() as string, ['-c', PYTHON_TASKS], env, / ready\./u);
  const send = () => app.sendTask('cycles.hand_over', { taskId: ID });
  expect(await (await send()).get({ timeout: 60 })).toBe('from Python');
  await drained();
  await between();
  await send();
  await until('the second retry', () => other.output().match(/\] succeeded in/gu)?.length === 2);
  expect(await did()).toHaveLength(loads);
});

test('a job is not repeated if the Python task that it replaces runs twice', async () => {
  const worker = await startWorker({ broker }, { app: module });
  const program = `
@app.task(bind=True)
def first(self):
    return self.replace(app.signature('cycles.bill', (2,)))
first.push_request(id='${ID}', root_id='${ID}', is_eager=False, called_directly=False)
app.set_current()
celery._state._task_stack.push(first)
try: first.run()
except celery.exceptions.Ignore: print('null')`;
  await python({ broker }, `import celery${program}`);
  await waitsIn(2);
  await python({ broker }, `import celery${program}`);
  await drop(worker);
  await endMonth(2);
  await drained();
  expect(await did()).toEqual(['bill 2']);
});
