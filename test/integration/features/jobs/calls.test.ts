/** Progress belongs to one call, also if other calls have its task id, and outlasts the waits of that call. */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/calls.mjs');
const DAY = 86_400;
let app: Celeriac;
let manager: JobManager;
let port: RedisPort;
let worker: Awaited<ReturnType<typeof startWorker>>;

async function open(pool: string): Promise<void> {
  const url = server.freshDb();
  port = testPort(url);
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, celeriacScopeHeaders: ['tenant'] }));
  manager = autoClose(new JobManager(app));
  worker = autoClose(await startWorker({ broker: url }, { app: module, args: ['-P', pool, '-c', '1'] }));
}

const did = async () => (await port.command('LRANGE', 'did', 0, -1)) as string[];
const go = (name: string) => port.command('SET', `go:${name}`, '1');
const reaches = (id: string, state: string) => until(state, async () => (await app.asyncResult(id).state()) === state);
const hasStatus = (id: string, status: string) =>
  until(status, async () => (await manager.getJob(id)).status === status);
const isCleared = (id: string) =>
  until('no progress', async () => (await port.command('EXISTS', keys.results(id), keys.checkpoint(id))) === 0);
const reset = async () => {
  await port.command('DEL', 'did', ...((await port.command('KEYS', 'go:*')) as string[]));
};

describe('a task with steps', () => {
  beforeAll(() => open('async'));
  beforeEach(reset);

  test('does its own work if it is sent with other arguments under the id of a failed call', async () => {
    const broken = await app.sendTask('load.plain', { args: [{ file: 'broken' }, 'fail'] });
    await reaches(broken.id, 'FAILURE');
    await Promise.all([broken.forget(), go('fixed')]);
    const fixed = await app.sendTask('load.plain', { args: [{ file: 'fixed' }], taskId: broken.id });
    await reaches(fixed.id, 'SUCCESS');
    expect(await did()).toEqual(['read broken', 'item broken', 'read fixed', 'item fixed']);
  });

  test.each(['load.plain', 'load.job'])(
    'keeps the steps of two tenants apart that run %s under one id',
    async (name) => {
      const send = (tenant: string) =>
        app.withScope({ tenant }, () => app.sendTask(name, { args: [{ file: '' }], taskId: name }));
      await Promise.all([send('acme'), send('globex')]);
      await until('both calls', async () => (await did()).length === 4);
      for (const tenant of ['acme', 'globex']) {
        await go(tenant);
        await until(`the success of ${tenant}`, () =>
          new RegExp(`\\[${name}\\] succeeded.*read ${tenant}`, 'u').test(worker.output()),
        );
      }
      await isCleared(name);
      expect((await did()).toSorted()).toEqual(['item acme', 'item globex', 'read acme', 'read globex']);
    },
  );

  test.each(['rows.early', 'rows.late'])(
    'leaves the position of a successful %s readable, but not to the same call sent again',
    async (name) => {
      const stored = async () => JSON.parse(String(await port.command('GET', keys.checkpoint(name)))) as unknown;
      for (const runs of [2, 4]) {
        await app.sendTask(name, { taskId: name });
        await until('both attempts', async () => (await did()).length === runs);
        await until('the end of the position', async () => JSON.stringify(await stored()).includes('expires_at'));
        expect(await stored()).toMatchObject({ data: { next: 2 } });
      }
      expect(await did()).toEqual(['from 0', 'from 1', 'from 0', 'from 1']);
    },
  );

  test('keeps its steps in a retry with other arguments that says so', async () => {
    await go('next');
    const result = await app.sendTask('load.plain', { args: [{ file: 'first' }, 'next'] });
    expect(await result.get()).toBe('read first');
    await isCleared(result.id);
  });

  test('keeps its steps through a pause although the handler has changed its arguments', async () => {
    const id = await manager.createJob('load.job', { args: [{ file: 'a' }, 'pause'] });
    await reaches(id, 'PAUSED');
    await go('a');
    await app.asyncResult(await manager.resumeJob(id)).get();
    expect(await did()).toEqual(['read a', 'item a']);
  });

  test('resumes the latest call if two jobs have failed under one id', async () => {
    for (const file of ['old', 'new']) {
      await app.sendTask('load.job', { args: [{ file }, 'fail'], taskId: 'twice' });
      await until('the item', async () => (await did()).includes(`item ${file}`));
      await until('the end', async () => (await port.command('HEXISTS', keys.record('twice'), 'ended')) === 1);
    }
    await go('new');
    expect(await app.asyncResult(await manager.resumeJob('twice')).get()).toBe('read new');
    expect(await did()).toHaveLength(4);
  });

  test.each(['load.plain', 'load.job'])(
    'keeps the progress of %s for at least a day after a snooze or reschedule',
    async (name) => {
      const { id } = await app.sendTask(name, { args: [{ file: name }, 10 * DAY] });
      const lasting = [
        keys.results(id),
        keys.checkpoint(id),
        ...(name === 'load.job' ? [keys.record(id), keys.meta(id)] : []),
      ];
      const outlast = (days: number) =>
        until(`${days} days`, async () => {
          const ttls = await Promise.all(lasting.map((key) => port.command('TTL', key)));
          return ttls.every((ttl) => (name === 'load.job' ? ttl === -1 : Number(ttl) > days * DAY - 600));
        });
      await outlast(11);
      // The message cannot be moved while the worker takes it from the queue and parks it.
      const move = (countdown: number) =>
        until('the move', () => app.control.reschedule(id, { countdown }).catch(() => null));
      await move(30 * DAY);
      await outlast(31);
      await go(name);
      await move(0);
      expect(await app.asyncResult(id).get()).toBe(`read ${name}`);
      expect(await did()).toHaveLength(2);
    },
  );
});

describe('a task with steps in pool prefork', () => {
  beforeAll(() => open('prefork'));
  beforeEach(reset);

  test('keeps its steps after a crash although the handler has changed its arguments', async () => {
    await (await app.sendTask('load.plain', { args: [{ file: 'a' }, 'crash'] })).get();
    expect(await did()).toEqual(['read a', 'item a']);
  });

  test('keeps its steps if a Python manager resumes it with its arguments in another form', async () => {
    const old = await manager.createJob('load.job', { args: [{ file: 'a' }, 'fail'] });
    await hasStatus(old, 'failed');
    await go('a');
    await (
      await app.sendTask('load.job', { kwargs: { order: { file: 'a' }, original_job_id: old, resume_from: {} } })
    ).get();
    expect(await did()).toEqual(['read a', 'item a']);
  });
});
