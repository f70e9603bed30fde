/** The output and exit codes of `celeriac jobs`. The operations themselves are tested with the job manager. */
import { beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');

const server = useRedis();
let url: string;
let app: Celeriac;
let manager: JobManager;

/** There is no worker: jobs wait. */
beforeAll(() => {
  url = server.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(app));
});

function jobs(args: readonly string[], at = url): { code: number | null; stdout: string; stderr: string } {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [main, '-b', at, '--result-backend', at, 'jobs', ...args],
    { encoding: 'utf8', timeout: 120_000 },
  );
  return { code: status, stdout, stderr };
}

test('jobs are listed by status, type and user, page by page', async () => {
  const create = (jobType: string, userId: string): Promise<string> =>
    manager.createJob('reports.build', { jobType, userId });
  const ids = [await create('report', 'ann'), await create('report', 'ann'), await create('import', 'bob')];
  const { code, stdout } = jobs(['list', '--job-type', 'report', '--user', 'ann', '--status', 'pending']);
  expect(code).toBe(0);
  expect([...stdout.matchAll(/^[\da-f-]{36}/gmu)].map(String).sort()).toEqual(ids.slice(0, 2).sort());
  const first = JSON.parse(jobs(['list', '--json', '--limit', '2']).stdout) as Page;
  const second = JSON.parse(
    jobs(['list', '--json', '--limit', '2', '--cursor', first.next_cursor ?? '']).stdout,
  ) as Page;
  expect([...first.jobs, ...second.jobs].map(({ job_id: id }) => id).sort()).toEqual([...ids].sort());
  expect(second.next_cursor).toBeNull();
});

test('jobs list filters by task name, and --not-restarted omits restarted jobs', async () => {
  const [ended, other] = [await manager.createJob('mails.send'), await manager.createJob('mails.sort')];
  await manager.cancelJob(ended);
  const again = await manager.restartJob(ended);
  const idsOf = (...args: string[]): string[] =>
    (JSON.parse(jobs(['list', '--json', ...args]).stdout) as Page).jobs.map(({ job_id: id }) => id).sort();
  expect(idsOf('--task', 'mails.send')).toEqual([ended, again].sort());
  expect(idsOf('--task', 'mails.send', '--not-restarted')).toEqual([again]);
  expect(idsOf('--task', 'mails.sort', '--not-restarted')).toEqual([other]);
});

interface Page {
  readonly jobs: readonly { readonly job_id: string }[];
  readonly next_cursor: string | null;
}

test('the jobs command pauses, resumes, cancels, restarts and shows a job', async () => {
  const id = await manager.createJob('reports.build', { userId: 'cid' });
  const { store } = await manager.parts();
  await store.redis.command('RPUSH', store.keys.log(id), '{"timestamp": "now", "level": "info", "message": "begins"}');
  expect(jobs(['pause', id])).toEqual({ code: 0, stdout: `${id}  paused\n`, stderr: '' });
  expect(jobs(['resume', id]).stdout).toBe(`${id}  pending\n`);
  expect(JSON.parse(jobs(['cancel', id, '--json']).stdout)).toMatchObject({ job_id: id, status: 'cancelled' });
  expect(jobs(['show', id]).stdout).toContain('status: cancelled\n');
  expect(jobs(['logs', id, '--tail', '5']).stdout).toBe('now info begins\n');
  expect(jobs(['list', '--user', 'cid', '--older-than', '1h']).stdout).toBe('');
  expect(jobs(['list', '--user', 'cid', '--older-than', '0s']).stdout).toContain(id);
  // A finished job cannot be paused.
  expect(jobs(['pause', id])).toMatchObject({ code: 1, stderr: expect.stringContaining('is cancelled') });
  const restarted = jobs(['restart', id]).stdout;
  expect(restarted).toMatch(/^[\da-f-]{36} {2}pending\n$/u);
  expect(restarted).not.toContain(id);
});

test('jobs logs explains on stderr why earlier lines are missing', async () => {
  const id = await manager.createJob('reports.build');
  const { store } = await manager.parts();
  const log = (count: number): Promise<unknown> =>
    store.redis.command(
      'RPUSH',
      store.keys.log(id),
      ...Array.from({ length: count }, (_, n) => JSON.stringify({ message: `line ${n}` })),
    );
  await log(3);
  expect(jobs(['logs', id, '--tail', '3'])).toEqual({ code: 0, stdout: 'line 0\nline 1\nline 2\n', stderr: '' });
  expect(jobs(['logs', id, '--tail', '2'])).toEqual({
    code: 0,
    stdout: 'line 1\nline 2\n',
    stderr: 'The log has earlier lines. To see them, raise --tail from 2.\n',
  });
  await log(app.config.celeriacJobLogMaxLines - 3);
  expect(jobs(['logs', id, '--tail', '5000']).stderr).toMatch(/^The log is full .* may have been dropped\.\n$/u);
});

test('logs names the job under which the log of a resumed job continues', async () => {
  const id = await manager.createJob('reports.build');
  const { store } = await manager.parts();
  const paused = { task_id: id, status: 'PAUSED', result: {} };
  await store.redis.command('SET', `celery-task-meta-${id}`, JSON.stringify(paused));
  const next = await manager.resumeJob(id);
  expect(next).not.toBe(id);
  expect(jobs(['logs', id]).stderr).toBe(`The job was resumed, and its log continues: celeriac jobs logs ${next}\n`);
});

test('jobs forget deletes a finished job, and refuses an unfinished one', async () => {
  const id = await manager.createJob('reports.build');
  expect(jobs(['forget', id])).toMatchObject({ code: 1, stderr: expect.stringContaining('cancel it first') });
  await manager.cancelJob(id);
  expect(jobs(['forget', id])).toEqual({ code: 0, stdout: '1 forgotten\n', stderr: '' });
  expect(jobs(['show', id]).code).toBe(1);
});

test('jobs commands escape newlines and terminal control codes in job data', async () => {
  const evil = 'x\x1b[2J\n4f1b4c4e-06d5-4d59-9b07-a1a1b3b4f1a5  completed\x9b';
  const id = await manager.createJob(evil, { userId: evil, jobType: 'evil', metadata: { evil } });
  const { store } = await manager.parts();
  await store.redis.command('RPUSH', store.keys.log(id), JSON.stringify({ message: evil }));
  const [list, show, logs] = [
    ['list', '--job-type', 'evil'],
    ['show', id],
    ['logs', id],
  ].map((args) => jobs(args).stdout);
  expect([list, logs].map((text) => text?.split('\n').length)).toEqual([2, 2]);
  expect(show).toContain(`task_name: x\\x1b[2J\\x0a4f1b`);
  for (const char of '\x1b\x9b') expect([list, show, logs].join('')).not.toContain(char);
});

test.each([
  ['an unknown id', ['show', 'nobody'], 1],
  ['an unknown status', ['list', '--status', 'sleeping'], 2],
  ['an invalid age', ['list', '--older-than', 'long'], 2],
  ['an invalid cursor', ['list', '--cursor', 'none'], 2],
  ['no id', ['pause'], 2],
])('a jobs command with %s fails with an error on stderr', (_what, args, code) => {
  const ended = jobs(args);
  expect(ended).toMatchObject({ code, stdout: '' });
  expect(ended.stderr).toMatch(/^error: /iu);
});

test('jobs list exits with code 69 if Redis is unreachable', () => {
  expect(jobs(['list'], 'redis://127.0.0.1:1/0')).toMatchObject({
    code: 69,
    stderr: expect.stringContaining('Could not connect'),
  });
});
