/** What a job repeats after its worker was stopped or killed, in each pool. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { openShop } from '../../../support/shop.ts';
import { isReleaseRun } from '../../../support/release-run.ts';
import { until } from '../../../support/until.ts';

const app = join(import.meta.dirname, '../../../fixtures/apps/deploys.mjs');
const ROWS = ['0', '1', '2', '3', '4', '5'];
/** For a test that releases a row during a cold stop, which may take over 2 seconds on a busy machine. */
const LONG_WIND_DOWN = { WIND_DOWN_MS: '60000' };
const server = useRedis();
let broker: string;
let shop: ReturnType<typeof openShop>;

beforeEach(() => void (shop = openShop((broker = server.freshDb()))));

const redis = (name: string, ...args: (string | number)[]) => shop.app.broker.command(name, ...args);
const logOf = (id: string) => redis('LRANGE', `log:${id}`, 0, -1);
const release = (ids: string[]) => redis('DEL', ...ids.map((id) => `hold:${id}`));

async function holdAt(id: string, row: number): Promise<void> {
  await redis('SET', `hold:${id}`, row);
  await until(`task ${id} is at row ${row}`, async () => (await redis('GET', `held:${id}`)) === String(row));
}

/** Resolves to the id of a task that waits in row 2. */
async function begin(name: string): Promise<string> {
  const taskId = randomUUID();
  await redis('SET', `hold:${taskId}`, 2);
  await shop.app.sendTask(name, { taskId });
  await holdAt(taskId, 2);
  return taskId;
}

/** Resolves when the stored progress of the job's list or cursor covers the rows up to `last`. */
function untilSaved(id: string, last: number): Promise<unknown> {
  const saved = new RegExp(`"(?:cursor|last_index)": ?${last}\\b`, 'u');
  return until(`job ${id} has saved row ${last}`, async () =>
    saved.test(String(await redis('HVALS', keys.results(id)))),
  );
}

describe.each(['async', 'prefork', ...(isReleaseRun ? ['solo', 'threads'] : [])])('in pool %s', (pool) => {
  /** Pool solo runs one task at a time. */
  const some = (...names: string[]): string[] => (pool === 'solo' ? names.slice(0, 1) : names);
  const env = { CELERIAC_LEASE_SECONDS: '5', CELERIAC_RECOVERY_INTERVAL: '0.5' };
  const start = async (count: number, more = {}) =>
    autoClose(
      await startWorker({ broker }, { app, args: ['-P', pool, '-c', String(count)], env: { ...env, ...more } }),
    );

  async function finish(ids: string[]): Promise<unknown[]> {
    await release(ids);
    await startWorker({ broker }, { app, env });
    for (const id of ids) await shop.app.asyncResult(id).get({ timeout: 60 });
    return Promise.all(ids.map(logOf));
  }

  test('TERM saves the finished items and waits, so that KILL repeats none', async () => {
    const names = some('list', 'cursor');
    const worker = await start(names.length);
    const ids = await Promise.all(names.map(begin));
    worker.child.kill('SIGTERM');
    for (const id of ids) await untilSaved(id, 1);
    await worker.kill('SIGKILL').then(() => worker.ended);
    expect(await finish(ids)).toEqual(ids.map(() => ROWS));
  }, 120_000);

  test('TERM hands a job over after its running step or item, and runs its finally', async () => {
    const names = some('list, handed over', 'steps, handed over', 'own loop, handed over');
    const worker = await start(names.length);
    const ids = await Promise.all(names.map(begin));
    worker.child.kill('SIGTERM');
    await untilSaved(ids[0] as string, 1);
    await release(ids);
    expect(await worker.ended).toBe(0);
    expect(await finish(ids)).toEqual(ids.map(() => ['0', '1', '2', 'finally', '3', '4', '5', 'finally']));
  }, 120_000);

  test('a cold stop lets the running step or item finish, starts no other, and repeats none', async () => {
    const names = some('list', 'cursor', 'steps', 'steps beside a wait');
    const worker = await start(names.length + Number(pool !== 'solo'), LONG_WIND_DOWN);
    const ids = await Promise.all(names.map(begin));
    const plain = pool === 'solo' ? undefined : await begin('plain');
    worker.child.kill('SIGQUIT');
    if (plain === undefined) await untilSaved(ids[0] as string, 1);
    else await until('the plain task is aborted', () => redis('EXISTS', `aborted:${plain}`));
    await release(ids);
    expect(await worker.ended).toBe(0);
    if (plain !== undefined) expect(await Promise.all(ids.map(logOf))).toEqual(ids.map(() => ROWS.slice(0, 3)));
    expect(await finish([...ids, plain ?? []].flat())).toEqual([...ids.map(() => ROWS), ...(plain ? [['2']] : [])]);
  }, 120_000);

  test('a cold stop aborts an item after 2 seconds, and the next worker begins with it', async () => {
    const worker = await start(1);
    const id = await begin('list');
    const stoppedAt = performance.now();
    await worker.kill('SIGQUIT').then(() => worker.ended);
    expect(performance.now() - stoppedAt).toBeGreaterThan(2000);
    expect(worker.output()).toContain(`Task list[${id}] is still running as the worker exits`);
    expect(await finish([id])).toEqual([ROWS]);
  }, 120_000);

  test('a job that ends during a cold stop has its result, and is not requeued', async () => {
    const worker = await start(1, LONG_WIND_DOWN);
    const id = await begin('clears');
    worker.child.kill('SIGQUIT');
    await until('the worker has begun to stop', () => worker.output().includes('Cold shutdown'));
    await release([id]);
    await worker.ended;
    expect([await shop.app.asyncResult(id).state(), await redis('LLEN', 'celery')]).toEqual(['SUCCESS', 0]);
    expect(worker.output()).not.toContain('is still running');
  }, 120_000);
});
