/**
 * Replays the recorded task messages to one celeriac worker. Its events must match the Python worker's, field by field.
 */
import { expect, test } from '@jest/globals';
import { Celeriac, type TaskContext } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { readRecording, type Recorded, type Scenario, type Step } from '../../golden/recordings.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { defineRecordedTasks } from '../canvas/recorded-app.ts';

/**
 * Scenarios with a single task. canvas/recordings.long.test.ts covers those with follow-up tasks. Celery 5.7 reports
 * more about a rejected task: see test/unit/worker/settling/settle.test.ts.
 */
const SCENARIOS = [
  'success',
  'success_none',
  'fail_value',
  'bad_arity',
  'ignore',
  'retry_then_success',
  'retry_max_exceeded_with_exc',
  'ignore_result_task',
  'ignore_result_per_call',
  'eta_past',
  'eta_offset',
  'expired_on_receipt',
  'unknown_task',
  'minimal_headers',
  'embed_null',
  'lang_js_message',
  'proto1_message',
  'custom_event',
];

type Told = Step & { readonly by: string };
const scenarios = readRecording<Scenario>('scenarios').filter(({ scenario }) => SCENARIOS.includes(scenario));
const steps = scenarios.flatMap((scenario) => scenario.steps as Told[]);

const server = useRedis();
let redis: RedisPort;

const eventsOf = (body: unknown): Recorded[] => [body as Recorded].flat();

/** Fields that depend on the run. Only their types are compared. */
const OF_ONE_RUN = new Set(['hostname', 'pid', 'clock', 'timestamp', 'utcoffset', 'runtime', 'traceback']);
const comparable = (event: Recorded): Recorded =>
  Object.fromEntries(
    Object.entries(event).map(([key, value]) => {
      // The ETA of a retry depends on the worker's clock.
      const isOwn = OF_ONE_RUN.has(key) || (key === 'eta' && event['retries'] !== 0 && value !== null);
      return [key, isOwn ? typeof value : value];
    }),
  );

/** Groups events by task and sorts them, because the events of a run and of its retry can arrive in any order. */
function byTask(events: readonly Recorded[]): Record<string, string[]> {
  const tasks: Record<string, string[]> = {};
  for (const event of events) (tasks[String(event['uuid'])] ??= []).push(JSON.stringify(comparable(event)));
  for (const each of Object.values(tasks)) each.sort();
  return tasks;
}

/** Creates an empty database, and collects all events that are published for it. */
async function listen(): Promise<[url: string, events: Recorded[]]> {
  const url = server.freshDb();
  redis = testPort(url);
  const listener = autoClose(openSubscriber(parseRedisTarget(url)));
  const events: Recorded[] = [];
  listener.onMessage((_channel, payload) => {
    const { body } = JSON.parse(payload.toString()) as { readonly body: string };
    events.push(...eventsOf(JSON.parse(Buffer.from(body, 'base64').toString())));
  });
  await listener.psubscribe(`/${new URL(url).pathname.slice(1)}.celeryev/*`);
  return [url, events];
}

test('a worker sends the same events, with the same fields, as the recorded Python worker', async () => {
  const [url, events] = await listen();
  const app = new Celeriac('recorded', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true });
  app.configure({ logger: keepingLogger([]) });
  defineRecordedTasks(app);
  app.task('t.custom_event', { bind: true }, async (task: TaskContext) => {
    await task.sendEvent('task-custom-thing', { foo: 1, bar: 'b' });
    return 'sent';
  });
  autoClose(await startTestWorker(app));

  for (const { by, cmd, key, envelope_without_body: envelope, body_decoded: body } of steps) {
    if (by !== 'client' || cmd !== 'LPUSH' || envelope === undefined) continue;
    const data = Buffer.from(JSON.stringify(body)).toString('base64');
    await redis.command('LPUSH', String(key), JSON.stringify({ ...envelope, body: data }));
  }
  const expected = steps
    .filter(({ by, channel }) => by !== 'client' && channel?.startsWith('/0.celeryev/task') === true)
    .flatMap(({ body_decoded: body }) => eventsOf(body));
  await until('as many events as were recorded', () => events.length >= expected.length);
  // Beyond Celery's fields, `task-received` has the queue, and the time at which a celeriac worker sent a retry.
  const received = events.filter(({ type, eta }) => type === 'task-received' && eta === null);
  expect(new Set(received.map(({ queue }) => queue))).toEqual(new Set(['celery']));
  const shared = events.map(
    ({ queue: _queue, celeriac_sent_at: _sentAt, celeriac_eta: _eta, celeriac_name: _name, ...event }) => event,
  );
  expect(byTask(shared)).toEqual(byTask(expected));
  // Monitors show the last event, so a task that waits for its next attempt must end up in state RETRY.
  const retried = events.filter(({ type }) => type === 'task-retried');
  expect(retried.length).toBeGreaterThan(0);
  for (const { uuid } of retried) {
    const types = events
      .filter((event) => event['uuid'] === uuid)
      .map(({ type, retries }) => [type, retries].join(' '));
    expect(types.indexOf('task-received 1')).toBeLessThan(types.indexOf('task-retried '));
  }
});

test('with task_send_sent_event, a client sends the same task-sent event as Celery', async () => {
  const [recorded] = steps
    .filter(({ by, channel }) => by === 'client' && channel === '/0.celeryev/task.sent')
    .map(({ body_decoded: body }) => body as Recorded);
  const [url, events] = await listen();
  const app = autoClose(new Celeriac('sending', { brokerUrl: url, taskSendSentEvent: true }));
  const args = JSON.parse(String(recorded?.['args']).replace('(', '[').replace(')', ']')) as unknown[];
  await app.sendTask(String(recorded?.['name']), { args, taskId: String(recorded?.['uuid']) });
  await until('the event arrives', () => events.length > 0);
  await app.close();
  expect(events.map((event) => JSON.stringify(comparable(event)))).toEqual([
    JSON.stringify(comparable(recorded ?? {})),
  ]);
  expect(events[0]?.['hostname']).toMatch(/^gen\d+@/u);
});
