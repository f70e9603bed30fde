/** Objects that become `{}` are refused as arguments, and cause a warning in results. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const redis = useRedis();
const module = join(import.meta.dirname, '../../fixtures/apps/emptied.mjs');
const warningsIn = (log: string): string[] =>
  Array.from(log.matchAll(/WARNING.*Task (\S+: an object of type .*) is serialized as \{\}/gu), ([, text]) =>
    String(text),
  );

test.each(['async', 'threads', 'prefork'])(
  'pool %s warns once about each result that it uses, and fails a retry',
  async (pool) => {
    const url = redis.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const args = ['-P', pool, '-c', '1', '--without-mingle'];
    const worker = await startWorker({ broker: url, backend: url }, { app: module, args });
    await app.sendTask('ignored');
    for (const name of ['returns', 'returns', 'job'])
      expect(await (await app.sendTask(name)).get()).toEqual({ replies: [{}] });
    await (await chord([app.signature('part')], app.signature('echo')).applyAsync()).get();
    const passed = await chain(app.signature('ignored'), app.signature('echo')).applyAsync();
    expect(await passed.get()).toEqual({ replies: [{}] });
    await expect((await app.sendTask('retries', { args: [null] })).get()).rejects.toThrow(
      'args[0]: an object of type Blob would arrive as {}',
    );
    await worker.stop();
    expect(warningsIn(worker.output())).toEqual([
      'returns: an object of type Blob in its result',
      'job: an object of type Blob in its result',
      'part: an object of type Blob in its result',
      'ignored: an object of type Blob in its result',
    ]);
  },
);

test.each([false, true])('a call with such an argument is refused (eager: %s)', async (taskAlwaysEager) => {
  const app = autoClose(new Celeriac('client', { brokerUrl: redis.freshDb(), taskAlwaysEager }));
  const task = app.task('upload', (_: unknown) => null);
  await expect(task.delay({ form: new FormData() })).rejects.toThrow('.form: an object of type FormData would arrive');
  expect(() => JSON.stringify(task.s(new FormData()))).toThrow('FormData would arrive as {}');
  expect(await app.broker.command('DBSIZE')).toBe(0);
});

test('runTask has the warning about a result in its logs', async () => {
  const task = new Celeriac('shop').task('tested', () => new Blob(['paid']));
  expect(JSON.stringify((await runTask(task)).logs)).toContain('Task tested: an object of type Blob in its result');
});
