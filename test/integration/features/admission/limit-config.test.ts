/** The limit configuration that workers write to Redis at startup. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../../src/app/app.ts';
import { inspectLimits } from '../../../../src/features/admission/limits/inspect-limits.ts';
import {
  declareLimits,
  readLimitConfig,
  restoreLimits,
} from '../../../../src/features/admission/limits/limit-config.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { openLines, stand } from '../../../support/lines.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const keys = new BrokerKeys();
const server = useRedis();

const allowance = { concurrency: 5 };
const given = JSON.stringify(allowance);
test.each([
  ['nothing', undefined, 5],
  ['damaged JSON', '{"concurrency":', 5],
  ['a number', '7', 5],
  ['the limit of older code', '{"concurrency":2,"given":"{}"}', 5],
  ['a runtime change', JSON.stringify({ concurrency: 9, given }), 9],
])(
  'a limit declared in code overwrites the stored one, unless that was changed at runtime: Redis has %s',
  async (_what, before, concurrency) => {
    const redis = testPort(server.freshDb());
    if (before !== undefined) await redis.command('HSET', admissionKeys.limits(keys), 'api', before);
    await declareLimits(redis, keys, new Map([['api', allowance]]));
    expect(await readLimitConfig(redis, keys, 'api')).toEqual({ concurrency, given });
  },
);

test.each<[string, readonly [string, ...string[]], number]>([
  ['a concurrency stored as a string', ['HSET', admissionKeys.limits(keys), 'api', '{"concurrency":"1"}'], 1],
  ['a non-numeric limit', ['HSET', admissionKeys.limits(keys), 'api', '{"concurrency":"many","interval":"?"}'], 3],
  ['invalid JSON', ['HSET', admissionKeys.limits(keys), 'api', '{'], 3],
  ['a non-numeric running count', ['SET', admissionKeys.running(keys, 'api'), 'many'], 3],
  ['a non-numeric rate timestamp', ['SET', admissionKeys.rate(keys, 'api'), 'soon later'], 3],
])('corrupt limit data does not block tasks: %s', async (_what, damage, expected) => {
  const url = server.freshDb();
  const redis = testPort(url);
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  await declareLimits(redis, keys, new Map([['api', { concurrency: 3, interval: 0.0001, tolerance: 1 }]]));
  await redis.command(...damage);
  const lines = autoClose(openLines(url, redis));
  let started = 0;
  const answer = (starts: boolean): number => (started += Number(starts));
  for (const field of ['first', 'second', 'third']) await stand(lines, redis, field, 'api', false, '{}', answer);
  await lines.idle();
  expect(started).toBe(expected);
  expect(await redis.command('ZCARD', keys.waiting('celery'))).toBe(3 - expected);
  expect(Object.keys(await inspectLimits(redis, keys, ['celery'], () => false))).toEqual(['api']);
});

test('restoreLimits rewrites missing limits, and keeps runtime changes', async () => {
  const redis = testPort(server.freshDb());
  const changed = JSON.stringify({ concurrency: 9, given });
  await redis.command('HSET', admissionKeys.limits(keys), 'changed', changed);
  await restoreLimits(
    redis,
    keys,
    new Map([
      ['lost', allowance],
      ['changed', allowance],
    ]),
  );
  expect(await readLimitConfig(redis, keys, 'lost')).toEqual({ concurrency: 5, given });
  expect(await readLimitConfig(redis, keys, 'changed')).toEqual({ concurrency: 9, given });
});

test('a worker declares strictRate for its tasks and its queues', async () => {
  const url = server.freshDb();
  const limits = { rate: '5/s', strictRate: true };
  const app = autoClose(new Celeriac('limited', { brokerUrl: url, celeriacQueueLimits: { celery: limits } }));
  app.configure({ logger: keepingLogger() });
  app.task('api', { limits }, () => undefined);
  autoClose(await startTestWorker(app));
  for (const name of ['api', 'queue/celery'])
    expect(await readLimitConfig(testPort(url), keys, name)).toMatchObject(limits);
});

test("a worker sorts the tasks that wait for a limit by their messages' priorities", async () => {
  const app = autoClose(new Celeriac('limited', { brokerUrl: server.freshDb() }));
  app.configure({ logger: keepingLogger() });
  const [ran, release] = [[] as number[], Promise.withResolvers<undefined>()];
  const note = app.task('note', { limits: { concurrency: 1 } }, (n: number) => (ran.push(n), release.promise));
  autoClose(await startTestWorker(app, { concurrency: 2 }));
  for (const [i, priority] of [9, 9, 3, 0].entries()) {
    await note.applyAsync({ args: [priority], priority });
    await until(
      'it to arrive',
      async () => ran.length + Number(await app.broker.command('ZCARD', keys.waiting('celery'))) > i,
    );
  }
  release.resolve(undefined);
  await until('all to run', () => ran.length === 4);
  expect(ran).toEqual([9, 0, 3, 9]);
});

test('a running worker restores and enforces its limits after Redis loses its data', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const app = autoClose(new Celeriac('limited', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 1 }));
  app.configure({ logger: keepingLogger() });
  let running = 0;
  const add = app.task('limited', { limits: { concurrency: 1 } }, async () => {
    running += 1;
    await new Promise((resolve) => setImmediate(resolve));
    return running--;
  });
  autoClose(await startTestWorker(app));
  await redis.command('FLUSHDB');
  await until(
    'the limit to be written again',
    async () => (await redis.command('HLEN', admissionKeys.limits(keys))) === 1,
  );
  const sent = await Promise.all(Array.from({ length: 20 }, () => add.delay()));
  expect(await Promise.all(sent.map((result) => result.get({ timeout: 60 })))).toEqual(sent.map(() => 1));
});
