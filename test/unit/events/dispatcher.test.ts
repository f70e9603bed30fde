import { expect, test } from '@jest/globals';
import { EventDispatcher } from '../../../src/events/dispatcher.ts';
import type { Event, JsonEvents } from '../../../src/events/event.ts';
import { dumps } from '../../../src/protocol/serializers/json.ts';
import { LamportClock } from '../../../src/util/values/lamport-clock.ts';
import { until } from '../../support/until.ts';

function dispatcher(options: { groups?: readonly string[] | null; buffered?: readonly string[]; isEnabled?: boolean }) {
  const sent: { routingKey: string; payload: Event | readonly Event[] | JsonEvents }[] = [];
  const clock = new LamportClock();
  const events = new EventDispatcher({
    sink: {
      publish: (payload, routingKey) => void sent.push({ payload, routingKey }),
      idle: () => Promise.resolve(),
    },
    hostname: 'w1@h',
    clock,
    ...options,
  });
  return { events, sent, clock };
}

test("an event has the common fields in Python's order, plus its own fields", () => {
  const { events, sent } = dispatcher({});
  const before = Date.now() / 1000;
  events.send('worker-heartbeat', { freq: 2, active: 1 });
  const [{ payload, routingKey } = { payload: {}, routingKey: '' }] = sent;
  expect(routingKey).toBe('worker.heartbeat');
  const event = payload as Event;
  expect(Object.keys(event)).toEqual(['hostname', 'utcoffset', 'pid', 'clock', 'freq', 'active', 'timestamp', 'type']);
  expect(event).toMatchObject({ hostname: 'w1@h', pid: process.pid, clock: 1, freq: 2, type: 'worker-heartbeat' });
  expect(event.utcoffset).toBe(new Date().getTimezoneOffset() / 60 + 0);
  expect(event.timestamp).toBeGreaterThanOrEqual(before);
});

test('task events are batched briefly, and each has its own clock value', async () => {
  const { events, sent } = dispatcher({ buffered: ['task'] });
  events.send('task-received', { uuid: 'a' });
  events.send('worker-heartbeat');
  events.send('task-started', { uuid: 'a' });
  expect(sent.map(({ routingKey }) => routingKey)).toEqual(['worker.heartbeat']);
  await until('the batch', () => sent.length === 2);
  expect(sent[1]?.routingKey).toBe('task.multi');
  expect((sent[1]?.payload as Event[] | undefined)?.map(({ type, clock }) => [type, clock])).toEqual([
    ['task-received', 1],
    ['task-started', 3],
  ]);
  events.send('task-succeeded', { uuid: 'a' });
  await until('the next batch', () => sent.length > 2);
  expect(sent.slice(2).flatMap(({ payload }) => payload as Event[])).toMatchObject([{ type: 'task-succeeded' }]);
});

test('a batch has at most 200 events', async () => {
  const { events, sent } = dispatcher({ buffered: ['task'] });
  for (let i = 0; i < 250; i += 1) events.send('task-started', { uuid: String(i) });
  await until('both batches', () => sent.length === 2);
  expect(sent.map(({ payload }) => (payload as Event[]).length)).toEqual([200, 50]);
});

test('a disabled event group does not advance the clock, and can be toggled', () => {
  const { events, sent, clock } = dispatcher({ groups: ['worker'] });
  expect(events.sendsTasks).toBe(false);
  events.send('task-started', { uuid: 'a' });
  expect([sent.length, clock.value]).toEqual([0, 0]);
  expect([events.enable('task'), events.enable('task'), events.sendsTasks]).toEqual([true, false, true]);
  events.send('task-started', { uuid: 'a' });
  expect([events.disable('task'), events.disable('task'), events.sendsTasks]).toEqual([true, false, false]);
  expect(sent).toHaveLength(1);
});

test('event groups cannot be toggled if all groups are enabled, as in Celery', () => {
  const { events } = dispatcher({ groups: null });
  expect([events.enable('task'), events.disable('task'), events.sendsTasks]).toEqual([false, false, true]);
});

test('a disabled dispatcher sends only custom events from task code', () => {
  const { events, sent } = dispatcher({ isEnabled: false });
  events.send('worker-online');
  events.sendCustom('task-imported', { uuid: 'a', rows: 3 });
  expect(sent).toHaveLength(1);
  expect(sent[0]).toMatchObject({ routingKey: 'task.imported', payload: { uuid: 'a', rows: 3 } });
});

test('pre-serialized JSON event batches match normally encoded batches byte for byte', async () => {
  const sent: (Event | readonly Event[] | JsonEvents)[] = [];
  const options = { hostname: 'wörker@h', buffered: ['task'] };
  const publish = (payload: Event | readonly Event[] | JsonEvents): void => void sent.push(payload);
  const sink = { publish, idle: () => Promise.resolve() };
  const plain = new EventDispatcher({ ...options, sink, clock: new LamportClock() });
  const json = new EventDispatcher({ ...options, sink: { ...sink, acceptsJson: true }, clock: new LamportClock() });
  const fields = { uuid: 'a', args: '(\'\u2603 "x"\n\',)', eta: null, retries: 0, runtime: 1e-7, requeue: false };
  for (const events of [plain, json]) {
    events.send('task-received', fields);
    events.send('task-started', { uuid: 'a' });
    events.flush();
  }
  const [objects, written] = sent as [Event[], JsonEvents];
  const timeless = (text: string): string => text.replaceAll(/"timestamp": [\d.]+/gu, '');
  expect(timeless(written.json)).toBe(timeless(dumps(objects)));
  expect(written.count).toBe(2);
});
