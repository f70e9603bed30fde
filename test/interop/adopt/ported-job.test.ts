/** A Python job moves to celeriac by `adopt --task`. Its app has only REDIS_URL, with a password. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Project, type Ended } from '../../support/adopting.ts';
import { testPort } from '../../support/channel.ts';
import { findPython, python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const SHOP = `import datetime, os, uuid
from celery import Celery
url = os.environ['REDIS_URL']
app = Celery('shop', broker=url, backend=os.environ.get('SHOP_RESULTS', url))
@app.task(bind=True)
def rows(self, batch_name, resume_from_checkpoint=None): pass
@app.task(bind=True)
def loose(self, batch_name, **kwargs): pass
@app.task(bind=True)
def starred(self, *args, resume_from=None): pass
@app.task(bind=True)
def declared(self, resume_from=None, **kwargs): pass
@app.task(bind=True)
def retried(self, resume_from_checkpoint: dict | None = None): pass
@app.task(bind=True)
def dated(self, resume_from: str | None = None): pass
@app.task(bind=True)
def numbered(self, resume_from=0): pass
@app.task
def unbound(**kwargs): pass
@app.task
def linked(batch_name, original_job_id=None): pass
@app.task
def spelled(user_id, userId): pass
@app.task
def search(keywords, **kwargs): pass
@app.task
def typed(orders: list[uuid.UUID], day: datetime.date) -> uuid.UUID: pass
`;
const TASKS = [
  'rows',
  'loose',
  'starred',
  'declared',
  'retried',
  'dated',
  'numbered',
  'unbound',
  'linked',
  'spelled',
  'search',
  'typed',
];

/** Processes ten items. Without a checkpoint, it waits for a pause before the seventh. */
const bodyWith = (checkpoint: string): string => `const saved = ${checkpoint};
    if (batchName === 'early') throw task.retry({ kwargs: { batchName: 'may' }, countdown: 0 });
    for (let next = saved?.next ?? 0; next < 10; next += 1) {
      while (next === 6 && !saved) {
        await task.pausePoint({ next });
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      await app.broker.command('RPUSH', task.name, batchName + next);
    }`;

let url: string;
let project: Project;
let worker: RunningWorker;

const adopt = (flags: string[], env = {}): Promise<Ended> =>
  project.celeriac(['adopt', 'shop', '--python', findPython() as string, ...flags], env);

function fillIn(name: string, body: string, folder = '.'): void {
  const file = join(folder, 'moved', `${name}.ts`);
  const skeleton = project.read(file);
  project.write(file, skeleton.replace('isWritten = false', 'isWritten = true').replace(/throw new Error.*/u, body));
}

beforeAll(async () => {
  const server = await startServer();
  await testPort(server.url).command('CONFIG', 'SET', 'requirepass', 'made-up');
  url = `redis://:made-up@127.0.0.1:${server.port}/0`;
  project = new Project({ REDIS_URL: url });
  project.write('shop.py', SHOP);
  expect(await adopt(TASKS.flatMap((name) => ['--task', `shop.${name}`]))).toMatchObject({ code: 0 });
  fillIn('rows', bodyWith('resumeFromCheckpoint'));
  fillIn('loose', bodyWith('await task.checkpoint.load()'));
  fillIn(
    'retried',
    `if (task.request.retries > 0) return resumeFromCheckpoint;
    await task.checkpoint.save({ next: 6 });
    throw task.retry({ countdown: 0 });`,
  );
  fillIn('spelled', 'return [userId, userId2];');
  fillIn('search', 'return [keywords, keywords2];');
  worker = await startWorker(
    { broker: '' },
    { app: project.path('tasks.ts'), args: ['-Q', 'celery'], env: project.env },
  );
});

test.each([
  ['its parameter, also after a retry in camelCase', 'shop.rows', 'early'],
  ['task.checkpoint.load()', 'shop.loose', 'may'],
])('a job that Python pauses and resumes continues from the checkpoint in %s', async (_source, name, batch) => {
  const redis = testPort(url);
  const manage = (call: string): Promise<unknown> =>
    python({ broker: url }, `from job_managers import OldJobManager\nprint(json.dumps(OldJobManager().${call}))`);
  const reaches = (id: unknown, state: string): Promise<void> =>
    until(state, async () =>
      String(await redis.command('GET', `celery-task-meta-${String(id)}`)).includes(`"${state}"`),
    );

  const id = String(await manage(`create_job('${name}', 'import', {'batch_name': '${batch}'})`));
  await until('six items are done', async () => (await redis.command('LLEN', name)) === 6);
  await manage(`pause_job('${id}', mark_first=True)`);
  await reaches(id, 'PAUSED');
  await reaches(await manage(`resume_job('${id}')`), 'SUCCESS');
  expect(await redis.command('LRANGE', name, 0, -1)).toEqual(Array.from({ length: 10 }, (_, i) => `may${i}`));
});

test.each([
  ['rows', "['batchName', 'resume_from_checkpoint']"],
  ['linked', "['batchName', 'original_job_id']"],
  ['loose', "['batch_name', '**keywords']"],
])('the skeleton of %s has the params %s', (name, params) => {
  expect(project.read(`moved/${name}.ts`)).toContain(`params: ${params},`);
});

test("a skeleton's parameter has the checkpoint after a retry too", async () => {
  const call = "print(json.dumps(app.send_task('shop.retried').get(timeout=60)))";
  expect(await python({ broker: url }, call)).toEqual({ next: 6 });
});

test('a skeleton falls back to the checkpoint and names the pause points, unless its parameter has another meaning', () => {
  const opening = /\?\?= await task\.checkpoint\.load\(\);\n.*pausePoint.*pauseOnProgress/u;
  expect(TASKS.filter((name) => opening.test(project.read(`moved/${name}.ts`)))).toEqual([
    'rows',
    'declared',
    'retried',
  ]);
});

test.each([
  ['spelled', "{'userId': 2, 'user_id': 1}", [1, 2]],
  ['search', "{'keywords': 1, 'page': 2}", [1, { page: 2 }]],
])('the skeleton of %s keeps similar names apart', async (name, kwargs, result) => {
  const call = `print(json.dumps(app.send_task('shop.${name}', kwargs=${kwargs}).get(timeout=60)))`;
  expect(await python({ broker: url }, call)).toEqual(result);
});

test('a skeleton receives UUIDs and dates as strings, and says how to return one', () => {
  const code = project.read('moved/typed.ts');
  expect(code).toContain("(orders: Array<string>, day: string): Promise<PythonValue<'UUID'>>");
  expect(TASKS.filter((name) => project.read(`moved/${name}.ts`).includes('return pythonUuid('))).toEqual(['typed']);
});

test('a skeleton points to task.checkpoint.load() if the checkpoint would be among its keywords', () => {
  const advised = TASKS.filter((name) => /^\/\/.*task\.checkpoint\.load\(\)/mu.test(project.read(`moved/${name}.ts`)));
  expect(advised).toEqual(['loose', 'starred']);
});

test('a skeleton that can get a checkpoint names checkpointOnProgress in one comment, and does not set it', () => {
  const mentions = TASKS.flatMap((name) =>
    (project.read(`moved/${name}.ts`).match(/.*checkpointOnProgress.*/gu) ?? []).map((line) => [name, line]),
  );
  const comment = expect.stringMatching(/^ *\/\/.* continues from its progress/u);
  expect(mentions).toEqual(['rows', 'loose', 'starred', 'declared', 'retried'].map((name) => [name, comment]));
});

test('the skeleton of an app without a result backend runs, and no comment advises task.checkpoint.load()', async () => {
  const broker = url.replace(/0$/u, '2');
  const flags = ['--out', 'plain', '--task', 'shop.retried', '--task', 'shop.loose'];
  expect(await adopt(flags, { REDIS_URL: broker, SHOP_RESULTS: '' })).toMatchObject({ code: 0 });
  for (const name of ['retried', 'loose']) {
    expect(project.read(`plain/moved/${name}.ts`)).not.toContain('load()');
    expect(project.read(`plain/moved/${name}.ts`)).toContain('task.checkpoint needs a result backend');
  }
  fillIn('retried', 'return resumeFromCheckpoint;', 'plain');
  const plain = await startWorker(
    { broker: '' },
    { app: project.path('plain/tasks.ts'), env: { ...project.env, CELERY_BROKER_URL: broker } },
  );
  await python({ broker }, "print(json.dumps(app.send_task('shop.retried', ignore_result=True).id))");
  await until('the task has ended', () => /shop\.retried\S* (?:succeeded|raised)/u.test(plain.output()));
  expect(plain.output()).toMatch(/shop\.retried\S* succeeded/u);
});

test('the worker names the URL that REDIS_URL supplies, without its password', () => {
  expect(worker.output()).toMatch(/result_backend \(REDIS_URL.* is redis:.* The Python app must use the same/u);
  expect(worker.output()).not.toMatch(/lacks a setting|made-up/u);
});

test("--verify accepts REDIS_URL, unless Python's results are elsewhere", async () => {
  expect(await adopt(['--verify'])).toMatchObject({ code: 0 });
  expect(await adopt(['--verify'], { SHOP_RESULTS: url.replace(/0$/u, '1') })).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('the variable CELERY_RESULT_BACKEND is not set'),
  });
});
