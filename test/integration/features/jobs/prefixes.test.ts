/** Apps with different key prefixes share no jobs, steps or checkpoints. */
import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { resolveConfig } from '../../../../src/config/config.ts';
import { testPort } from '../../../support/channel.ts';
import { useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { openShop, resultOf } from '../../../support/shop.ts';

const server = useRedis();
const JOB = { bind: true, job: true } as const;
const REFUSAL = /celeriac_job_prefix is not set.*Set it to "shop:" to keep.*Set it to "" if/u;

const prefixed = (prefix: string) => ({
  broker_transport_options: { global_keyprefix: prefix },
  result_backend_transport_options: { global_keyprefix: prefix },
});

test('two apps in one database keep the jobs with one id apart, and write no key outside their prefixes', async () => {
  const url = server.freshDb();
  const done: string[] = [];
  const open = async (name: string) => {
    const shop = openShop(url, { ...prefixed(`${name}:`), celeriac_job_prefix: `${name}:` });
    shop.app.task('invoice', JOB, async (task) => {
      await task.checkpoint.save({ name });
      task.log.info(name);
      await task.step('book', () => void done.push(name));
      if (name === 'staging') throw new Error('no printer');
    });
    await shop.start();
    return shop;
  };
  const [staging, production] = [await open('staging'), await open('production')];
  await staging.reaches(await staging.jobs.createJob('invoice', { jobId: 'invoice-45' }), 'failed');
  expect([await production.jobs.findJob('invoice-45'), (await production.jobs.listJobs()).jobs]).toEqual([null, []]);
  await production.reaches(await production.jobs.createJob('invoice', { jobId: 'invoice-45' }), 'completed');
  expect(done).toEqual(['staging', 'production']);
  expect((await staging.jobs.getJobCheckpoint('invoice-45')).data).toEqual({ name: 'staging' });
  const keys = (await testPort(url).command('KEYS', '*')) as string[];
  expect(keys.filter((key) => !/^(?:staging|production):/u.test(key))).toEqual([]);
});

test('the empty prefix finds the jobs that were stored without one, and may come from a variable', async () => {
  const url = server.freshDb();
  const id = await openShop(url).jobs.createJob('invoice');
  const { jobs } = openShop(url, { ...prefixed('shop:'), celeriac_job_prefix: '' });
  expect((await jobs.getJob(id)).status).toBe('pending');
  expect(resolveConfig({ env: { CELERIAC_JOB_PREFIX: '' } }).celeriacJobPrefix).toBe('');
});

describe('with a global_keyprefix and no celeriac_job_prefix', () => {
  test.each([
    ['the results', { result_backend_transport_options: { global_keyprefix: 'shop:' } }],
    ['the broker', { broker_transport_options: { global_keyprefix: 'shop:' } }],
  ])('of %s, neither a manager nor a worker with jobs starts', async (_of, settings) => {
    const { app, jobs, start } = openShop(server.freshDb(), settings);
    app.task('invoice', JOB, () => null);
    await expect(jobs.start()).rejects.toThrow(REFUSAL);
    await expect(jobs.listJobs()).rejects.toThrow(REFUSAL);
    await expect(start()).rejects.toThrow(REFUSAL);
  });

  test('a hash tag is no excuse on a server that is not a cluster', async () => {
    await expect(openShop(server.freshDb(), prefixed('{shop}:')).jobs.start()).rejects.toThrow('Set it to "{shop}:"');
  });

  test('a task fails before its first step, list or checkpoint has an effect', async () => {
    const { app, start } = openShop(server.freshDb(), prefixed('shop:'));
    const done: unknown[] = [];
    app.task('step', { bind: true }, (task) => task.step('book', () => done.push('book')));
    app.task('list', { bind: true }, (task) => task.processWithCheckpoints([1], (row) => done.push(row)));
    app.task('save', { bind: true }, (task) => task.checkpoint.save(1));
    await start();
    for (const name of ['step', 'list', 'save'])
      for (const headers of [{}, { metadata: {} }])
        await expect(resultOf(app.sendTask(name, { headers }))).rejects.toThrow(REFUSAL);
    expect(done).toEqual([]);
  });

  test('a task in a child process fails at its first step', async () => {
    const [url, settings] = [server.freshDb(), prefixed('shop:')];
    const module = join(import.meta.dirname, '../../../fixtures/apps/prefixed.mjs');
    await startWorker({ broker: url }, { app: module, args: ['-P', 'prefork', '-c', '1'] });
    await expect(resultOf(openShop(url, settings).app.sendTask('step'))).rejects.toThrow(REFUSAL);
  });

  test('a task that stores nothing reports progress, retries and replaces itself', async () => {
    const { app, start } = openShop(server.freshDb(), prefixed('shop:'));
    const last = app.task('last', (page: number) => page);
    app.task('pages', { bind: true }, async (task, page: number) => {
      await task.progress(page, 2);
      await task.pausePoint();
      if (page === 1) throw task.retry({ args: [2], countdown: 0 });
      return task.replace(last.s(page));
    });
    await start();
    for (const headers of [{}, { metadata: {} }])
      expect(await resultOf(app.sendTask('pages', { args: [1], headers }))).toBe(2);
  });
});
