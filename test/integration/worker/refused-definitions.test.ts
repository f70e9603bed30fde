/** A worker refuses to start with a definition that cannot take effect. A process that only sends accepts it. */
import { expect, test } from '@jest/globals';
import { ConfigError, startWorker } from '../../../src/index.ts';
import { useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const JOIN = { unique: { by: 'id', onDuplicate: 'join' } } as const;

test('a name that is used twice is refused at the start, and logs nothing at the definition', async () => {
  const { app, lines } = openShop(server.freshDb());
  app.task('orders.archive', () => 'archived');
  app.task('orders.archive', () => 'deleted');
  expect(lines).toEqual([]);
  await expect(startWorker(app)).rejects.toThrow(
    new ConfigError('task "orders.archive" is defined twice. Rename one of the two, or load its file only once'),
  );
});

test('after a hot reload, the running worker keeps its handler, and the next one has the latest', async () => {
  const { app, lines, start } = openShop(server.freshDb());
  const task = app.task('version', () => 1);
  const worker = testWorker(app);
  await worker.start();
  for (const version of [2, 3]) app.task('version', () => version);
  expect(lines).toContainEqual(expect.stringContaining('WARNING Task "version" is defined again'));
  expect(await resultOf(task.delay())).toBe(1);
  await worker.stop();
  await start();
  expect(await resultOf(task.delay())).toBe(3);
});

test.each([
  [{ resultBackend: 'disabled' }, 'there is no result backend. Set result_backend'],
  [{ taskIgnoreResult: true }, 'task_ignore_result is set. Give the task ignoreResult: false'],
])("onDuplicate: 'join' is refused with %j", async (settings, reason) => {
  const { app } = openShop(server.freshDb(), settings);
  app.task('report', JOIN, (id: number) => id);
  await expect(startWorker(app)).rejects.toThrow(
    `task "report": unique.onDuplicate 'join' needs the other task's result, but ${reason}`,
  );
});

test('a job is refused without a result backend', async () => {
  const { app } = openShop(server.freshDb(), { resultBackend: 'disabled' });
  app.task('import', { job: true }, () => null);
  await expect(startWorker(app)).rejects.toThrow('task "import" is a job, which needs a result backend');
});

test("onDuplicate: 'join' works with task_ignore_result if the task stores its own results", async () => {
  const { app, start } = openShop(server.freshDb(), { taskIgnoreResult: true });
  const task = app.task('report', { ...JOIN, ignoreResult: false }, (id: number, label: string) => `${id} ${label}`);
  const sent = [task.delay(7, 'first'), task.delay(7, 'second')];
  await Promise.all(sent);
  await start();
  expect(await Promise.all(sent.map(resultOf))).toEqual(['7 first', '7 first']);
});
