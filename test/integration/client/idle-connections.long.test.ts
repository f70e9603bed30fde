/**
 * A script that never calls `app.close()` exits when its work is done, and no sooner. Idle connections do not keep it
 * alive.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { startServer } from '../../support/redis.ts';
import { testPort } from '../../support/channel.ts';
import { until } from '../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist', 'index.js');
const server = useRedis();
let url: string;
let openGate: () => void;

beforeAll(async () => {
  url = server.freshDb();
  const app = new Celeriac('shop', { brokerUrl: url, resultBackend: url });
  app.task('add', (x: number, y: number) => x + y);
  const gate = new Promise<void>((resolve) => (openGate = resolve));
  app.task('gated', () => gate);
  autoClose(await startTestWorker(app));
});

/** Runs the code as a separate program, in which `app` is defined. */
function script(code: string, redis = url, flags: string[] = []) {
  const source = `
    import { Celeriac, chain, group, JobManager } from ${JSON.stringify(dist)};
    const app = new Celeriac('script', { brokerUrl: ${JSON.stringify(redis)}, resultBackend: ${JSON.stringify(redis)} });
    ${code}`;
  const child = spawn(process.execPath, [...flags, '--input-type=module', '-e', source], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  onCleanup(() => child.kill('SIGKILL'));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += data.toString()));
  const ended = once(child, 'close').then(([code]) => ({ code: code as number, output: output.trim() }));
  return { output: () => output, ended };
}

test.each([
  ['sends a task', `await app.sendTask('add', { args: [1, 2] }); console.log('sent');`, 'sent'],
  [
    'sends without waiting for Redis',
    `void app.sendTask('add', { args: [1, 2] }).then(() => console.log('sent'));`,
    'sent',
  ],
  ['reads a result', `console.log(await (await app.sendTask('add', { args: [1, 2] })).get({ timeout: 60 }));`, '3'],
  [
    'reads the results of a large group',
    `const result = await group(Array.from({ length: 50 }, () => app.signature('add', { args: [1, 2] }))).applyAsync();
     console.log((await result.get({ timeout: 60 })).length);
     for await (const [, value] of result.iterate()) if (value !== 3) console.log(value);`,
    '50',
  ],
  ['pings the workers', `console.log((await app.control.ping()).length);`, '1'],
  ['reads a job', `console.log((await new JobManager(app).listJobs()).jobs.length);`, /^\d+$/],
])('a script that %s exits without calling app.close()', async (_name, code, expected) => {
  const { code: exitCode, output } = await script(code).ended;
  expect(output).toEqual(typeof expected === 'string' ? expected : expect.stringMatching(expected));
  expect(exitCode).toBe(0);
});

test('a script stays alive while it waits for a result', async () => {
  onCleanup(openGate);
  const redis = testPort(url);
  const running = script(
    `const sent = [await app.sendTask('add', { args: [1, 2] }), await app.sendTask('gated', { taskId: 'gated' })];
     for (const result of sent) console.log(await result.get());`,
  );
  let isOver = false;
  void running.ended.then(() => (isOver = true));
  await until('the script waits for the second one', async () => {
    const [, listeners] = (await redis.command('PUBSUB', 'NUMSUB', 'celery-task-meta-gated')) as [string, number];
    return isOver || (running.output().includes('3') && listeners > 0);
  });
  openGate();
  expect(await running.ended).toEqual({ code: 0, output: '3\nnull' });
});

test('a script that has lost Redis gets a connection error from its next send, and exits', async () => {
  const own = await startServer();
  const running = script(
    `await app.sendTask('add', { args: [1, 2] });
     console.log('sent');
     let isLost = false;
     app.broker.on('lost', () => (isLost = true));
     while (!isLost) await new Promise((resolve) => setTimeout(resolve, 10));
     await app.sendTask('add').catch((error) => console.log(error.name));`,
    `${own.url}/0`,
  );
  await until('the script has sent', () => running.output().includes('sent'));
  await own.kill();
  expect(await running.ended).toEqual({ code: 0, output: 'sent\nBrokerConnectionError' });
});

test('a script stays alive while a full Redis refuses to end the chain that it has purged', async () => {
  const own = `${(await startServer()).url}/0`;
  const running = script(
    `await chain(app.signature('first'), app.signature('next', { taskId: 'rest' })).applyAsync();
     await app.broker.command('CONFIG', 'SET', 'maxmemory', '1');
     console.log('purged', await app.control.purge(), await app.asyncResult('rest').state());`,
    own,
  );
  await until('the refusal', () => running.output().includes('cannot write results'));
  await testPort(own).command('CONFIG', 'SET', 'maxmemory', '0');
  expect(await running.ended).toEqual({ code: 0, output: expect.stringMatching(/purged 1 FAILURE$/u) });
});

test('close() ends after a send that fake timers stall, even if they were installed before the import', async () => {
  const fake = 'data:text/javascript,import { mock } from "node:test"; mock.timers.enable();';
  const code = `void app.sendTask('add', { args: [1, 2] }).catch(() => {});
    for (let i = 0; i < 10; i += 1) await app.broker.command('PING');
    await app.close();
    console.log('closed');`;
  const { ended } = script(code, url, ['--import', fake]);
  expect(await ended).toEqual({ code: 0, output: expect.stringMatching(/still sending.*closed/su) });
});
