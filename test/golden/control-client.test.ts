/** celeriac's control client broadcasts the same message as Celery's for each recorded command. */
import { describe, expect, test } from '@jest/globals';
import { Celeriac } from '../../src/app/app.ts';
import { CoreControl } from '../../src/client/control/control.ts';
import { Revoked } from '../../src/client/control/revoked.ts';
import { brokerSettings } from '../../src/broker/base/settings.ts';
import type { Envelope } from '../../src/protocol/envelope.ts';
import { loads } from '../../src/protocol/serializers/json.ts';
import { keepingLogger } from '../support/quiet-logger.ts';
import { readRecording } from './recordings.ts';

interface Recorded {
  readonly command: string;
  readonly traffic?: readonly { readonly dir: string; readonly raw: string; readonly body_decoded: Body }[];
}
type Body = Readonly<Record<string, unknown>>;

const records = readRecording<Recorded>('control', loads);

function recorded(command: string): { body: Body; envelope: Record<string, unknown> } {
  const request = records
    .find((record) => record.command === command)
    ?.traffic?.find(({ dir, raw }) => dir === 'request' && raw.length > 0);
  if (request === undefined) throw new Error(`no recording of ${command}`);
  return { body: request.body_decoded, envelope: JSON.parse(request.raw) as Record<string, unknown> };
}

/** Captures the message that `use` publishes, without a broker. */
function sentBy(use: (control: CoreControl) => Promise<unknown>): Promise<Envelope> {
  const app = new Celeriac('golden', { brokerUrl: 'redis://localhost:6379/0' });
  return new Promise((resolve, reject) => {
    const control = new CoreControl({
      config: () => app.config,
      logger: () => keepingLogger(),
      revoked: new Revoked({ store: () => undefined, maxSize: () => 50_000, logger: () => keepingLogger() }),
      broker: () => ({
        settings: brokerSettings(app.config, 'write'),
        redis: undefined as never,
        producer: {
          publishFanout: (envelope: Envelope, channel: string) => {
            expect(channel).toBe('/0.celery.pidbox');
            resolve(envelope);
            return Promise.resolve();
          },
        } as never,
      }),
    });
    use(control).catch(reject);
  });
}

/** Inspect always asks for replies, which needs a queue; its commands are sent as casts here. */
const asked =
  (ask: (inspect: ReturnType<CoreControl['inspect']>) => Promise<unknown>, options = {}) =>
  (control: CoreControl) => {
    const broadcast = control.broadcast.bind(control);
    control.broadcast = (method, args, how) => broadcast(method, args, { ...how, reply: false });
    return ask(control.inspect(options));
  };

const task = 't.add';
const commands: readonly (readonly [string, (control: CoreControl) => Promise<unknown>])[] = [
  ['ping', asked((inspect) => inspect.ping())],
  ['ping destination', asked((inspect) => inspect.ping(), { destination: ['w1@w1-host'] })],
  ['ping pattern glob', asked((inspect) => inspect.ping(), { pattern: 'w*', matcher: 'glob' })],
  ['ping pattern pcre', asked((inspect) => inspect.ping(), { pattern: 'w\\d@.*', matcher: 'pcre' })],
  ['active', asked((inspect) => inspect.active())],
  ['active safe=True', asked((inspect) => inspect.active(true))],
  ['reserved', asked((inspect) => inspect.reserved())],
  ['scheduled', asked((inspect) => inspect.scheduled())],
  ['revoked', asked((inspect) => inspect.revoked())],
  ['registered', asked((inspect) => inspect.registered())],
  [
    'registered with items',
    asked((inspect) => inspect.registered('max_retries', 'serializer', 'rate_limit', 'nosuch')),
  ],
  ['stats', asked((inspect) => inspect.stats())],
  ['conf', asked((inspect) => inspect.conf())],
  ['conf with_defaults', asked((inspect) => inspect.conf(true))],
  ['active_queues', asked((inspect) => inspect.activeQueues())],
  ['report', asked((inspect) => inspect.report())],
  ['clock', asked((inspect) => inspect.clock())],
  ['hello from self (null reply)', asked((inspect) => inspect.hello('w1@w1-host'))],
  ['objgraph (library missing)', asked((inspect) => inspect.objgraph())],
  ['memsample', asked((inspect) => inspect.memsample())],
  ['memdump', asked((inspect) => inspect.memdump())],
  ['revoke (cast, no reply)', (control) => control.revoke('771694ec-0394-488f-bc42-8363466cedc2')],
  ['revoke terminate unknown', (control) => control.terminate('unknown-id')],
  ['revoke_by_stamped_headers', (control) => control.revokeByStampedHeaders({ cust: ['a', 'b'] })],
  [
    'revoke_by_stamped_headers terminate none',
    (control) => control.revokeByStampedHeaders({ zz: 'a' }, { terminate: true }),
  ],
  ['rate_limit', (control) => control.rateLimit(task, '10/m')],
  ['rate_limit 0', (control) => control.rateLimit(task, 0)],
  ['time_limit', (control) => control.timeLimit(task, { soft: 10, hard: 20 })],
  ['time_limit unknown task', (control) => control.timeLimit('no.such', { soft: 1 })],
  ['heartbeat', (control) => control.heartbeat()],
  ['enable_events', (control) => control.enableEvents()],
  ['disable_events', (control) => control.disableEvents()],
  ['pool_grow', (control) => control.poolGrow()],
  ['pool_shrink', (control) => control.poolShrink()],
  ['pool_restart', (control) => control.poolRestart()],
  ['autoscale not enabled', (control) => control.autoscale(5, 1)],
  ['add_consumer', (control) => control.addConsumer('qx')],
  [
    'add_consumer with exchange',
    (control) => control.addConsumer('qy', { exchange: 'ey', exchangeType: 'topic', routingKey: 'a.#' }),
  ],
  ['cancel_consumer', (control) => control.cancelConsumer('qx')],
  ['shutdown to destination', (control) => control.shutdown({ destination: ['w1@w1-host'] })],
  [
    'election with a single worker (5.6.3: the worker crashes with IndexError)',
    (control) =>
      control.election('el-1', 'task', {
        task,
        args: [1, 1],
        kwargs: {},
        options: {},
        subtask_type: null,
        immutable: false,
      }),
  ],
];

describe('celeriac broadcasts the same message as Celery for the remote control command', () => {
  test.each(commands)('%s', async (name, use) => {
    const { body, envelope } = recorded(name);
    const { ticket: _ticket, reply_to: _replyTo, ...plain } = body;
    const before = Date.now() / 1000;
    const sent = await sentBy(use);
    const written = JSON.parse(Buffer.from(sent.body, 'base64').toString()) as unknown;
    // Compare as text, because the order of keys matters.
    expect(JSON.stringify(written)).toBe(JSON.stringify(plain));
    expect(Object.keys(sent.headers)).toEqual(Object.keys(envelope['headers'] as object));
    const { delivery_tag: _tag, ...properties } = sent.properties;
    expect(properties).toEqual({
      delivery_mode: 2,
      delivery_info: { exchange: 'celery.pidbox', routing_key: '' },
      priority: 0,
      body_encoding: 'base64',
    });
    expect(Object.keys(sent.properties)).toEqual(Object.keys(envelope['properties'] as object));
    expect(sent.headers['expires']).toBeGreaterThan(before);
  });
});
