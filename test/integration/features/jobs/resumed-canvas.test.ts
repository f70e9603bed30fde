/** What becomes of a failed job's chain, callbacks and chord when it is resumed or restarted. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac, chain, chord, jsonCodec, JobManager, registerSerializer } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/resumed-canvas.mjs');
const cli = join(import.meta.dirname, '../../../../dist/cli/main.js');
let url: string;
let app: Celeriac;
let manager: JobManager;
let port: RedisPort;

const did = async (name: string) => ((await port.command('LRANGE', `did:${name}`, 0, -1)) as string[]).toSorted();
const untilDid = (name: string, count: number) => until(`${count} runs`, async () => (await did(name)).length >= count);
const stateOf = (id: string) => app.asyncResult(id).state();
const note = (name: string, what: string) => app.signature('note', { args: [name, what], immutable: true });

/** Sends a chain of the job `name` and the task `<name>-last`, and waits until the job's failure has been passed on. */
async function failedChain(name: string, failures = 1): Promise<void> {
  const job = app.signature('import', { args: [name, failures], taskId: name });
  job.link(note(name, 'callback'));
  job.linkError(note(name, 'errback'));
  await chain(job, app.signature('note', { args: ['published'], taskId: `${name}-last` })).applyAsync();
  await untilDid(name, 1);
  expect(await stateOf(`${name}-last`)).toBe('FAILURE');
}

/** The worker has one slot, so whatever was sent before this call has run after it. */
async function drain(): Promise<void> {
  await (await note('drain', 'drain').applyAsync()).get();
}

async function expectContinued(name: string, errbacks = ['errback']): Promise<void> {
  expect(await app.asyncResult(`${name}-last`).get()).toBe(`published ${name}`);
  await drain();
  expect(await did(name)).toEqual(['callback', ...errbacks, 'published']);
  expect(await stateOf(name)).toBe('FAILURE');
}

async function command(verb: string, id: string): Promise<{ newId: string; stderr: string }> {
  const args = [cli, '-b', url, '--result-backend', url, 'jobs', verb, id, '--json'];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  return { newId: (JSON.parse(stdout) as { job_id: string }).job_id, stderr };
}

describe.each(['solo', 'prefork'])('a failed job in pool %s', (pool) => {
  beforeAll(async () => {
    url = server.freshDb();
    port = testPort(url);
    app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    manager = autoClose(new JobManager(app));
    autoClose(await startWorker({ broker: url }, { app: module, args: ['-P', pool, '-c', '1'] }));
  });

  test('continues its chain and callbacks once, although two managers resume it', async () => {
    await failedChain('twice');
    await port.command('SET', 'hold:twice', '1');
    const other = autoClose(new JobManager(app));
    const [first, second] = await Promise.all([manager.resumeJob('twice'), other.resumeJob('twice')]);
    expect([second, await stateOf('twice-last')]).toEqual([first, 'PENDING']);
    await port.command('DEL', 'hold:twice');
    await expectContinued('twice');
  });

  test('fails its chain again if the new job fails, and continues it after the next resume', async () => {
    await failedChain('again', 2);
    await manager.resumeJob('again');
    await untilDid('again', 2);
    expect(await stateOf('again-last')).toBe('FAILURE');
    await manager.resumeJob('again');
    await expectContinued('again', ['errback', 'errback']);
  });

  test("continues its chain if a Python manager's message resumes it", async () => {
    await failedChain('python');
    await port.command('SET', 'hold:python', '1');
    await app.sendTask('import', { kwargs: { original_job_id: 'python', resume_from: null } });
    await until('the reset', async () => (await stateOf('python-last')) === 'PENDING');
    await port.command('DEL', 'hold:python');
    await expectContinued('python');
  });

  test('does not continue its chain after a restart, which says so, and cannot be resumed', async () => {
    await failedChain('restarted');
    const { newId, stderr } = await command('restart', 'restarted');
    expect(stderr).toContain(`The chain and callbacks of job restarted will not go on after ${newId}`);
    await app.asyncResult(newId).get();
    await drain();
    expect([await did('restarted'), await stateOf('restarted-last')]).toEqual([['errback'], 'FAILURE']);
    await expect(manager.resumeJob('restarted')).rejects.toThrow(`it was restarted as ${newId}`);
  });

  test('completes its open chord when it is resumed, also a second time', async () => {
    const job = app.signature('import', { args: ['open', 2], taskId: 'open' });
    const other = note('open', 'other').set({ queue: 'later', taskId: 'open-other' });
    const body = await chord([job, other], app.signature('echo')).applyAsync();
    const untilFailed = async (id: string): Promise<void> => {
      await until('the failure', async () => (await manager.getJob(id)).status === 'failed');
      // A resume reopens only a chord that has counted the failure, which happens between the job's end and its ack.
      await until('the ack', async () => (await port.command('EXISTS', 'unacked')) === 0);
    };
    await until('the first run', async () => (await stateOf('open')) === 'FAILURE');
    await untilFailed('open');
    await untilFailed(await manager.resumeJob('open'));
    await app.control.cancelConsumer('celery', { reply: true, limit: 1, timeout: 60 });
    const { stderr } = await command('resume', 'open');
    await port.command('LMOVE', 'later', 'celery', 'LEFT', 'RIGHT');
    await app.control.addConsumer('celery');
    expect(await app.asyncResult(body.id).get()).toEqual(['open', 'other open']);
    expect(stderr).not.toContain('chord');
  });

  test('leaves its chord failed when it is resumed, and says so', async () => {
    const job = app.signature('import', { args: ['part', 1], taskId: 'part' });
    const body = await chord([job, note('part', 'other')], note('part', 'body')).applyAsync();
    await until('the failure', async () => (await stateOf(body.id)) === 'FAILURE');
    const { newId, stderr } = await command('resume', 'part');
    expect(stderr).toContain(`The chord of job part does not get the result of ${newId}`);
    await app.asyncResult(newId).get();
    await drain();
    expect([await did('part'), await stateOf(body.id)]).toEqual([['other'], 'FAILURE']);
  });
});

test('a resume keeps the serializer and the types of the arguments, and a process without that serializer refuses it', async () => {
  registerSerializer('linked', {
    contentType: 'application/x-linked',
    encode: (value) => {
      const [args, ...rest] = value as [unknown[]];
      return jsonCodec.encode([args.map((arg) => (arg instanceof URL ? { href: arg.href } : arg)), ...rest]);
    },
    decode: (text: string) => {
      const [args, ...rest] = jsonCodec.decode(text) as [{ href?: string }[]];
      return [args.map((arg) => (arg.href === undefined ? arg : new URL(arg.href))), ...rest];
    },
  });
  url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, acceptContent: ['linked', 'json'] }));
  app.configure({ logger: keepingLogger([]) });
  const seen: unknown[] = [];
  app.task('fetch', { job: true, bind: true }, async (task, link: string | URL, id: number | bigint) => {
    await task.step('begin', () => 1);
    if (seen.push([link instanceof URL, id]) === 1) throw new Error('down');
  });
  autoClose(await startTestWorker(app));
  const first = await app.sendTask('fetch', {
    args: [new URL('https://shop.example'), 2n ** 60n + 1n],
    serializer: 'linked',
  });
  await expect(first.get()).rejects.toThrow('down');
  manager = autoClose(new JobManager(app));
  await until('the end', async () => (await manager.getJob(first.id)).status === 'failed');
  await expect(command('resume', first.id)).rejects.toThrow('unknown serializer "linked"');
  await app.asyncResult(await manager.resumeJob(first.id)).get();
  expect(seen).toEqual([1, 2].map(() => [true, 2n ** 60n + 1n]));
});

test('a job with pickled arguments that JSON cannot hold is recorded, and resumed after a failure and a pause', async () => {
  url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, acceptContent: ['pickle', 'json'] }));
  const [lines, seen] = [[] as string[], [] as unknown[]];
  app.configure({ logger: keepingLogger(lines) });
  manager = autoClose(new JobManager(app));
  app.task('tag', { job: true, bind: true }, async (task, tags: unknown, counts: unknown) => {
    if (seen.push([tags, counts]) === 1) throw new Error('down');
    if (seen.length === 3) return;
    await manager.pauseJob(task.request.id);
    await until('the pause', () => task.pausePoint().then(() => false));
  });
  autoClose(await startTestWorker(app));
  const args = [new Set(['a']), new Map([[1, 2]])];
  let { id } = await app.sendTask('tag', { args, serializer: 'pickle' });
  for (const status of ['failed', 'paused']) {
    await until(status, async () => (await manager.findJob(id))?.status === status);
    id = await manager.resumeJob(id);
  }
  await app.asyncResult(id).get();
  expect(seen).toEqual([args, args, args]);
  expect(lines.filter((line) => /could not be recorded|may not be found/u.test(line))).toEqual([]);
});
