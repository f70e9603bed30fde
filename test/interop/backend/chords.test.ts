/**
 * Chords shared by Celery 5.7 and celeriac workers. Every part is delivered twice, to any worker, and returns a
 * different result each time. Each part must count once, and each body must be sent once.
 */
import { randomUUID } from 'node:crypto';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { Celeriac, chord } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, startPythonWorker, startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { seededRandom } from '../../support/random.ts';
import { until } from '../../support/until.ts';

const ifPython = findPython() === undefined ? describe.skip : describe;
const CHORDS = 1000;
/** One in this many chords has a failing part. */
const FAILING = 10;
const seed = Number(process.env['CELERIAC_TEST_SEED'] ?? 1);

interface Message {
  body: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly properties: { delivery_tag: string };
}

ifPython(`chords shared by Python and celeriac workers (seed ${seed})`, () => {
  const redis = useRedis();
  let port: RedisPort;
  let app: Celeriac;
  let broker: string;

  beforeAll(() => {
    broker = redis.freshDb();
    port = testPort(broker);
    app = autoClose(new Celeriac('chords', { brokerUrl: broker, resultBackend: broker }));
  });

  const bodyOf = (message: Message): unknown[] =>
    JSON.parse(Buffer.from(message.body, 'base64').toString()) as unknown[];

  /** Returns a duplicate delivery of the task, as after a worker crash, that yields a different result. */
  function again(raw: string): string {
    const message = JSON.parse(raw) as Message;
    const [[value], ...rest] = bodyOf(message) as [[string], ...unknown[]];
    message.body = Buffer.from(JSON.stringify([[`${value} again`], ...rest])).toString('base64');
    message.properties.delivery_tag = randomUUID();
    return JSON.stringify(message);
  }

  async function messagesIn(queue: string): Promise<Message[]> {
    return ((await port.command('LRANGE', queue, 0, -1)) as string[]).map((raw) => JSON.parse(raw) as Message);
  }

  test(`each of ${CHORDS} chords sends its body or errback once, although every header task is delivered twice`, async () => {
    const random = seededRandom(seed);
    const task = (name: string, args: unknown[], queue: string): ReturnType<Celeriac['signature']> =>
      app.signature(name, { args, queue });
    await Promise.all(
      Array.from({ length: CHORDS }, (_, n) => {
        const failing = n % FAILING === 0;
        const header = Array.from({ length: 1 + random.below(3) }, (__, i) =>
          task(failing && i === 0 ? 'tasks.fail' : 'tasks.echo', [`${n}:${i}`], 'held'),
        );
        const body = task('tasks.echo', [], 'bodies');
        body.linkError(task('tasks.echo', [n], 'errbacks').set({ immutable: true }));
        return chord(header, body).applyAsync();
      }),
    );
    const parts = (await port.command('LRANGE', 'held', 0, -1)) as string[];
    const deliveries = parts.flatMap((raw) => [raw, again(raw)]);
    for (let last = deliveries.length - 1; last > 0; last -= 1) {
      const other = random.below(last + 1);
      [deliveries[last], deliveries[other]] = [deliveries[other] as string, deliveries[last] as string];
    }
    await port.pipeline(deliveries.map((raw) => ['LPUSH', random.pick(['py', 'js']), raw]));

    const workers = [
      await startWorker({ broker }, { args: ['-Q', 'js', '-c', '20', '-l', 'error'], awaitReady: false }),
      await startPythonWorker({ broker }, { args: ['-Q', 'py', '-P', 'threads', '-c', '8'] }),
    ];
    const isDrained = async (): Promise<boolean> => (await port.command('EXISTS', 'py', 'js', 'unacked')) === 0;
    await until('all parts are acknowledged', isDrained, 240_000);
    await until('all chords have ended', async () => {
      return Number(await port.command('LLEN', 'bodies')) + Number(await port.command('LLEN', 'errbacks')) >= CHORDS;
    });
    // A part is acknowledged before it runs, and a warm shutdown waits for it.
    await Promise.all(workers.map((worker) => worker.stop()));

    const bodies = (await messagesIn('bodies')).map((message) => bodyOf(message)[0] as [string[]]);
    const whole = bodies.map(([results]) => {
      const [n = ''] = (results[0] ?? '').split(':');
      expect(results.map((result) => result.replace(' again', ''))).toEqual(results.map((_, i) => `${n}:${i}`));
      return Number(n);
    });
    const failed = (await messagesIn('errbacks')).map((message) => (bodyOf(message)[0] as [number])[0]);
    const all = Array.from({ length: CHORDS }, (_, n) => n);
    expect(whole.toSorted((a, b) => a - b)).toEqual(all.filter((n) => n % FAILING !== 0));
    expect(failed.toSorted((a, b) => a - b)).toEqual(all.filter((n) => n % FAILING === 0));
    // No chord size key remains. Completion markers, and Python's leftovers of failed chords, may.
    expect(await port.command('KEYS', 'celery-taskset-meta-*.s')).toEqual([]);
  });

  test('a Python worker completes a chord whose failed part was rerun', async () => {
    const url = redis.freshDb();
    const shop = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
    const failing = shop.task('tasks.echo', (_value: string): string => {
      throw new Error('declined');
    });
    const parts = [failing.s('a').set({ taskId: 'first' }), failing.s('b').set({ queue: 'py' })];
    const body = await chord(parts, shop.signature('tasks.echo')).applyAsync();
    shop.configure({ logger: keepingLogger([]) });
    const worker = autoClose(await startTestWorker(shop));
    await expect(shop.asyncResult('first').get()).rejects.toThrow('declined');
    await worker.stop();
    await shop.history.rerun('first');
    await startPythonWorker({ broker: url }, { args: ['-Q', 'py,celery', '-P', 'solo'] });
    expect(await body.get({ timeout: 60, followParents: false })).toEqual(['a', 'b']);
  });
});
