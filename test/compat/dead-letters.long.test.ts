/** The CLI of 2.0.0 can list and requeue the dead letters that current workers store for failed tasks. */
import { beforeAll, expect } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac } from '../../src/index.ts';
import { startTestWorker } from '../../src/testing/index.ts';
import { autoClose, useRedis } from '../support/fixture.ts';
import { releasedCheckout, testWithRelease } from '../support/released.ts';
import { until } from '../support/until.ts';

const server = useRedis();
let url: string;
let app: Celeriac;
let isFixed = false;

beforeAll(async () => {
  url = server.freshDb();
  app = autoClose(new Celeriac('failed', { brokerUrl: url, resultBackend: url, taskDeadLetterQueue: 'failed_tasks' }));
  app.task('letters.greet', { bind: true, maxRetries: 1, defaultRetryDelay: 0 }, (task, name: string) => {
    if (isFixed) return `hello ${name}, ${String(task.request.retries)} retries`;
    throw task.retry({ exc: new Error(`no ${name}`) });
  });
  autoClose(await startTestWorker(app));
});

testWithRelease('the CLI of 2.0.0 lists and requeues the dead letter of a permanently failed task', async () => {
  const main = join(await releasedCheckout(), 'dist', 'cli', 'main.js');
  const letters = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [main, '-b', url, 'dead-letter', ...args])).stdout;

  const sent = await app.sendTask('letters.greet', { args: ['ann'] });
  await expect(sent.get({ timeout: 60 })).rejects.toThrow('no ann');
  await until('the dead letter', async () => (await app.deadLetters.list()).length === 1);

  const listed = await letters('list');
  expect(listed).toContain('letters.greet');
  expect(listed).toContain('no ann');
  isFixed = true;
  await letters('requeue', '--all');
  await until('its success', async () => (await app.asyncResult(sent.id).state()) === 'SUCCESS');
  expect(await app.asyncResult(sent.id).get()).toBe('hello ann, 0 retries');
  expect(await app.deadLetters.list()).toEqual([]);
});
