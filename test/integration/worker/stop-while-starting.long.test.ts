/**
 * Calls `stop()` at each await in `start()`. Both promises settle, no connections or keys remain, and no error is
 * logged.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, signals } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import type { Worker, WorkerOptions } from '../../../src/app/worker.ts';
import { testPort } from '../../support/channel.ts';
import { onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { freePort } from '../../support/redis.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let lines: string[];

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  lines = [];
});

const hung = new Promise<never>(() => undefined);

function newWorker(options: Partial<WorkerOptions> = {}, given = proxy.url): Worker {
  const app = new Celeriac('test', { brokerUrl: given, resultBackend: given });
  app.configure({ logger: keepingLogger(lines) });
  app.task('tasks.add', (a: number, b: number) => a + b);
  return testWorker(app, options);
}

async function expectNothingLeft(): Promise<void> {
  await until('only this test to be connected', async () => {
    const clients = (await redis.command('CLIENT', 'LIST')) as string;
    return clients.trim().split('\n').length === 1;
  });
  const keys = (await redis.command('KEYS', '*')) as string[];
  // Bindings outlive a worker, and the key of task discovery remains until it expires.
  const stays = /^(?:_kombu\.binding|celeriac:tasks-asked:)/u;
  expect(keys.filter((key) => !stays.test(key)).sort()).toEqual([]);
  expect(await redis.command('SMEMBERS', '_kombu.binding.celery.pidbox')).toEqual([]);
  expect(withoutStalls(lines).filter((line) => /^(WARNING|ERROR|CRITICAL)/.test(line))).toEqual([]);
}

test('a starting worker stops cleanly while any one of its Redis commands is in flight', async () => {
  let hasStarted = false;
  for (let nth = 1; !hasStarted; nth += 1) {
    let count = 0;
    const held = proxy.hold('command', () => (count += 1) === nth);
    const worker = newWorker();
    const started = worker.start();
    hasStarted = (await Promise.race([held, started])) === undefined;
    const stopped = worker.stop();
    void held.then((command) => command.pass());
    await Promise.all([started, stopped]);
    proxy.disarm();
    await expectNothingLeft();
  }
}, 300_000);

test('a starting worker can be stopped while Redis refuses any one of its connections at maxclients', async () => {
  const clients = async (): Promise<number> =>
    ((await redis.command('CLIENT', 'LIST')) as string).trim().split('\n').length;
  const [, most] = (await redis.command('CONFIG', 'GET', 'maxclients')) as [string, string];
  onCleanup(() => redis.command('CONFIG', 'SET', 'maxclients', most));
  let hasStarted = false;
  for (let room = 0; !hasStarted; room += 1) {
    await until('only this test to be connected', async () => (await clients()) === 1);
    await redis.command('CONFIG', 'SET', 'maxclients', 1 + room);
    const worker = newWorker({}, url);
    const started = worker.start().then(() => lines.push('started'));
    await until('started, or refused', () => lines.some((line) => /^started|max number of clients/u.test(line)));
    hasStarted = lines.includes('started');
    await Promise.all([started, worker.stop()]);
    lines.length = 0;
  }
}, 300_000);

test('a worker that has not loaded its tasks reports its pool, and that it consumes nothing', async () => {
  const worker = newWorker();
  expect(worker.stats()).toMatchObject({ isConsuming: false, held: 0, reconnects: 0, pool: { concurrency: 2 } });
  await worker.refreshEviction();
  expect([worker.brokerWarning, await worker.queueStats()]).toEqual([undefined, undefined]);
});

test('a worker stops cleanly if stop is called before start', async () => {
  const worker = newWorker();
  const stopped = worker.stop();
  await Promise.all([stopped, worker.start()]);
  await worker.start();
  await expectNothingLeft();
});

test.each(['workerInit', 'workerProcessInit', 'celerydAfterSetup', 'workerReady'] as const)(
  'a starting worker stops cleanly while a receiver of the signal %s hangs',
  async (name) => {
    const begun = new Promise<void>((resolve) => {
      onCleanup(
        signals[name].connect(() => {
          resolve();
          return hung;
        }),
      );
    });
    const worker = newWorker();
    const started = worker.start();
    await begun;
    await worker.stop();
    await started;
    await expectNothingLeft();
  },
);

test.each(['threads', 'prefork'] as const)(
  'a starting worker stops cleanly while the children of its %s pool are still loading',
  async (pool) => {
    const folder = tempFolder();
    const begun = join(folder, 'begun');
    const spec = join(folder, 'app.mjs');
    const source = `import { writeFileSync } from 'node:fs';
    writeFileSync(${JSON.stringify(begun)}, '');
    await new Promise(() => setInterval(() => undefined, 1000));`;
    writeFileSync(spec, source);
    const worker = newWorker({ pool, source: { spec, cwd: folder, cli: {} } });
    const started = worker.start();
    await until('a child to load the app', () => existsSync(begun));
    await worker.stop();
    await started;
    await expectNothingLeft();
  },
);

test('a starting worker stops cleanly while Redis is unreachable', async () => {
  const worker = newWorker({}, `redis://127.0.0.1:${await freePort()}/0`);
  const started = worker.start();
  await until('it to have tried', () => lines.some((line) => line.includes('Cannot connect to')));
  await worker.stop();
  await started;
  lines = [];
  await expectNothingLeft();
});
