/** The manual's snippets for mixed systems and for servers run as printed. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Celeriac, JobManager, type Job } from '../../../src/index.ts';
import { Project } from '../../support/adopting.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import {
  findPython,
  startPythonWorker,
  startWorker,
  type CeleryVersion,
  type RunningWorker,
} from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let broker: string;
let project: Project;

beforeEach(() => {
  broker = server.freshDb();
  project = new Project();
  project.write('package.json', '{ "type": "module" }');
  project.write(
    'tasks.ts',
    `import { Celeriac } from 'celeriac';
     export const app = new Celeriac('shop', { brokerUrl: '${broker}', resultBackend: '${broker}' });`,
  );
});

/** Returns the code block of a page that contains `part`. */
function block(page: string, part: string): string {
  const markdown = readFileSync(join(import.meta.dirname, '..', '..', '..', 'docs', page), 'utf8');
  const code = [...markdown.matchAll(/^```\w+\n([^]*?)^```/gmu)].find(([, each]) => each?.includes(part))?.[1];
  if (code === undefined) throw new Error(`docs/${page} has no example with ${part}`);
  return code.replaceAll('redis://localhost:6379/0', broker);
}

function startNode(code: string, queue = 'node'): Promise<RunningWorker> {
  project.write('main.ts', `import { app as main } from './tasks.ts';\n${code}\nexport { main as app };`);
  return startWorker({ broker }, { app: project.path('main.ts'), args: ['-Q', queue, '-c', '1'], env: project.env });
}

describe.each<CeleryVersion>(['today', '5.6'])('with Celery %s', (celery) => {
  const writeApp = (code: string): void =>
    project.write(
      'site_app.py',
      `from celery import Celery\napp = Celery('shop', broker='${broker}', backend='${broker}')\n${code}`,
    );
  const startPython = (): Promise<RunningWorker> =>
    startPythonWorker({ broker }, { app: 'site_app', celery, env: project.env });

  async function python(program: string): Promise<unknown> {
    const source = `import json\nfrom site_app import *\n${program}`;
    const { code, stdout, stderr } = await project.run(findPython(celery) as string, ['-c', source]);
    if (code !== 0) throw new Error(stderr);
    return JSON.parse(stdout || 'null');
  }

  test('a split task loads and saves in Python, posts in TypeScript, and gives its caller the result or error', async () => {
    const bodies: string[] = [];
    const receiver = createServer((request, response) => {
      if (request.url === '/broken') request.destroy();
      else void text(request).then((body) => response.writeHead(202).end(String(bodies.push(body))));
    });
    await once(receiver.listen(0, '127.0.0.1'), 'listening');
    onCleanup(() => receiver.close().closeAllConnections());
    const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
    project.write(
      'shop/models.py',
      `from django.db import models
class Webhook(models.Model):
    url, body, status = models.TextField(), models.TextField(), models.IntegerField(null=True)`,
    );
    project.write('webhooks.py', block('write/recipes.md', '# webhooks.py'));
    writeApp(`import django
from django.conf import settings
database = {'ENGINE': 'django.db.backends.sqlite3', 'NAME': '${project.path('db')}'}
settings.configure(INSTALLED_APPS=['shop'], DATABASES={'default': database})
django.setup()
from webhooks import *`);
    await Promise.all([startPython(), startNode(block('write/recipes.md', '// post.ts'))]);

    const outcome = await python(`from django.db import connection
with connection.schema_editor() as editor: editor.create_model(Webhook)
hooks = [Webhook.objects.create(url='${url}' + path, body='paid') for path in ('/', '/broken')]
results = [deliver.delay(hook.pk).get(timeout=60, propagate=False) for hook in hooks]
print(json.dumps([results, [hook.status for hook in Webhook.objects.order_by('pk')]], default=str))`);
    expect(outcome).toEqual([
      [202, expect.stringContaining('fetch failed')],
      [202, null],
    ]);
    expect(bodies).toEqual(['paid']);
  });

  test('the errback with an argument of its own runs after a failure in either language', async () => {
    writeApp(`${block('start/from-python.md', 'def log_error')}
@app.task(name='fail')
def fail(): raise ValueError('in Python')`);
    const [worker] = await Promise.all([
      startPython(),
      startNode("main.task('fail', () => { throw new Error('in Node'); });"),
    ]);
    await python(`for queue in ('celery', 'node'):
    fail.apply_async(queue=queue, link_error=log_error.s(order_id=f'{queue}-keyword'))
    fail.apply_async(queue=queue, link_error=log_error.s(f'{queue}-position'))`);
    const lines = (): string[] => worker.output().match(/order \S+ failed: .*/gu) ?? [];
    await until('all errbacks have run', () => lines().length === 4);
    expect(lines().toSorted()).toEqual([
      "order celery-keyword failed: ValueError('in Python')",
      "order celery-position failed: ValueError('in Python')",
      expect.stringMatching(/^order node-keyword failed: .*in Node/u),
      expect.stringMatching(/^order node-position failed: .*in Node/u),
    ]);
  });

  test('the router sends chunks to the queue of their task, whether a route or the decorator names it', async () => {
    const names = ['shop.tasks.resize', 'decorated', 'stays'];
    writeApp(`${block('start/from-python.md', 'def route_chunks')}
app.conf.task_routes = task_routes
@app.task(name='shop.tasks.resize')
def resize(x): return 'python'
@app.task(name='decorated', queue='node')
def decorated(x): return 'python'
@app.task(name='stays')
def stays(x): return 'python'`);
    await Promise.all([startPython(), startNode(names.map((name) => `main.task('${name}', (x) => 'node');`).join(''))]);
    const ranIn = await python(`
def run(task): return sum(task.chunks([(1,), (2,), (3,)], 2).apply_async().get(timeout=60), [])
routed = [run(task) for task in (resize, decorated, stays)]
app.conf.task_routes = task_routes[1:]
app.amqp.flush_routes()
app.amqp.router = app.amqp.Router()
print(json.dumps([*routed, run(resize)]))`);
    expect(ranIn).toEqual(['node', 'node', 'python', 'python'].map((worker) => [worker, worker, worker]));
  });

  test('with the send time, duplicates that are far apart in a backlog run once, and a later call runs again', async () => {
    writeApp(`${block('write/unique.md', 'def add_send_time')}
def send(name): return app.send_task(name, ['acme'], queue='node')`);
    const ids = await python(`ids = []
for _ in range(5):
    ids.append([send(name).id for name in ('imports.run', 'unstamped')])
    for _ in range(50): send('other')
print(json.dumps(ids))`);
    await startNode(`main.task('other', (shop) => null);
      for (const name of ['imports.run', 'unstamped']) main.task(name, { unique: { by: 'shop' } }, (shop) => shop);`);
    const runs = await python(`
def has_run(result): return result.get(timeout=60, propagate=False) == 'acme'
runs = [sum(has_run(app.AsyncResult(id)) for id in column) for column in zip(*${JSON.stringify(ids)})]
print(json.dumps([*runs, has_run(send('imports.run'))]))`);
    expect(runs).toEqual([1, 5, true]);
  });

  test('a refund loads its order in Python, waits for an approval from Python, and then sleeps', async () => {
    writeApp(`@app.task(name='shop.load_order')\ndef load_order(id): return {'id': id, 'total': '12.50'}`);
    const app = autoClose(new Celeriac('shop', { brokerUrl: broker, resultBackend: broker }));
    const manager = autoClose(new JobManager(app));
    const code = block('write/waits.md', '// refunds.ts');
    const [first] = await Promise.all([startNode(code), startPython()]);
    const id = await manager.createJob('refunds.run', { args: [7], queue: 'node' });
    const waitsIn = (name: string): Promise<void> =>
      until(name, async () => (await manager.getJob(id)).waiting?.steps[0]?.name === name);
    await waitsIn('approval');
    await first.kill();
    await startNode(code);
    const page = readFileSync(join(import.meta.dirname, '../../../docs/write/waits.md'), 'utf8');
    const send = /`(app\.send_task\(.*?)`/u.exec(page)?.[1] as string;
    const answer = await python(`job_id = '${id}'\nprint(json.dumps(${send}.get(timeout=60)))`);
    expect(answer).toEqual({ job_id: id, awaited: true, repeated: false });
    await waitsIn('before the survey');
    const log = (await manager.getJobLogs(id)).map(({ message }) => message).filter((line) => line.includes('12.50'));
    expect(log).toEqual(['asking for approval of 12.50', 'refunding 12.50']);
  });
});

test('a server streams the progress of a job that fans out, and ends the stream with the job', async () => {
  for (const name of ['orders', 'bulk', 'progress'])
    project.write(`${name}.ts`, block('write/jobs.md', `// ${name}.ts`));
  // The worker starts only after the first event and a keep-alive comment, so that the stream sees the job from its
  // start. The process would not exit if the comments' timer outlived the stream.
  project.write(
    'server.ts',
    `import { once } from 'node:events';
     import { createServer } from 'node:http';
     import { startWorker } from 'celeriac';
     import { fulfilAll } from './bulk.ts';
     import { streamProgress } from './progress.ts';
     import { app } from './tasks.ts';
     const { id } = await fulfilAll.delay(Array.from({ length: 60 }, (_, index) => 'A' + index));
     const server = createServer((_request, response) => void streamProgress(id, response));
     await once(server.listen(0, '127.0.0.1'), 'listening');
     const events = await fetch('http://127.0.0.1:' + server.address().port);
     console.log(events.headers.get('x-accel-buffering') + '; ' + events.headers.get('cache-control') + '\\n');
     let worker;
     for await (const text of events.body.pipeThrough(new TextDecoderStream())) {
       process.stdout.write(text);
       if (text.includes(': still here')) worker ??= await startWorker(app, { concurrency: 2 });
     }
     await worker.stop();
     server.close().closeAllConnections();`,
  );
  const { code, stdout, stderr } = await project.run(process.execPath, ['server.ts']);
  expect([code, stderr]).toEqual([0, '']);
  const [headers, ...parts] = stdout.trim().split('\n\n');
  expect(headers).toBe('no; no-cache, no-transform');
  expect(parts).toContain(': still here');
  const events = parts.filter((part) => !part.startsWith(':'));
  expect(events.pop()).toBe('event: end\ndata: null');
  const jobs = events.map((event) => JSON.parse(event.slice('data: '.length)) as Pick<Job, 'status' | 'progress'>);
  expect([jobs[0]?.status, jobs.at(-1)?.status]).toEqual(['pending', 'completed']);
  const shares = jobs.flatMap(({ progress }) => progress?.percentage ?? []);
  expect(shares.some((share) => share > 0 && share < 100)).toBe(true);
  expect(shares).toEqual(shares.toSorted((a, b) => a - b));
}, 120_000);
