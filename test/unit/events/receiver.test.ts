import { beforeEach, describe, expect, test } from '@jest/globals';
import { FanoutChannels } from '../../../src/broker/base/fanout.ts';
import { EventReceiver, type ReceivedEvent } from '../../../src/events/receiver.ts';
import type { MessageListener, SubscriberPort } from '../../../src/redis/base/port.ts';
import { compress } from '../../../src/protocol/compression/compression.ts';
import { acceptSet } from '../../../src/protocol/serializers/serializers.ts';
import { LamportClock } from '../../../src/util/values/lamport-clock.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

let log: string[];
let events: ReceivedEvent[];
let patterns: string[];
let publish: (payload: string) => void;
let clock: LamportClock;

beforeEach(async () => {
  log = [];
  events = [];
  patterns = [];
  clock = new LamportClock(5);
  let listener: MessageListener = () => undefined;
  const subscriber: Partial<SubscriberPort> = {
    onMessage: (given) => (listener = given),
    connect: () => Promise.resolve(),
    psubscribe: (...given) => Promise.resolve(void patterns.push(...given)),
    on: () => undefined,
  };
  publish = (payload) => listener('c', Buffer.from(payload), null);
  await new EventReceiver({
    subscriber: subscriber as SubscriberPort,
    channels: new FanoutChannels({ database: 3 }),
    exchange: 'celeryev',
    accept: acceptSet(['json']),
    maxBytes: 10_000,
    logger: keepingLogger(log),
    clock,
    handlers: {
      '*': (event) => events.push(event),
      'task-bad': () => {
        throw new Error('mine');
      },
    },
  }).start();
});

const envelope = (body: unknown, contentType = 'application/json'): string =>
  JSON.stringify({
    body: Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)).toString('base64'),
    'content-type': contentType,
    'content-encoding': 'utf-8',
    headers: { hostname: 'w@h' },
    properties: { body_encoding: 'base64', delivery_tag: 't' },
  });
const event = (fields: Record<string, unknown> = {}): Record<string, unknown> => ({
  type: 'worker-heartbeat',
  hostname: 'w@h',
  timestamp: 1000.5,
  utcoffset: 0,
  clock: 20,
  ...fields,
});

test('the receiver subscribes to all events of the exchange', () => {
  expect(patterns).toEqual(['/3.celeryev/*']);
});

test('the receiver delivers single and batched events in order', () => {
  publish(envelope(event({ n: 1 })));
  publish(envelope([event({ n: 2 }), event({ n: 3 })]));
  expect(events.map(({ n }) => n)).toEqual([1, 2, 3]);
  expect(events[0]).toMatchObject({ clock: 20, local_received: expect.any(Number) });
});

test.each([5, 0, -5.5, -9])(
  'the timestamp of an event from a sender %d hours west of UTC is left unchanged',
  (utcoffset) => {
    publish(envelope(event({ utcoffset })));
    expect(events[0]?.timestamp).toBe(1000.5);
  },
);

describe("the receiver's logical clock", () => {
  test('advances past the clock of a received event', () => {
    publish(envelope(event()));
    expect(clock.value).toBe(21);
  });

  test.each([[null], ['later'], [1e300], [-4], [1.5], [undefined]])('tolerates the invalid clock value %j', (given) => {
    publish(envelope(event({ clock: given })));
    expect(events).toHaveLength(1);
    expect(Number.isFinite(events[0]?.clock)).toBe(true);
    expect(clock.value).toBe(6);
  });

  test("ignores the clock of a client's task-sent event", () => {
    publish(envelope(event({ type: 'task-sent', clock: 1000 })));
    expect([events[0]?.clock, clock.value]).toEqual([4, 6]);
  });
});

test.each([
  ['no JSON', '{'],
  ['no envelope', '"x"'],
  ['a body that is not JSON', envelope('{')],
  ['pickle', envelope('x', 'application/x-python-serialize')],
  ['an event that is a string', envelope('"x"')],
  ['an event without a type', envelope({ hostname: 'w@h' })],
  ['an event without a node name', envelope({ type: 'worker-online' })],
  ['an oversized message', envelope(event({ more: 'x'.repeat(10_000) }))],
])('the receiver drops and logs invalid input: %s', (_what, payload) => {
  publish(payload);
  publish(envelope(event()));
  expect(events).toHaveLength(1);
  expect(log).toEqual([expect.stringMatching(/^WARNING An event can't be read and is dropped \(1 so far\)/)]);
});

test('only one in a thousand invalid events is logged', () => {
  for (let n = 0; n < 2500; n += 1) publish('{');
  expect(log).toHaveLength(3);
});

test('an error in an event handler is logged, and the next event is still delivered', () => {
  publish(envelope([event({ type: 'task-bad' }), event()]));
  expect(log).toEqual(['ERROR A handler of task-bad failed: mine']);
  expect(events).toHaveLength(1);
});

test('the receiver delivers an event that is compressed with zstd, and drops a corrupt one', async () => {
  const { data: body, contentType: compression } = await compress(JSON.stringify(event({ n: 1 })), 'zstd');
  for (const bytes of [Buffer.from('corrupt'), body])
    publish(JSON.stringify({ ...JSON.parse(envelope('')), body: bytes.toString('base64'), headers: { compression } }));
  await until('both are handled', () => events.length + log.length === 2);
  expect(events).toMatchObject([{ type: 'worker-heartbeat', n: 1 }]);
  expect(log).toEqual([expect.stringMatching(/^WARNING An event can't be read .*zstd/)]);
});
