/** The warning about objects that become `{}`, wherever a task's value is serialized. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, chord } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const redis = useRedis();
const module = join(import.meta.dirname, '../../fixtures/apps/emptied.mjs');
const warningsIn = (log: string): string[] =>
  Array.from(log.matchAll(/WARNING.*Task (\S+: an object of type .*) is serialized as \{\}/gu), ([, text]) =>
    String(text),
  );

test.each(['async', 'threads', 'prefork'])(
  'pool %s warns once about each result that it uses, and about a retry',
  async (pool) => {
    const url = redis.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const args = ['-P', pool, '-c', '1', '--without-mingle'];
    const worker = await startWorker({ broker: url, backend: url }, { app: module, args });
    await app.sendTask('ignored');
    for (const name of ['returns', 'returns', 'job'])
      expect(await (await app.sendTask(name)).get()).toEqual({ replies: [{}] });
    await (await chord([app.signature('part')], app.signature('echo')).applyAsync()).get();
    expect(await (await app.sendTask('retries', { args: [null] })).get()).toEqual({});
    await worker.stop();
    expect(warningsIn(worker.output())).toEqual([
      'returns: an object of type Response in its result',
      'job: an object of type Response in its result',
      'part: an object of type Response in its result',
      'retries: an object of type Blob in the arguments of a call',
    ]);
  },
);

test.each([false, true])('a sender warns once about an argument, and sends it (eager: %s)', async (taskAlwaysEager) => {
  const lines: string[] = [];
  const app = autoClose(new Celeriac('client', { brokerUrl: redis.freshDb(), taskAlwaysEager }));
  app.configure({ logger: keepingLogger(lines) });
  const task = app.task(`upload.${taskAlwaysEager}`, (_: unknown) => null);
  for (const value of [{}, { file: new Blob(['a']) }, new Blob(['b'])]) await task.delay(value);
  expect(warningsIn(lines.join('\n'))).toEqual([`${task.name}: an object of type Blob in the arguments of a call`]);
});

test('runTask has the warning about a result in its logs', async () => {
  const task = new Celeriac('shop').task('tested', () => new Response('paid'));
  expect(JSON.stringify((await runTask(task)).logs)).toContain('Task tested: an object of type Response in its result');
});
