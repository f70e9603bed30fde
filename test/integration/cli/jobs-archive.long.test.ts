/** `celeriac jobs export` and `import` transfer all job data, even if either is interrupted and repeated. */
import { beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const file = join(tempFolder(), 'jobs.jsonl');

const server = useRedis();
let [from, to]: [string, string] = ['', ''];
let [source, target]: RedisPort[] = [];
let app: Celeriac;
let manager: JobManager;

beforeAll(() => {
  [from, to] = [server.freshDb(), server.freshDb()];
  [source, target] = [testPort(from), testPort(to)];
  app = autoClose(new Celeriac('client', { brokerUrl: from, resultBackend: from }));
  manager = autoClose(new JobManager(app));
});

function jobs(
  at: string,
  args: readonly string[],
  input = '',
): { code: number | null; stdout: string; stderr: string } {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    // Without -q, a command that takes over a second reports its progress.
    [main, '-q', '-b', at, '--result-backend', at, 'jobs', ...args],
    { encoding: 'utf8', timeout: 120_000, input },
  );
  return { code: status, stdout, stderr };
}

/** Returns the value of every job key, and whether the key has no expiry. */
async function stored(port: RedisPort | undefined): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = {};
  for (const key of ((await port?.command('KEYS', '*')) ?? []) as string[]) {
    if (!/^(job:|checkpoint:|celery-task-meta-|celeriac:job)/u.test(key) || key.startsWith('celeriac:jobs:')) continue;
    const type = (await port?.command('TYPE', key)) as string;
    const read = { string: ['GET', key], list: ['LRANGE', key, 0, -1], hash: ['HGETALL', key] }[type] as [string];
    const items = [(await port?.commandBuffers(...read)) as Buffer | Buffer[]]
      .flat()
      .map((item) => item.toString('hex'));
    // A hash has no order.
    all[key] = [type === 'hash' ? items.toSorted() : items, Number(await port?.command('TTL', key)) < 0];
  }
  return all;
}

test('jobs export and import copy every value exactly, and both can be repeated after an interruption', async () => {
  const ids: string[] = [];
  for (let i = 0; i < 5; i += 1) {
    // Messages larger than 2 KB are stored compressed.
    ids.push(
      await manager.createJob('reports.build', { args: ['é'.repeat(2000 * i)], jobType: 'report', userId: 'ann' }),
    );
  }
  const [id = '', paused = ''] = ids;
  await manager.pauseJob(paused);
  await source?.command('SET', `checkpoint:${paused}`, '{"task_name": "reports.build", "data": {"at": 3}}');
  await source?.command('RPUSH', `job:log:${id}`, '{"message": "one"}', 'two');
  await source?.command('HSET', `celeriac:job-results:${id}`, '0', '1.0', '1', Buffer.from([0xff, 0]));
  await source?.command('SET', `celery-task-meta-${id}`, '{"status": "SUCCESS", "result": 1}', 'EX', 1000);
  // This job is not in the index.
  await source?.command('SET', 'job:meta:python', '{"task_name": "old", "created_at": "2026-01-01T00:00:00"}');

  expect(jobs(from, ['export', '-o', file])).toEqual({ code: 0, stdout: '6 jobs exported\n', stderr: '' });
  const whole = readFileSync(file, 'utf8');
  const lines = whole.split('\n');
  writeFileSync(file, `${lines.slice(0, 2).join('\n')}\n${lines[2]?.slice(0, 100)}`);
  expect(jobs(from, ['export', '-o', file]).stdout).toBe('4 jobs exported, appended to the existing export\n');
  const idsOf = (text: string): unknown[] =>
    text
      .trimEnd()
      .split('\n')
      .map((line) => (JSON.parse(line) as { job_id: string }).job_id);
  expect(idsOf(readFileSync(file, 'utf8'))).toEqual([...ids.toReversed(), 'python']);
  expect(idsOf(jobs(from, ['export']).stdout)).toEqual(idsOf(whole));

  // Starts with a byte order mark, as Windows editors write it.
  expect(jobs(to, ['import'], `\uFEFF${lines.slice(0, 3).join('\n')}`).stdout).toBe(
    '3 jobs imported, 0 already existed\n',
  );
  expect(jobs(to, ['import', file])).toEqual({ code: 0, stdout: '3 jobs imported, 3 already existed\n', stderr: '' });
  expect(await stored(target)).toEqual(await stored(source));
  const there = autoClose(new Celeriac('client', { brokerUrl: to, resultBackend: to }));
  const theirs = autoClose(new JobManager(there));
  expect((await theirs.listJobs()).jobs).toEqual((await manager.listJobs()).jobs);
});

test.each([
  ['meta', 'string', ['{"task_name":\u00A0"report"}']],
  ['meta', 'list', ['{}']],
  ['result', 'string', ['{"status": "SUCC']],
  ['checkpoint', 'string', ['[]']],
  ['record', 'hash', ['message', '{}']],
  ['record', 'hash', ['message_z', 'not compressed']],
])('import stores nothing of a job whose %s is corrupt: %s %j', async (name, kind, items) => {
  const log = { kind: 'list', items: ['one'], expires_at: null };
  const line = { job_id: 'damaged', created: 1, values: { log, [name]: { kind, items, expires_at: null } } };
  const archive = await manager.archive();
  await expect(archive.add(JSON.stringify(line))).rejects.toThrow(`the value "${name}" of job damaged is`);
  expect(await source?.command('KEYS', '*damaged')).toEqual([]);
});

test('import skips invalid lines, and export refuses to change a file that is not an export', () => {
  const good = JSON.stringify({
    job_id: 'good',
    created: 1,
    values: { meta: { kind: 'string', items: ['{}'], expires_at: null } },
  });
  const bad = ['{', '[]', good.replace('"string"', '"set"'), good.replace('"meta"', '"other"')];
  const { code, stdout, stderr } = jobs(to, ['import'], [...bad, good].join('\n'));
  expect([code, stdout]).toEqual([1, '1 job imported, 0 already existed\n']);
  expect(stderr.match(/^line \d: /gmu)).toEqual(['line 1: ', 'line 2: ', 'line 3: ', 'line 4: ']);
  for (const text of ['my notes', 'my notes\n', `${good}\nmy notes`]) {
    writeFileSync(file, text);
    expect(jobs(from, ['export', '-o', file])).toMatchObject({ code: 2, stdout: '' });
    expect(readFileSync(file, 'utf8')).toBe(text);
  }
});
