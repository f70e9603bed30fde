/** A task of celery-batches behaves after its move as it did in Python, with the options of its skeleton. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { Project } from '../../support/adopting.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const python = findPython('5.6') as string;

async function move(project: Project, broker: string, settings: string, options: string): Promise<string> {
  project.write(
    'clicks.py',
    `from celery import Celery
from celery_batches import Batches
app = Celery('clicks', broker='${broker}', backend='${broker}')
app.conf.update(${settings})
@app.task(base=Batches, ${options})
def count(requests): pass`,
  );
  const { stderr } = await project.celeriac(['adopt', 'clicks', '--python', python, '--task', 'clicks.count']);
  expect(stderr).toBe('');
  return project.read('moved/count.ts');
}

function start(project: Project, broker: string): ReturnType<typeof startWorker> {
  const written = project
    .read('moved/count.ts')
    .replace('= false', '= true')
    .replace(/throw .*/u, 'return () => calls.length;');
  project.write('moved/count.ts', written);
  expect(written).toContain('a -c of at least size');
  return startWorker({ broker }, { app: project.path('tasks.ts'), args: ['-c', '50'], env: project.env });
}

async function callFromPython(project: Project, calls: number): Promise<string> {
  const program = `from clicks import count\nprint([each.get(timeout=60) for each in [count.delay(i) for i in range(${calls})]])`;
  const { stdout, stderr } = await project.run(python, ['-c', program]);
  return stdout + stderr;
}

test("the app's rate limit and time limits do not apply to a moved batch task", async () => {
  const [project, broker] = [new Project(), server.freshDb()];
  const limits = "task_time_limit=1, task_soft_time_limit=0.5, task_default_rate_limit='1/h'";
  await move(project, broker, limits, 'flush_every=50, flush_interval=2');
  await start(project, broker);
  expect(await callFromPython(project, 3)).toMatch(/^\[\d, \d, \d\]\n$/u);
});

test("the skeleton's advice keeps Python from sending the task's own time limit", async () => {
  const [project, broker] = [new Project(), server.freshDb()];
  const options = "flush_every=50, flush_interval=2, rate_limit='1/h'";
  const skeleton = await move(project, broker, '', `${options}, time_limit=1`);
  const [, advice] = /give the Python task\n +\/\/ (.*) too/u.exec(skeleton) ?? [];
  expect(advice).toBe('time_limit=604800');
  expect(await move(project, broker, '', `${options}, ${advice}`)).not.toContain('give the Python task');
  await start(project, broker);
  expect(await callFromPython(project, 3)).toMatch(/^\[\d, \d, \d\]\n$/u);
});

test('the skeleton names the limits that an annotation would put back', async () => {
  const annotations = "task_annotations={'*': {'rate_limit': '1/s'}}";
  expect(await move(new Project(), server.freshDb(), annotations, 'flush_every=5')).toMatch(
    /task_annotations overrides .* no rate_limit for this task/u,
  );
});

test('calls that wait for their batch stay in Redis if the worker is killed', async () => {
  const [project, broker] = [new Project(), server.freshDb()];
  const skeleton = await move(project, broker, 'task_track_started=True', 'flush_every=50, flush_interval=600');
  expect(skeleton).toContain('A crash inside the handler repeats');
  const worker = await start(project, broker);
  const app = autoClose(new Celeriac('clicks', { brokerUrl: broker, resultBackend: broker }));
  for (let i = 0; i < 5; i++) {
    const result = await app.sendTask('clicks.count', { args: [i] });
    await until('the call waits for its batch', async () => (await result.state()) === 'STARTED');
  }
  await worker.kill('SIGKILL');
  const program = `import redis\nprint(redis.Redis.from_url('${broker}').hlen('unacked'))`;
  expect((await project.run(python, ['-c', program])).stdout).toBe('5\n');
});
