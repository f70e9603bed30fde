/** Tests a job's whole life under one set of settings, with the job in fixtures/apps/stages.mjs. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { STANDARD_KEYS } from '../../src/features/jobs/store/format/keys.ts';
import type { JobStatus } from '../../src/index.ts';
import { startWorker } from './processes.ts';
import type { TestRedis } from './redis.ts';
import { openShop } from './shop.ts';
import { until } from './until.ts';

export const STAGES_APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'stages.mjs');

export interface Variant {
  readonly settings?: Record<string, unknown>;
  readonly taskOptions?: Record<string, unknown>;
  readonly callOptions?: Record<string, unknown>;
  readonly pool?: string;
}

const ROWS = ['0', '1', '2', '3'];

export function describeJobLife(server: TestRedis, variant: Variant): void {
  const { settings = {}, taskOptions = {}, callOptions = {}, pool = 'async' } = variant;
  const isIgnored = [settings['task_ignore_result'], taskOptions['ignoreResult'], callOptions['ignoreResult']].includes(
    true,
  );

  describe(`with ${JSON.stringify(variant)}, a job`, () => {
    let shop: ReturnType<typeof openShop>;
    beforeAll(async () => {
      const broker = server.freshDb();
      shop = openShop(broker, settings);
      await shop.jobs.start();
      const env = { STAGES_OPTIONS: JSON.stringify(taskOptions) };
      await startWorker(
        { broker },
        { app: STAGES_APP, settings, env, args: ['-P', pool, '-c', '1', '--without-mingle'] },
      );
    });

    const redis = (name: string, ...args: (string | number)[]) => shop.app.broker.command(name, ...args);

    /** The job's first id is also the name of its rows. */
    async function send(event: string): Promise<string> {
      const id = randomUUID();
      const [link, linkError] = ['follow', 'report'].map((task) =>
        shop.app.signature(task, { args: [id], immutable: true }),
      );
      await shop.app.sendTask('import', {
        args: [id, event],
        taskId: id,
        link,
        linkError,
        ...(taskOptions['ignoreResult'] === true && { ignoreResult: true }),
        ...callOptions,
      });
      if (event === 'hold') await until('the job to hold', () => redis('EXISTS', `visits:${id}`));
      return id;
    }

    async function expectStatus(id: string, status: JobStatus): Promise<void> {
      await shop.reaches(id, status);
      const isIn = async (wanted: JobStatus) =>
        (await shop.jobs.listJobs({ status: wanted })).jobs.some(({ jobId }) => jobId === id);
      await until(`the job to be listed as ${status}`, () => isIn(status));
      expect(await isIn('running')).toBe(false);
    }

    async function expectEnd(id: string, status: JobStatus, name: string, rows: string[]): Promise<void> {
      await expectStatus(id, status);
      await until('the end to be recorded', () => redis('HEXISTS', STANDARD_KEYS.record(id), 'ended'));
      // The worker has one slot, so this runs after all callbacks that the job has sent.
      await until('the callback', async () => Number(await redis('LLEN', `rows:${name}`)) >= rows.length);
      await (await shop.app.sendTask('child', { ignoreResult: false })).get({ timeout: 60 });
      expect(await redis('LRANGE', `rows:${name}`, 0, -1)).toEqual(rows);
      const counts = await shop.jobs.countJobs();
      expect(counts[status]).toBe((await shop.jobs.listJobs({ status })).jobs.length);
      const signal = AbortSignal.timeout(60_000);
      for await (const event of shop.jobs.events(id, { signal })) expect(event).toBeDefined();
      expect(signal.aborted).toBe(false);
    }

    test.each([
      ['completes', 'none', []],
      ['retries', 'retry', []],
      ['sleeps', 'sleep', []],
      ['calls a child', 'call', ['child']],
    ])('%s', async (_title, event, more) => {
      const id = await send(event);
      await expectEnd(id, 'completed', id, [...ROWS, ...more, 'callback']);
    });

    test('waits for a value', async () => {
      const id = await send('wait');
      await until('the job to wait', async () => (await shop.jobs.findJob(id))?.waiting != null);
      await shop.jobs.sendToJob(id, 'value', 'yes');
      await expectEnd(id, 'completed', id, [...ROWS, 'yes', 'callback']);
    });

    test('fails, and is resumed', async () => {
      const id = await send('fail');
      await expectEnd(id, 'failed', id, ['0', '1', 'errback']);
      await expectEnd(await shop.jobs.resumeJob(id), 'completed', id, ['0', '1', 'errback', '2', '3', 'callback']);
      await expectStatus(id, 'failed');
    });

    test('is paused, and resumed', async () => {
      const id = await send('hold');
      await shop.jobs.pauseJob(id);
      await redis('SET', `go:${id}`, 1);
      await until('the pause', async () => String(await redis('GET', STANDARD_KEYS.meta(id))).includes('paused_at'));
      await expectStatus(id, 'paused');
      await expectEnd(await shop.jobs.resumeJob(id), 'completed', id, [...ROWS, 'callback']);
      await expectStatus(id, 'completed');
    });

    test('is cancelled', async () => {
      const id = await send('hold');
      await shop.jobs.cancelJob(id);
      await expectEnd(id, 'cancelled', id, ['0', '1']);
    });

    test('is restarted, and forgotten', async () => {
      const id = await send('none');
      await expectEnd(id, 'completed', id, [...ROWS, 'callback']);
      expect(await shop.app.asyncResult(id).state()).toBe(isIgnored ? 'PROGRESS' : 'SUCCESS');
      await expectEnd(await shop.jobs.restartJob(id), 'completed', id, [...ROWS, 'callback', ...ROWS]);
      await shop.jobs.forgetJob(id);
      expect(await shop.jobs.findJob(id)).toBeNull();
    });
  });
}
