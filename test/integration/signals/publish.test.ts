/** The publish signals on a real Redis. Changes that receivers make appear in the queued message. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { signals } from '../../../src/signals/signals.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
let log: string[];

beforeAll(() => {
  const url = server.freshDb();
  redis = testPort(url);
  log = [];
  app = autoClose(new Celeriac('publisher', { brokerUrl: url }));
  app.configure({ logger: keepingLogger(log) });
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  log.length = 0;
});

interface Queued {
  readonly headers: Record<string, unknown>;
  readonly properties: Record<string, unknown>;
  readonly body: unknown;
}

async function only(key: string): Promise<Queued> {
  const raws = (await redis.command('LRANGE', key, 0, -1)) as string[];
  expect(raws).toHaveLength(1);
  const message = JSON.parse(raws[0] as string) as Queued;
  return { ...message, body: JSON.parse(Buffer.from(message.body as string, 'base64').toString()) };
}

test('a beforeTaskPublish receiver can read and change the headers, body, properties and priority', async () => {
  const seen: unknown[] = [];
  onCleanup(
    signals.beforeTaskPublish.connect(async ({ sender, exchange, routingKey, headers, body, properties }) => {
      seen.push([sender, exchange, routingKey, headers['id'], structuredClone(body[0]), properties['priority']]);
      await Promise.resolve();
      headers['trace'] = 'abc';
      (body[1] as Record<string, unknown>)['added'] = true;
      properties['app_id'] = 'shop';
      properties['priority'] = 6;
    }),
  );
  await app.sendTask('tasks.add', { args: [1, 2], taskId: 'id-1', queue: 'q', priority: 3 });
  expect(seen).toEqual([['tasks.add', '', 'q', 'id-1', [1, 2], 3]]);
  expect(await only('q\x06\x166')).toMatchObject({
    headers: { task: 'tasks.add', trace: 'abc' },
    properties: { app_id: 'shop', priority: 6, correlation_id: 'id-1' },
    body: [[1, 2], { added: true }, {}],
  });
});

test('afterTaskPublish is sent when the message is in Redis', async () => {
  const lengths: unknown[] = [];
  onCleanup(
    signals.afterTaskPublish.connect(async ({ sender, routingKey, headers }) => {
      lengths.push([sender, headers['id'], await redis.command('LLEN', routingKey)]);
    }),
  );
  await app.sendTask('tasks.add', { taskId: 'id-1' });
  expect(lengths).toEqual([['tasks.add', 'id-1', 1]]);
});

test('sendTask rejects and sends nothing if a receiver makes the body unserializable', async () => {
  onCleanup(
    signals.beforeTaskPublish.connect(({ body }) => {
      body[0] = [() => undefined];
    }),
  );
  await expect(app.sendTask('tasks.add')).rejects.toMatchObject({ code: 'CELERIAC_ENCODE' });
  expect(await redis.command('EXISTS', 'celery')).toBe(0);
});

test('a receiver that throws is logged, and the message is still sent', async () => {
  onCleanup(
    signals.beforeTaskPublish.connect(function tracer() {
      throw new RangeError('bad');
    }),
  );
  await app.sendTask('tasks.add', { taskId: 'id-1' });
  await only('celery');
  expect(log).toEqual(['ERROR The receiver tracer of the signal beforeTaskPublish failed: RangeError: bad']);
});
