/** An operator finds waiting jobs, follows them to their children, and reads their steps. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { pruneIndex } from '../../../src/features/jobs/store/lifecycle/pruning.ts';
import { STANDARD_KEYS as keys } from '../../../src/features/jobs/store/format/keys.ts';
import { InputError, type Celeriac, type JobManager, type JobQuery } from '../../../src/index.ts';
import { useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { indexEntryOf } from '../../../src/manager/job.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const CLI = join(import.meta.dirname, '../../../dist/cli/main.js');
const server = useRedis();
const JOB = { bind: true, job: true } as const;
let url: string;
let api: JobApi;
let app: Celeriac;
let manager: JobManager;

beforeEach(async () => {
  url = server.freshDb();
  api = await startJobApi(url);
  ({ app, manager } = api);
  app.task('ask', JOB, async (task, ...names: string[]) => {
    for (const name of names) await task.waitFor(name);
  });
});

const work = () => testWorker(app, { concurrency: 4 }).start();
const waitsIn = (id: string, name: string): Promise<void> =>
  until(`step ${name}`, async () => (await manager.getJob(id)).waiting?.steps[0]?.name === name);
const ended = (id: string): Promise<void> =>
  until('the end', async () => (await app.broker.command('HEXISTS', keys.record(id), 'ended')) === 1);
const listed = async (query: JobQuery): Promise<string[]> =>
  (await manager.listJobs(query)).jobs.map(({ jobId }) => jobId).sort();

async function waitSets(): Promise<string[]> {
  const found = await Promise.all(
    (['waits', 'step'] as const).map((by) => app.broker.command('KEYS', keys.index(by, '*'))),
  );
  return (found.flat() as string[]).map((key) => key.slice(keys.indexPrefix.length)).sort();
}

async function ask(jobId: string, names: string[], userId = 'alice'): Promise<void> {
  await manager.createJob('ask', { jobId, userId, args: names });
  await waitsIn(jobId, names[0] as string);
}

describe('a list by waits', () => {
  test('finds jobs by the kind of a wait and by the name of its step', async () => {
    const odd = '"kind":"sleep" {é} *\n';
    app.task('both', JOB, (task) =>
      Promise.all([task.sleep('approval', 3600), task.call('pack', app.signature('pack').set({ queue: 'nobody' }))]),
    );
    await work();
    await manager.createJob('both', { jobId: 'both' });
    await Promise.all([ask('a', ['approval']), ask('b', ['approval'], 'bob'), ask('c', [odd])]);
    await until('both waits', async () => (await manager.getJob('both')).waiting?.steps.length === 2);

    expect(await listed({ waitsFor: 'value' })).toEqual(['a', 'b', 'c']);
    expect(await listed({ waitsFor: 'sleep' })).toEqual(['both']);
    expect(await listed({ waitingStep: 'approval' })).toEqual(['a', 'b', 'both']);
    expect(await listed({ waitingStep: odd })).toEqual(['c']);
    expect(await listed({ waitsFor: 'call', waitingStep: 'approval' })).toEqual([]);
    expect(await listed({ waitsFor: 'call', waitingStep: 'pack' })).toEqual(['both']);
    expect(await listed({ waitsFor: 'value', status: 'failed' })).toEqual([]);
    await expect(listed({ waitsFor: 'time' as never })).rejects.toThrow(InputError);

    const first = await manager.listJobs({ waitsFor: 'value', limit: 2 });
    const rest = await manager.listJobs({ waitsFor: 'value', cursor: first.nextCursor });
    expect([...first.jobs, ...rest.jobs].map(({ jobId }) => jobId).sort()).toEqual(['a', 'b', 'c']);

    const own = await api.ask(keyOf('bob'), 'GET', '/jobs?waits_for=value&waiting_step=approval');
    expect(own.body).toMatchObject({ count: 1, jobs: [{ job_id: 'b' }] });
    expect((await api.ask(keyOf('bob'), 'GET', '/jobs?waits_for=time')).status).toBe(400);
  });

  test('finds an approval behind more than 100 calls, also from a terminal', async () => {
    const part = app.signature('part').set({ queue: 'nobody' });
    app.task('wide', JOB, (task) =>
      Promise.all([...Array.from({ length: 101 }, (_, n) => task.call(`part ${n}`, part)), task.waitFor('approval')]),
    );
    await work();
    await Promise.all([manager.createJob('wide', { jobId: 'wide' }), ask('other', ['vote'])]);
    await waitsIn('wide', 'approval');
    const words = ['jobs', 'list', '--waits-for', 'value', '--waiting-step', 'approval'];
    const { stdout } = await promisify(execFile)(process.execPath, [CLI, '-b', url, '--result-backend', url, ...words]);
    expect(stdout).toMatch(/^wide .* waiting: approval \(value\), part 0 \(call\), part 1 \(call\), \.\.\.\n$/u);
  });

  test('has no entry left of a job that has gone on, been paused or been cancelled', async () => {
    await work();
    await Promise.all([ask('a', ['first', 'second']), ask('b', ['paused']), ask('c', ['cancelled'])]);
    expect(await waitSets()).toEqual(['step:cancelled', 'step:first', 'step:paused', 'waits:value']);
    await Promise.all([manager.sendToJob('a', 'first'), manager.pauseJob('b'), manager.cancelJob('c')]);
    await Promise.all([waitsIn('a', 'second'), ended('c')]);
    await until('the pause', async () => (await manager.getJob('b')).state === 'PAUSED');
    expect(await waitSets()).toEqual(['step:second', 'waits:value']);

    await manager.sendToJob('a', 'second');
    await ended('a');
    expect(await waitSets()).toEqual([]);
    const resumed = await manager.resumeJob('b');
    await waitsIn(resumed, 'paused');
    expect(await listed({ waitsFor: 'value' })).toEqual([resumed]);
  });

  test('is right for records whose waits the index does not have', async () => {
    await work();
    await Promise.all([ask('a', ['old']), ask('b', ['old']), ask('c', ['expired'])]);
    const name = 'new "é"';
    const waiting = { steps: [{ name, kind: 'sleep', until: null }], until: null };
    await app.broker.command('HSET', keys.record('a'), 'waiting', JSON.stringify(waiting));
    await app.broker.command('HSET', keys.record('b'), 'waiting', '{"steps": [damaged');
    expect(await listed({ waitsFor: 'sleep' })).toEqual(['a']);
    await app.broker.command('DEL', keys.index('step', name));
    // The migration has run, so only a new entry of the job, as after an import, restores the set.
    expect(await listed({ waitingStep: name })).toEqual([]);
    await (await manager.parts()).store.index.put([indexEntryOf(await manager.getJob('a'))]);
    expect(await listed({ waitingStep: name })).toEqual(['a']);
    expect(await listed({ waitsFor: 'value', waitingStep: 'old' })).toEqual([]);
    expect(await waitSets()).toEqual(['step:expired', `step:${name}`, 'waits:sleep', 'waits:value']);

    const { store, backend } = await manager.parts();
    await app.broker.command('DEL', keys.meta('c'), keys.record('c'), backend.metas.key('c'));
    for (const set of [keys.index('step', 'expired'), keys.index('waits', 'value')])
      await app.broker.command('ZADD', set, 'XX', 1, 'c');
    await pruneIndex(store, backend);
    expect(await waitSets()).toEqual([`step:${name}`, 'waits:sleep']);
  });
});

describe('a completed job', () => {
  test('keeps the names, states and times of its latest 100 steps, and none of their results', async () => {
    const child = app.task('child', () => 'private');
    app.task('long', JOB, async (task) => {
      for (let n = 0; n < 120; n += 1) await task.step(`step ${n}`, () => 'private');
      await task.step('fails', () => Promise.reject(new Error('private'))).catch(() => undefined);
      await task.step('outer/é', () => task.call('inner', child.s()));
    });
    await work();
    const id = await manager.createJob('long');
    await app.asyncResult(id).get({ timeout: 60 });
    const early = (await manager.getJob(id)).steps;
    await ended(id);
    const { steps = [] } = await manager.getJob(id);
    const done = { state: 'completed', attempts: 1, error: null, duration: expect.any(Number) };
    const timed = { ...done, startedAt: expect.stringMatching(/^2.*Z$/u) };
    expect([steps.length, steps[0], ...steps.slice(-3)]).toEqual([
      100,
      { ...timed, name: 'step 23' },
      { ...timed, name: 'fails', state: 'failed' },
      { ...timed, name: 'outer/é' },
      { ...timed, name: 'inner', kind: 'call', taskId: expect.any(String), parent: 'outer/é' },
    ]);
    expect(early).toEqual(steps);
    expect((await manager.listJobs()).jobs[0]?.steps).toEqual([]);
    expect(await app.broker.command('EXISTS', keys.results(id))).toBe(0);
    expect(await app.broker.command('HGET', keys.record(id), 'steps')).not.toContain('private');
  });

  test.each([
    [{ version: 3 }, true, 3],
    [{ version: 3 }, false, 3],
    [{}, true, 1],
  ])('with the options %j keeps its start version (has a step: %s)', async (options, hasStep, version) => {
    app.task('kept', { ...JOB, ...options }, (task) => (hasStep ? task.step('only', () => 0) : task.startVersion()));
    await work();
    const id = await manager.createJob('kept');
    await ended(id);
    expect(await manager.getJob(id)).toMatchObject({ status: 'completed', startVersion: version });
  });

  test('does not show the steps or the version of an earlier call with its id', async () => {
    app.task('maybe', { ...JOB, version: 2 }, (task, hasStep: boolean) =>
      hasStep ? task.step('only', () => 'first') : 'second',
    );
    await work();
    await app.sendTask('maybe', { taskId: 'same', args: [true] });
    await ended('same');
    await app.asyncResult('same').forget();
    await app.sendTask('maybe', { taskId: 'same', args: [false] });
    expect(await app.asyncResult('same').get({ timeout: 60 })).toBe('second');
    expect(await manager.getJob('same')).toMatchObject({ steps: [], startVersion: null });
  });
});

describe("a step's result", () => {
  const resultOf = (name: string, caller = keyOf('root'), from = api) =>
    from.ask(caller, 'GET', `/jobs/read/step-result?name=${encodeURIComponent(name)}`);

  beforeEach(async () => {
    app.task('read', JOB, async (task) => {
      await task.step('load é/?', () => ({
        row: 'private é,:',
        password: 'hunter2',
        big: 2n ** 60n,
        raw: Buffer.of(255),
      }));
      await task.step('get token', () => 'hunter2');
      await task.step('large', () => 'x'.repeat(1_000_000));
      await task.step('nothing', () => undefined);
      await task.waitFor('first');
      await task.waitFor('second');
    });
    app.task('late', JOB, async (task) => {
      await task.waitFor('sent', { timeout: 3600, default: false });
      await task.waitFor('missed', { timeout: 0.01, default: false });
      await task.waitFor('end');
    });
    await work();
    await manager.createJob('read', { jobId: 'read', userId: 'alice' });
    await manager.sendToJob('read', 'first', false);
    await waitsIn('read', 'second');
  });

  test('is masked and shortened for an admin, while the journal has it', async () => {
    const names = ['load é/?', 'get token', 'large', 'nothing', 'first', 'second', 'unknown'];
    expect(await Promise.all(names.map(async (name) => (await resultOf(name)).body['result']))).toEqual([
      '{"row": "private é,:", "password": "********", "big": "1152921504606846976", "raw": "********"}',
      '"********"',
      `"${'x'.repeat(1996)}...`,
      null,
      'false',
      null,
      null,
    ]);
    expect((await api.ask(keyOf('root'), 'GET', '/jobs/missing/step-result?name=a')).status).toBe(404);
    await manager.sendToJob('read', 'second');
    await ended('read');
    expect((await resultOf('first')).body['result']).toBeNull();
  });

  test('counts as received only if it was sent, and not if it is a default', async () => {
    await manager.createJob('late', { jobId: 'late' });
    await manager.sendToJob('late', 'sent', { by: 'é', at: new Date(0), amount: 1.5 });
    await waitsIn('late', 'end');
    const read = async (name: string) =>
      (await api.ask(keyOf('root'), 'GET', `/jobs/late/step-result?name=${name}`)).body;
    expect(await read('sent')).toMatchObject({ received: true });
    expect(await read('missed')).toMatchObject({ result: 'false', received: false });
    await manager.sendToJob('late', 'missed', true);
    expect(await read('missed')).toMatchObject({ result: 'false', received: false });
  });

  test('reaches no other role and no other route, and no admin with celeriac_hide_arguments', async () => {
    for (const user of ['alice', 'vera'] as const) expect((await resultOf('first', keyOf(user))).status).toBe(403);
    for (const path of ['', '/read', '/read/checkpoint', '/read/links', '/read/step-error?name=load%20%C3%A9%2F%3F']) {
      const { status, text } = await api.ask(keyOf('root'), 'GET', `/jobs${path}`);
      expect([path, status, text.includes('private')]).toEqual([path, 200, false]);
    }
    const hiding = await startJobApi(url, { celeriacHideArguments: true });
    expect((await resultOf('first', keyOf('root'), hiding)).body).toMatchObject({ result: null });
  });
});

describe('the children of a job', () => {
  const get = async (user: 'vera' | 'alice', path: string) => (await api.ask(keyOf(user), 'GET', `/jobs/${path}`)).body;

  beforeEach(async () => {
    const fails = app.task('fails', () => Promise.reject(new RangeError('cannot reach https://ann:hunter2@host')));
    const child = app.task('child', { job: true }, () => 1);
    app.task('parent', JOB, async (task) => {
      await task.call('plain', fails.s()).catch(() => undefined);
      await task.call('own', child.s());
      await task.waitFor('end');
    });
    await work();
    await manager.createJob('parent', { jobId: 'parent', userId: 'alice' });
    await waitsIn('parent', 'end');
  });

  test('are linked in both directions, but not to the job of another user', async () => {
    const childId = (await manager.getJob('parent')).steps?.[1]?.taskId;
    expect(await get('alice', 'parent/links')).toEqual({ job_id: 'parent', parent: null, child_job_ids: [childId] });
    expect(await get('alice', `${childId}/links`)).toMatchObject({ parent: { id: 'parent', is_job: true } });

    await app.broker.command('ZREM', keys.index('user', 'alice'), 'parent', childId as string);
    expect(await get('alice', 'parent/links')).toMatchObject({ child_job_ids: [] });
    expect(await get('alice', `${childId}/links`)).toMatchObject({ parent: null });
    expect(await get('vera', 'parent/links')).toMatchObject({ child_job_ids: [childId] });
  });

  test("show their failure from the job's journal or from their own result, masked for a viewer", async () => {
    const { backend } = await manager.parts();
    const key = backend.metas.key((await manager.getJob('parent')).steps?.[0]?.taskId as string);
    const failure = { error: { type: 'RangeError', traceback: expect.stringContaining('waiting-jobs.long.test.ts') } };
    await app.broker.command('RENAME', key, 'expired');
    expect(await get('alice', 'parent/step-error?name=plain')).toMatchObject(failure);
    expect(JSON.stringify(await get('vera', 'parent/step-error?name=plain'))).toMatch(/^(?!.*hunter2).*RangeError/u);
    expect(await get('alice', 'parent/step-error?name=own')).toMatchObject({ error: null });

    await manager.sendToJob('parent', 'end');
    await ended('parent');
    expect(await get('alice', 'parent/step-error?name=plain')).toMatchObject({ error: null });
    await app.broker.command('RENAME', 'expired', key);
    expect(await get('alice', 'parent/step-error?name=plain')).toMatchObject(failure);
  });
});
