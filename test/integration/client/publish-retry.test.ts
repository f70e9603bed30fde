/**
 * While the broker is unreachable, a client retries according to `task_publish_retry` and then throws. The message is
 * not sent later.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import type { Settings } from '../../../src/config/config.ts';
import { BrokerConnectionError } from '../../../src/errors.ts';
import { keepBusy } from '../../support/busy.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { freePort, startServer } from '../../support/redis.ts';

let port: number;
let url: string;

beforeEach(async () => {
  port = await freePort();
  url = `redis://localhost:${port}/0`;
});

function client(settings: Settings): Celeriac {
  const app = autoClose(
    new Celeriac('client', {
      brokerUrl: url,
      resultBackend: 'disabled',
      // A slow server must not count as a failed attempt.
      brokerConnectionTimeout: 60,
      ...settings,
    }),
  );
  return app;
}

test.each<[string, Settings]>([
  [
    'as often as the retry policy allows',
    { taskPublishRetryPolicy: { max_retries: 2, interval_start: 0, interval_step: 0.01 } },
  ],
  ['once, without task_publish_retry', { taskPublishRetry: false }],
  ['briefly, by default', {}],
])('a send to an unreachable broker fails after trying %s, and is not delivered later', async (_how, settings) => {
  const app = client(settings);
  const sent = [app.sendTask('t.lost'), app.sendTask('t.lost')];
  for (const result of sent) await expect(result).rejects.toThrow(BrokerConnectionError);
  await startServer([], { port });
  const { id } = await app.sendTask('t.sent');
  const redis = testPort(url);
  const queued = (await redis.command('LRANGE', 'celery', 0, -1)) as string[];
  expect(queued.map((raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id)).toEqual([id]);
});

test("a worker's app retries a send until the broker is reachable", async () => {
  const app = client({ taskPublishRetry: false });
  app.outlastOutages();
  const sent = app.sendTask('t.patient');
  await startServer([], { port });
  expect((await sent).id).toHaveLength(36);
});

test('a send is retried while Redis is busy with a script, and is queued exactly once', async () => {
  await startServer([], { port });
  const [known, fresh] = [client({}), client({})];
  await known.sendTask('t.before', { queue: 'other' });
  const end = await keepBusy(url);
  const isTold = new Promise<void>((resolve) => known.broker.on('retrying', () => resolve()));
  const sent = Promise.all([known.sendTask('t.known'), fresh.sendTask('t.fresh')]);
  await isTold;
  await end();
  const ids = (await sent).map(({ id }) => id);
  const redis = testPort(url);
  const queued = (await redis.command('LRANGE', 'celery', 0, -1)) as string[];
  expect(queued.map((raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id).sort()).toEqual(ids.sort());
});

test('time limits that are given as strings are compared as numbers', async () => {
  const app = client({ taskPublishRetry: false });
  const send = (timeLimit: string, softTimeLimit: string): Promise<unknown> =>
    app.sendTask('t.limited', { timeLimit, softTimeLimit } as never);
  await expect(send('9', '10')).rejects.toThrow('softTimeLimit (10) must not exceed timeLimit (9)');
  // These limits are valid. The only error is the unreachable broker.
  await expect(send('10', '9')).rejects.toThrow(BrokerConnectionError);
});
