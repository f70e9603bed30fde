/** Messages from clients other than Celery still run, even if fields are missing or in other locations. */
import { expect, test } from '@jest/globals';
import { Celeriac, type TaskContext } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const server = useRedis();

test.each<[string, Record<string, unknown>, Record<string, unknown>, unknown]>([
  ['without delivery_info', {}, {}, {}],
  ['with nested headers', { headers: { tenant: 'a' } }, { delivery_info: {} }, { tenant: 'a' }],
  [
    // As Sentry 2.30 and OpenTelemetry write them together.
    'with both top-level and nested headers',
    { tenant: 'a', traceparent: 'new', headers: { 'sentry-trace': 't', traceparent: 'old' } },
    { delivery_info: {} },
    { 'sentry-trace': 't', traceparent: 'new', tenant: 'a' },
  ],
  ['with custom top-level headers', { tenant: 'b' }, { delivery_info: {} }, { tenant: 'b' }],
])('a worker runs a message %s', async (_what, headers, properties, seen) => {
  const url = server.freshDb();
  const redis = testPort(url);
  const app = new Celeriac('foreign', { brokerUrl: url, resultBackend: url });
  app.task('t.headers', { bind: true }, (task: TaskContext) => task.request.headers);
  const body = Buffer.from(JSON.stringify([[], {}, {}])).toString('base64');
  const envelope = {
    body,
    'content-encoding': 'utf-8',
    'content-type': 'application/json',
    headers: { id: 'one', task: 't.headers', ...headers },
    properties: { delivery_tag: 'tag', body_encoding: 'base64', ...properties },
  };
  await redis.command('LPUSH', 'celery', JSON.stringify(envelope));
  autoClose(await startTestWorker(app, { concurrency: 1 }));
  expect(await app.asyncResult('one').get({ timeout: 20 })).toEqual(seen);
  expect(await redis.command('EXISTS', 'unacked', 'celery')).toBe(0);
});
