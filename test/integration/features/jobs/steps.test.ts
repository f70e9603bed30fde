/** Stored steps through the life of a task or job, on real workers. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { tempFolder } from '../../../support/cleanup.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';
import { STANDARD_KEYS as keys, jobKeys } from '../../../../src/features/jobs/store/format/keys.ts';
import { JobStore, nowIso } from '../../../../src/features/jobs/store/access/store.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/steps.mjs');
const cli = join(import.meta.dirname, '../../../../dist/cli/main.js');
/** Logs two lines for each step, so the second step starts at line 3. */
const tree = { kind: 'sequence', parts: [{ kind: 'step' }, { kind: 'step' }, { kind: 'step' }] };
let url: string;
let app: Celeriac;
let manager: JobManager;
let port: RedisPort;

async function open(pool: string): Promise<void> {
  url = server.freshDb();
  port = testPort(url);
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(app));
  autoClose(await startWorker({ broker: url }, { app: module, args: ['-P', pool, '-c', '1'] }));
}

/** Waits for the task's success, and returns the numbers of the steps that ran. */
async function stepsRun(name: string, id: string): Promise<string> {
  await app.asyncResult(id).get();
  const log = (await port.command('LRANGE', `did:${name}`, 0, -1)) as string[];
  return log.flatMap((line) => (line.startsWith('step') ? line.slice(-1) : [])).join('');
}

async function failedJob(name: string): Promise<string> {
  const id = await manager.createJob('steps.job', { args: [name, tree, { 3: 'retry', 5: 'error' }] });
  await until('the extended TTL', async () => Number(await port.command('TTL', keys.results(id))) > 6 * 86_400);
  return id;
}

test.each(['async', 'threads', 'prefork'])(
  'in pool %s, a retry skips finished steps, while task.replace and success delete their stored results',
  async (pool) => {
    await open(pool);
    const { id } = await app.sendTask('steps.plain', { args: ['plain', tree, { 3: 'retry', 7: 'replace' }] });
    expect(await stepsRun('plain', id)).toBe('0112012');
    await until('no steps', async () => (await port.command('EXISTS', keys.results(id), keys.checkpoint(id))) === 0);
  },
);

test.each(['solo', 'threads', 'prefork'])('in pool %s, a step shows as running while it blocks', async (pool) => {
  await open(pool);
  const gate = join(tempFolder(), 'gate');
  const id = await manager.createJob('steps.blocking', { args: [gate] });
  await until('the second step', async () => (await manager.getJob(id)).steps?.[1]?.state === 'running');
  writeFileSync(gate, '');
  await app.asyncResult(id).get();
});

describe('an interrupted job with checkpointed steps', () => {
  beforeAll(() => open('async'));

  test('a failed job shows its steps, and resumes at the failed one', async () => {
    const id = await failedJob('resumed');
    const timed = { startedAt: expect.any(String), duration: expect.any(Number) };
    expect((await manager.getJob(id)).steps).toEqual([
      { name: 'r.0', state: 'completed', attempts: 1, ...timed, error: null },
      { name: 'r.1', state: 'failed', attempts: 2, ...timed, error: 'Error: refused' },
    ]);
    const { stdout } = await promisify(execFile)(process.execPath, [
      cli,
      '-b',
      url,
      '--result-backend',
      url,
      'jobs',
      'show',
      id,
    ]);
    expect(stdout).toMatch(/r\.1 +failed +attempts=2 +[\d.]+s +Error: refused/u);
    expect(await stepsRun('resumed', await manager.resumeJob(id))).toBe('01112');
  });

  test('a restart runs all steps, and forgetting a job deletes them', async () => {
    const id = await failedJob('restarted');
    expect(await stepsRun('restarted', await manager.restartJob(id))).toBe('011012');
    await manager.forgetJob(id);
    expect(await port.command('EXISTS', keys.results(id))).toBe(0);
  });

  test('a rerun executes all steps again, including finished ones', async () => {
    const { id } = await app.sendTask('steps.plain', { args: ['rerun', tree, { 3: 'error' }] });
    await until('the failure', async () => (await app.asyncResult(id).state()) === 'FAILURE');
    await until('its kept message', () => app.history.rerun(id, { dryRun: true }).catch(() => false));
    await app.history.rerun(id);
    expect(await stepsRun('rerun', id)).toBe('01012');
  });

  test("a job pauses before a step, and a Python manager's message resumes it", async () => {
    const args = ['python', tree, { 1: 'pause' }];
    const old = await manager.createJob('steps.job', { args });
    await until('the pause', async () => (await manager.getJob(old)).state === 'PAUSED');
    const checkpoint: unknown = JSON.parse((await port.command('GET', keys.checkpoint(old))) as string);
    const { id } = await app.sendTask('steps.job', { args, kwargs: { original_job_id: old, resume_from: checkpoint } });
    expect(await stepsRun('python', id)).toBe('012');
  });

  test('repeating the resume of a failed job keeps the steps that the new job has already finished', async () => {
    const id = await failedJob('again');
    const { actions } = (await manager.parts()).store;
    const name = async () => actions.resume(await actions.inspect(id), null, { id: 'next', start: 'from progress' });
    await name();
    await port.command('HSET', keys.results('next'), 'celeriac:result:r.1', '1');
    await name();
    expect(await port.command('HMGET', keys.results('next'), 'celeriac:result:r.0', 'celeriac:result:r.1')).toEqual([
      '[]',
      '1',
    ]);
  });

  test("a failed job's checkpoint expires after celeriac_checkpoint_expires if that is set", async () => {
    const { config } = new Celeriac('short', { celeriacCheckpointExpires: 600 });
    await port.command('SET', keys.checkpoint('short'), '{}');
    await new JobStore(port, jobKeys(config)).transitions.end('short', {
      status: 'failed',
      startedAt: null,
      completedAt: nowIso(),
    });
    expect(await port.command('TTL', keys.checkpoint('short'))).toBeCloseTo(600, -2);
  });
});
