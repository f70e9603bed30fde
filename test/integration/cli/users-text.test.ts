/** Names and log fields stay text in what the commands print. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');
const NAME = 'one\ntwo\x1b[2J';
const ESCAPED = 'one\\x0atwo\\x1b[2J';

const redis = useRedis();
const folder = tempFolder();
let url: string;
let worker: Awaited<ReturnType<typeof launch>>;

const commandLine = (...args: string[]): string[] => [
  join(dist, 'cli', 'main.js'),
  ...['-A', join(folder, 'tasks.mjs'), '-b', url, '--result-backend', url, ...args],
];
const output = (...args: string[]): Promise<string> =>
  new Promise((resolve) => execFile(process.execPath, commandLine(...args), (_error, stdout) => resolve(stdout)));

beforeAll(async () => {
  url = redis.freshDb();
  writeFileSync(
    join(folder, 'tasks.mjs'),
    `import { Celeriac } from ${JSON.stringify(join(dist, 'index.js'))};
    const name = ${JSON.stringify(NAME)};
    export const app = new Celeriac('shop', { task_queues: [{ name: 'celery' }, { name }] });
    app.task(name, () => null);
    app.task('pay', { bind: true, job: true }, async (task) => {
      task.log.warn('the payment failed', { message: 'card declined', level: 'gold', order: name });
      await Promise.reject(new Error('no receipt')).catch(task.log.error);
      await Promise.reject(new Error('no mail')).catch(task.logger.error);
    });`,
  );
  const args = commandLine(...'worker -n one@test -l info -P prefork -c 1 -Q celery --log-format json'.split(' '));
  worker = await launch(process.execPath, args, { PATH: process.env['PATH'] }, /ready\./u);
});

test("a job's log keeps the fields named message and level, and logging works as a callback", async () => {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const id = await autoClose(new JobManager(app)).createJob('pay');
  await app.asyncResult(id).get({ timeout: 60 });
  const [first, second, ...stack] = (await output('jobs', 'logs', id)).split('\n');
  expect(first).toMatch(
    / WARN the payment failed order="one\\ntwo\\u001b\[2J" fields\.level=gold fields\.message="card declined"$/u,
  );
  expect(second).toMatch(/ ERROR Error: no receipt$/u);
  expect(stack.join('\n')).toMatch(/^ {2}Error: no receipt\n {6}at /u);
  await until('the worker has logged', () => worker.output().includes('no mail'));
  const line = worker.output().match(/^.*the payment failed.*$/mu)?.[0];
  expect(JSON.parse(line ?? '')).toMatchObject({ level: 'WARNING', 'fields.message': 'card declined' });
});

test('the banner, inspect, doctor and graph escape control characters in names', async () => {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url }));
  await app.sendTask('pay', { queue: NAME });
  writeFileSync(join(folder, 'canvas.json'), JSON.stringify({ task: NAME, args: [], kwargs: {}, options: {} }));
  const printed = await Promise.all([
    output('inspect', 'registered', '-d', 'one@test', '-t', '60'),
    output('doctor'),
    output('graph', 'canvas', join(folder, 'canvas.json')),
  ]);
  for (const text of [worker.output(), ...printed]) {
    expect(text).toContain(ESCAPED);
    expect(text).not.toMatch(/^\s*two/mu);
  }
});
