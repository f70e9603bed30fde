/** A file that a suspended handler has left open, when the garbage collector closes it. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { COMMAND, Project } from '../../support/adopting.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const WARNING = /A file was left open.*task\.resource/gu;

const server = useRedis();
const project = new Project();
project.write(
  'tasks.mjs',
  `import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Celeriac } from 'celeriac';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc');
const files = [];
export const app = new Celeriac('shop', { brokerUrl: process.env.URL, resultBackend: process.env.URL });
app.task('import', { bind: true }, async (task) => {
  const file = await open(import.meta.filename);
  files.push(new WeakRef(file));
  try {
    await task.sleep('pause', 0.5);
  } finally {
    await file.close();
  }
});
app.task('collect', async () => {
  do {
    await sleep(10);
    collect();
    await sleep(10);
  } while (files.some((file) => file.deref() !== undefined));
  return files.length;
});
app.task('crash', () => void setTimeout(() => { throw new Error('another error'); }));`,
);
project.write(
  'server.mjs',
  `import { startWorker } from 'celeriac';
import { app } from './tasks.mjs';
await startWorker(app);
console.log('it is ready.');`,
);

async function start(nodeArgs: readonly string[]) {
  const url = server.freshDb();
  const worker = await launch(process.execPath, nodeArgs, { ...project.env, URL: url }, / ready\./u);
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const call = async (name: string): Promise<unknown> => (await client.sendTask(name)).get({ timeout: 60 });
  // Each job runs twice, and its first run leaves the file open. The count shows that the process is still the same.
  // On a busy machine, the sleep may be over before the job is suspended. It then runs once, and closes its file.
  for (let [opened, suspended] = [0, 0]; suspended < 2;) {
    await call('import');
    const added = Number(await call('collect')) - opened;
    expect([1, 2]).toContain(added);
    [opened, suspended] = [opened + added, suspended + added - 1];
  }
  await until('the warning', () => worker.output().includes('A file was left open'));
  expect(worker.output().match(WARNING)).toHaveLength(1);
  return { worker, client };
}

const workerArgs = (pool: string): string[] => [
  COMMAND,
  '-A',
  project.path('tasks.mjs'),
  'worker',
  '-l',
  'info',
  '-P',
  pool,
  '-c',
  '1',
];

test.each(['async', 'solo', 'threads', 'prefork'])(
  'pool %s survives it, and warns once with the remedy',
  async (pool) => {
    const { worker } = await start(workerArgs(pool));
    expect(worker.output()).not.toContain('Uncaught exception');
    expect(await worker.stop()).toBe(0);
  },
);

test('a program that embeds the worker survives it, but no other uncaught error', async () => {
  const { worker, client } = await start([project.path('server.mjs')]);
  await client.sendTask('crash');
  expect(await worker.ended).toBe(1);
  expect(worker.output()).toContain('another error');
});
