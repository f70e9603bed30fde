/** A Python and a celeriac worker, both idle, on one queue: each gets its share, at any spacing of tasks. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

/** The number of worker pairs. Each has its own database, so that they collect samples in parallel. */
const PAIRS = 4;

const server = useRedis();
interface Pair {
  readonly url: string;
  readonly client: Celeriac;
  readonly port: RedisPort;
  readonly workers: RunningWorker[];
}
let pairs: Pair[] = [];

beforeAll(async () => {
  pairs = await Promise.all(
    Array.from({ length: PAIRS }, async () => {
      const url = server.freshDb();
      const workers = await Promise.all([
        startWorker({ broker: url }),
        startPythonWorker({ broker: url }, { args: ['-P', 'threads', '-c', '2'] }),
      ]);
      const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
      return { url, workers, client, port: testPort(url) };
    }),
  );
});
afterAll(async () => {
  const codes = await Promise.all(pairs.flatMap(({ workers }) => workers.map((worker) => worker.stop())));
  expect(codes).toEqual(codes.map(() => 0));
});

/**
 * Returns true if both workers block on Redis, celeriac on one list per priority. A stalled worker would skew the
 * shares.
 */
async function areIdle({ url, port }: Pair): Promise<boolean> {
  const clients = String(await port.command('CLIENT', 'LIST')).split('\n');
  const blocked = clients.filter(
    (line) => line.includes(` db=${new URL(url).pathname.slice(1)} `) && / flags=b /.test(line),
  );
  const waiting = (command: string): number => blocked.filter((line) => line.includes(` cmd=${command} `)).length;
  return waiting('brpop') === 1 && waiting('blmove') === 4;
}

/** Sends `count` tasks at this interval, and returns the worker that ran each one. */
async function hosts(pair: Pair, spacingMs: number, count: number): Promise<string[]> {
  const { client } = pair;
  const results: Promise<string>[] = [];
  for (let i = 0; i < count; i += 1) {
    await until('both are idle', () => areIdle(pair));
    results.push((await client.sendTask<string>('tasks.who')).get({ timeout: 60 }));
    // Add jitter, so that tasks do not synchronize with the renewal of blocking pops.
    await new Promise((resolve) => setTimeout(resolve, spacingMs * (0.8 + Math.random() * 0.4)));
  }
  return Promise.all(results);
}

test.each([
  [20, 150],
  [500, 30],
  [3000, 13],
])('with a task every %d ms, a celeriac and a Python worker each take about half', async (spacingMs, count) => {
  const ran = (await Promise.all(pairs.map((pair) => hosts(pair, spacingMs, count)))).flat();
  const ours = ran.filter((host) => host.startsWith('node@')).length / ran.length;
  // Add two standard deviations for chance: 14% for 52 tasks, and 4% for 600.
  const slack = 0.15 + 1 / Math.sqrt(ran.length);
  expect(ours).toBeGreaterThan(0.5 - slack);
  expect(ours).toBeLessThan(0.5 + slack);
});

test('Python and TypeScript clients get results from a shared queue, and TypeScript also gets errors', async () => {
  const { url, client } = pairs[0] as (typeof pairs)[number];
  const results = await Promise.all(
    Array.from({ length: 40 }, (_, i) => client.sendTask<number>('tasks.add', { args: [i, i] })),
  );
  expect(await Promise.all(results.map((result) => result.get({ timeout: 60 })))).toEqual(results.map((_, i) => 2 * i));
  await expect(
    Promise.all(
      Array.from({ length: 6 }, async () =>
        (await client.sendTask('tasks.fail', { args: ['no'] })).get({ timeout: 60 }),
      ),
    ),
  ).rejects.toMatchObject({
    excType: 'ValueError',
    excMessage: ['no'],
    excModule: 'builtins',
  });
  expect(
    await python(
      { broker: url },
      'print(json.dumps(sorted(r.get(timeout=60) for r in [add.delay(i, 1) for i in range(20)])))',
    ),
  ).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
});
