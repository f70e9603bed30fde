/** An integer that a number cannot hold, such as an id of 64 bits, keeps its digits in commands and in settings. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { runCommand } from './run-command.ts';

const ID = 1234567890123456789n;
const server = useRedis();

test('call, jobs send and result keep a long integer', async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const received: unknown[] = [];
  app.task('close', (account: unknown) => (received.push(account), account));
  const ask = app.task('ask', { bind: true, job: true }, async (task) => received.push(await task.waitFor('account')));
  autoClose(await startTestWorker(app));
  const { stdout: taskId } = await runCommand(url, 'call', 'close', '--args', `[${ID}]`);
  await runCommand(url, 'call', 'close', '--kwargs', `{'account': ${ID}}`);
  await runCommand(url, 'jobs', 'send', await autoClose(new JobManager(app)).createJob(ask), 'account', `${ID}`);
  await until('the three values', () => received.length === 3);
  expect(received).toEqual([ID, ID, ID]);
  expect((await runCommand(url, 'result', taskId.trim())).stdout).toBe(`${ID}\n`);
  expect((await runCommand(url, 'result', taskId.trim(), '--json')).stdout).toContain(`${ID}`);
});

test.each(['json', 'yaml'])('a file with .%s keeps a long id, and may use sys.maxsize for no limit', async (format) => {
  const never = 2n ** 63n - 1n;
  const file = join(tempFolder(), `settings.${format}`);
  writeFileSync(
    file,
    `{"beat_schedule": {"close": {"task": "close", "schedule": 60, "args": [${ID}]}}, "result_expires": ${never},
      "celeriac_python_tasks": {"py.close": {"time_limit": ${never}}},
      "task_annotations": {"close": {"max_retries": ${never}}}}`,
  );
  const app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
  app.configFromObject(file);
  expect(app.config).toMatchObject({ beatSchedule: { close: { args: [ID] } }, resultExpires: Number(never) });
  await expect(app.task('close', (account: number | bigint) => account).delay(ID)).resolves.toHaveProperty('id');
  await expect(app.sendTask('py.close')).resolves.toHaveProperty('id');
});
