/** A worker takes its first messages while it subscribes to commands, so their events can precede `worker-online`. */
import { expect, jest, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { receivedTasks } from '../../../src/operations/history/received-tasks.ts';
import { Pidbox } from '../../../src/client/control/pidbox.ts';
import { onCleanup } from '../../support/cleanup.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { startJobApi } from '../../support/job-api.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const redis = useRedis();

test('a task that starts before its worker is online belongs to that process', async () => {
  const url = redis.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, workerSendTaskEvents: true }));
  app.configure({ logger: keepingLogger() });
  const gate = Promise.withResolvers<undefined>();
  const render = app.task('render', () => gate.promise);
  await startJobApi(url);
  await untilRecording(app);
  const { id } = await render.applyAsync();

  const subscribe = jest.spyOn(Pidbox.prototype, 'start').mockImplementation(async function (this: Pidbox) {
    subscribe.mockRestore();
    await until('the task to start', async () => (await app.history.past()).task(id)?.state === 'STARTED');
    await this.start();
  });
  await testWorker(app).start();
  onCleanup(() => gate.resolve(undefined));
  await until('a worker event', async () => (await app.history.past()).workers[0]?.heartbeatSeconds === 2);

  const past = await app.history.past();
  expect(past.workers.map((process) => receivedTasks(process, past))).toMatchObject([
    [{ task: { id }, stage: 'running' }],
  ]);
});
