/** celeriac tasks share checkpoints with Python job managers, which store them through the result backend's client. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/index.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { python } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

const server = useRedis();

test('a task resumes from a checkpoint saved by Python, and Python reads the checkpoint that the task saves', async () => {
  const url = server.freshDb();
  // The prefix applies only to results. Python's raw Redis client stores checkpoints without it.
  const app = autoClose(
    new Celeriac('checkpoints', {
      brokerUrl: url,
      resultBackend: url,
      resultBackendTransportOptions: { global_keyprefix: 'shop:' },
      celeriacJobPrefix: '',
    }),
  );
  app.configure({ logger: keepingLogger() });
  app.task('tasks.resumable', { bind: true }, async (task) => {
    const saved = await task.checkpoint.load<{ last_index: number }>();
    const start = saved === null ? 0 : saved.last_index + 1;
    await task.checkpoint.save({ last_index: start, processed_ids: ['a', 'b'], total_items: 10 });
    return start;
  });
  autoClose(await startTestWorker(app));
  const program = `
import time
app.conf.result_backend_transport_options = {'global_keyprefix': 'shop:'}
client = app.backend.client
# As BaseTask.save_checkpoint of a Python manager does.
client.setex('checkpoint:job-1', 86400, json.dumps({'task_name': 'tasks.resumable', 'timestamp': time.time(), 'data': {'last_index': 4}}))
start = app.send_task('tasks.resumable', task_id='job-1').get(timeout=60)
saved = json.loads(client.get('checkpoint:job-1'))
print(json.dumps([start, saved['task_name'], abs(saved['timestamp'] - time.time()) < 60, saved['data'], client.ttl('checkpoint:job-1') > 86000]))`;
  expect(await python({ broker: url }, program)).toEqual([
    5,
    'tasks.resumable',
    true,
    { last_index: 5, processed_ids: ['a', 'b'], total_items: 10 },
    true,
  ]);
});
