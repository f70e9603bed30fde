/** The status of a job that Python sends, runs again, or leaves with a state that says that it runs. */
import { beforeAll, expect, test } from '@jest/globals';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { useRedis } from '../../../support/fixture.ts';
import { STAGES_APP } from '../../../support/job-stages.ts';
import { python, startPythonWorker, startWorker, type RunningWorker } from '../../../support/processes.ts';
import { openShop } from '../../../support/shop.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
let broker: string;
let shop: ReturnType<typeof openShop>;
let workers: RunningWorker[];
let pythonWorker: RunningWorker;

const redis = (name: string, ...args: (string | number)[]) => shop.app.broker.command(name, ...args);
const reports = (id: string) =>
  until('its progress', async () => (await shop.app.asyncResult(id).state()) === 'PROGRESS');

beforeAll(async () => {
  broker = server.freshDb();
  shop = openShop(broker);
  [pythonWorker, ...workers] = await Promise.all([
    startPythonWorker({ broker }, { app: 'stages_app', args: ['-P', 'solo', '-Q', 'python'] }),
    ...['a@h', 'b@h'].map((name) => startWorker({ broker }, { app: STAGES_APP, args: ['-n', name] })),
  ]);
});

test('a job that Python sends with ignore_result shows its end, and Python still sees its last progress', async () => {
  const send = (event: string) =>
    `app.send_task('import', ['${event}', '${event}'], task_id='${event}', ignore_result=True)`;
  await python({ broker }, `${send('none')}\n${send('fail')}\nprint(0)`);
  await shop.reaches('none', 'completed');
  await shop.reaches('fail', 'failed');
  const states = await python({ broker }, "print(json.dumps([app.AsyncResult(id).state for id in ['none', 'fail']]))");
  expect(states).toEqual(['PROGRESS', 'PROGRESS']);
  await shop.reaches(await shop.jobs.resumeJob('fail'), 'completed');
  expect(await redis('LRANGE', 'rows:fail', 0, -1)).toEqual(['0', '1', '2', '3']);
});

test('a failed job is running while a Python worker runs a new call under its id', async () => {
  await shop.app.sendTask('import', { args: ['again', 'fail'], taskId: 'again' });
  await until('the end', () => redis('HEXISTS', keys.record('again'), 'ended'));
  await shop.app.sendTask('import', { args: ['again', 'none'], taskId: 'again', queue: 'python' });
  await reports('again');
  expect((await shop.jobs.getJob('again')).status).toBe('running');
  await redis('SET', 'go:again', 1);
  await shop.reaches('again', 'completed');
});

test('a resume that waits for a Python task which has raised Ignore warns once, with a command that ends the wait', async () => {
  const warnings = () => workers.flatMap((worker) => worker.output().match(/WARN.*still waits for old.*/gu) ?? []);
  await shop.app.sendTask('import', { args: ['old', 'ignore'], taskId: 'old', queue: 'python' });
  await until('Python to stop', () => pythonWorker.output().includes('import[old] ignored'));
  const kwargs = { original_job_id: 'old', resume_from: {} };
  await shop.app.sendTask('import', { args: ['old', 'none'], kwargs, taskId: 'new' });
  await until('the wait', () => redis('HEXISTS', keys.record('new'), 'waits_since'));
  await until('why to name the old job', async () =>
    (await shop.app.why('new')).summary.includes('resumes job old, and waits'),
  );
  expect(warnings()).toEqual([]);

  await redis('HSET', keys.record('new'), 'waits_since', Date.now() - 30_000);
  await until('the warning', () => warnings().length > 0);
  for (let checks = 0; checks < 4; checks += 1) {
    await until('the message to be parked again', async () => {
      const [, due] = (await redis('ZRANGE', 'celeriac:parked:celery', 0, 0, 'WITHSCORES')) as string[];
      return Number(due) > Date.now() / 1000;
    });
    await makeDue(shop.app.broker);
  }
  expect(await redis('EXISTS', 'rows:old')).toBe(0);
  const [command] = /app\.backend\.store_result\(.*\)/u.exec(String(warnings()[0])) ?? [];
  await python({ broker }, `${command}\nprint(0)`);
  await shop.reaches('new', 'completed');
  expect(await redis('LRANGE', 'rows:old', 0, -1)).toEqual(['0', '1', '2', '3']);
  expect(warnings()).toHaveLength(1);
});
