/** Many quick tasks beside slow and fatal ones: none is held up, lost or run twice, whatever process dies. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import type { AsyncResult } from '../../../src/results/async-result.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { seededRandom } from '../../support/random.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'quick.mjs');

const server = useRedis();
let url: string;
let client: Celeriac;
let notes: string;

beforeEach(() => {
  url = server.freshDb();
  notes = join(tempFolder(), 'notes');
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
});

const ACKS = ['early', 'late'] as const;
const start = (pool: string, acks: (typeof ACKS)[number], ...args: readonly string[]): Promise<RunningWorker> =>
  startWorker(
    { broker: url },
    { app: APP, args: ['-P', pool, '-c', '2', ...args], env: { QUICK_NOTES: notes, QUICK_ACKS: acks } },
  );
const noted = (): string[] => (existsSync(notes) ? readFileSync(notes, 'utf8').trim().split('\n') : []);
const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const send = (task: string, ...args: unknown[]): Promise<AsyncResult> => client.sendTask(`quick.${task}`, { args });
const sendAll = (texts: readonly string[]): Promise<AsyncResult[]> =>
  Promise.all(texts.map((text) => send('mark', text)));
/** The first argument of each message that is queued or held. */
const inRedis = async (): Promise<string[]> => {
  const redis = testPort(url);
  const [queued, held] = (await redis.transaction([
    ['LRANGE', 'celery', 0, -1],
    ['HVALS', 'unacked'],
  ])) as [string[], string[]];
  await redis.close();
  return [...queued, ...held].map((raw) => {
    const [{ body }] = [JSON.parse(raw)].flat() as [{ body: string }];
    return (JSON.parse(atob(body)) as [[string]])[0][0];
  });
};
/** Runs enough tasks for all processes of the pool to be ready. */
const warmUp = async (): Promise<string[]> => {
  const texts = names('warm', 100);
  await Promise.all((await sendAll(texts)).map((result) => result.get({ timeout: 60 })));
  return texts;
};

describe.each(['prefork', 'threads'])('pool %s', (pool) => {
  test.each(ACKS)(
    'a CPU-bound task delays no other task, and waiting tasks stay in Redis while all slots are busy (%s acks)',
    async (acks) => {
      await start(pool, acks);
      const warm = await warmUp();
      const [one, other] = [closedGate(), closedGate()];
      const around = [...names('a', 50), ...names('b', 50)];
      const first = await sendAll(around.slice(0, 50));
      const computing = [await send('compute', one.path)];
      const second = await sendAll(around.slice(50));
      for (const result of [...first, ...second]) await result.get({ timeout: 60 });
      expect(noted().sort()).toEqual([...warm, ...around].sort());

      const texts = names('c', 50);
      const waiting = await sendAll(texts.slice(0, 10));
      computing.push(await send('compute', other.path));
      waiting.push(...(await sendAll(texts.slice(10))));
      await until('both compute', () => one.hasBegun() && other.hasBegun());
      await until('all others are in Redis, where they are safe', async () => {
        const known = [...noted(), ...(await inRedis())];
        return known.filter((text) => texts.includes(text)).length === texts.length;
      });
      one.open();
      other.open();
      for (const result of [...waiting, ...computing]) await result.get({ timeout: 60 });
      expect(noted().sort()).toEqual([...warm, ...around, ...texts].sort());
    },
  );

  test('killing the worker loses only the early-ack tasks that were running', async () => {
    const at = 300;
    const texts = names('m', 400);
    await Promise.all(texts.map((text, i) => send(i === at ? 'kill_worker' : 'mark', text)));
    const worker = await start(pool, 'early');
    await worker.ended;
    const kept = await inRedis();
    const begun = noted();
    expect(begun).toContain(texts[at]);
    expect(begun.filter((text) => kept.includes(text))).toEqual([]);
    // The task in the other slot may not have recorded its start yet.
    expect(texts.filter((text) => !begun.includes(text) && !kept.includes(text)).length).toBeLessThanOrEqual(1);
  });

  test.each(['SIGKILL', 'SIGQUIT'] as const)(
    'late acks: after %s each task has a result or is in Redis',
    async (signal) => {
      const texts = names('m', 3000);
      const results = await sendAll(texts);
      const worker = await start(pool, 'late');
      await until('it is at work', () => noted().length > 200);
      await worker.kill(signal);
      await worker.ended;
      const kept = await inRedis();
      expect(kept.length).toBeGreaterThan(0);
      expect(new Set(kept).size).toBe(kept.length);
      const gone = results.filter((_, i) => !kept.includes(texts[i] as string));
      expect(new Set(await Promise.all(gone.map((result) => result.state())))).toEqual(new Set(['SUCCESS']));
    },
  );

  test('a cold shutdown requeues the tasks that have not started', async () => {
    const worker = await start(pool, 'early');
    const warm = await warmUp();
    const texts = names('m', 3000);
    await sendAll(texts);
    await until('it is at work', () => noted().length > warm.length + 100);
    await worker.kill('SIGQUIT');
    await worker.ended;
    const begun = noted().slice(warm.length);
    expect(new Set(begun).size).toBe(begun.length);
    const redis = testPort(url);
    const back = Number(await redis.command('LLEN', 'celery'));
    // In each of the two processes, one task may have started without recording it yet.
    expect(begun.length + back).toBeGreaterThanOrEqual(texts.length - 2);
    expect(begun.length + back).toBeLessThanOrEqual(texts.length);
    expect(back).toBeGreaterThan(0);
  });
});

test.each(ACKS)(
  'each task in a random mix of quick, slow and crashing tasks runs once (mostly %s acks)',
  async (acks) => {
    await start('prefork', acks);
    const warm = await warmUp();
    const random = seededRandom(57);
    const texts = names('m', 1000);
    const tasks = texts.map(() => {
      const at = random.below(100);
      return at === 0 ? 'die' : at === 1 ? 'hang' : at < 10 ? 'nap' : at < 20 ? 'late' : at < 30 ? 'early' : 'mark';
    });
    const results: AsyncResult[] = [];
    for (const [i, text] of texts.entries())
      results.push(await send(tasks[i] as string, text, ...(tasks[i] === 'nap' ? [random.below(40)] : [])));
    const outcomes: unknown[] = [];
    for (const result of results) {
      outcomes.push(
        await result.get({ timeout: 120 }).catch((error: unknown) => (error as { excType?: string }).excType),
      );
    }
    const fatal: Record<string, string> = { die: 'WorkerLostError', hang: 'TimeLimitExceeded' };
    expect(outcomes).toEqual(texts.map((text, i) => fatal[tasks[i] as string] ?? text));
    expect(noted().sort()).toEqual([...warm, ...texts].sort());
  },
);

test.each(ACKS)('with --child-concurrency 2, a hanging task does not block other tasks (%s acks)', async (acks) => {
  await start('prefork', acks, '--child-concurrency', '2');
  const warm = await warmUp();
  const texts = names('m', 300);
  const hanging = names('hang', 5);
  const results: AsyncResult[] = [];
  for (const [i, text] of hanging.entries()) {
    await send('hang', text);
    results.push(...(await sendAll(texts.slice(i * 60, i * 60 + 60))));
  }
  for (const [i, result] of results.entries()) expect(await result.get({ timeout: 60 })).toBe(texts[i]);
  expect(noted().sort()).toEqual([...warm, ...hanging, ...texts].sort());
});

test.each(ACKS)('a crashing child process fails only its own task (%s acks)', async (acks) => {
  await start('prefork', acks);
  const warm = await warmUp();
  const texts = names('m', 200);
  const results: AsyncResult[] = [];
  const fatal: AsyncResult[] = [];
  for (let i = 0; i < texts.length; i += 20) {
    results.push(...(await sendAll(texts.slice(i, i + 20))));
    fatal.push(await send('die', `die${i}`));
  }
  for (const result of fatal) await expect(result.get({ timeout: 120 })).rejects.toThrow(/WorkerLostError|exited/);
  for (const [i, result] of results.entries()) expect(await result.get({ timeout: 120 })).toBe(texts[i]);
  const deaths = fatal.map((_, i) => `die${i * 20}`);
  expect(noted().sort()).toEqual([...warm, ...texts, ...deaths].sort());
});
