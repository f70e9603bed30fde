/** `celeriac doctor` against servers and workers that have the problems it should detect. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile, type ExecException } from 'node:child_process';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker, type TestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const SOUND: Settings = { task_acks_late: true, worker_prefetch_multiplier: 1 };
const keys = new BrokerKeys();

async function start(app: Celeriac): Promise<TestWorker> {
  return autoClose(await startTestWorker(app));
}
function appOf(url: string, settings: Settings = {}): Celeriac {
  const app = autoClose(new Celeriac('shop', { broker_url: url, result_backend: url, ...SOUND, ...settings }));
  // Do not read the test runner's environment variables as settings.
  app.configure({ logger: keepingLogger(), env: {} });
  app.task('shop.pay', () => 'paid');
  return app;
}

/** Returns the findings, each as a line `cost: text`. */
async function findings(app: Celeriac): Promise<string> {
  return (await examine(app, 1)).map(({ cost, text }) => `${cost}: ${text}`).join('\n');
}

describe('doctor, with a correctly configured Redis,', () => {
  let server: TestServer;
  let next = 0;
  const freshUrl = (): string => `${server.url}/${next++}`;
  beforeAll(async () => {
    server = await startServer(['--appendonly', 'yes']);
  });

  test('reports nothing if a worker is running', async () => {
    const url = freshUrl();
    const app = appOf(url);
    await start(app);
    expect(await findings(app)).toBe('');
  });

  test('notes that older versions of Celery cannot read compressed results, which loses no work', async () => {
    const app = appOf(freshUrl(), { result_compression: 'gzip' });
    await start(app);
    expect(await findings(app)).toMatch(/^surprises: result_compression is gzip, and Celery before 5\.7 .*$/u);
  });

  test('reports missing workers, unconsumed queues and tasks of dead workers, and writes no keys', async () => {
    const app = appOf(freshUrl());
    await app.sendTask('shop.pay', { queue: 'mails' });
    // This task is in a limit's wait list.
    await app.broker.command('ZADD', keys.waiting('mails'), 9e9, 'c');
    await app.broker.command('ZADD', keys.members, 1, 'dead');
    await app.broker.command('ZADD', keys.held('dead'), 1, 'a', 1, 'b');
    const list = async (): Promise<string[]> => (await app.broker.command('KEYS', '*')) as string[];
    const before = await list();
    const found = await findings(app);
    expect((await list()).filter((key) => !before.includes(key) && !key.startsWith('_kombu.'))).toEqual([]);
    expect(found).toMatch(/^delays: No worker replies/mu);
    expect(found).toMatch(/^delays: 2 tasks wait in queue "mails", which no worker consumes: .*-Q mails$/mu);
    expect(found).toMatch(/^delays: 2 tasks are held by dead workers \(1\).*celeriac recover$/mu);
  });

  test('reports dead letters that could not run, but not those of failed tasks', async () => {
    const app = appOf(freshUrl(), { task_dead_letter_queue: 'failed' });
    app.task('shop.fail', () => Promise.reject(new Error('no')));
    await start(app);
    const stored = (count: number): Promise<unknown> =>
      until('the dead letters are stored', async () => (await app.deadLetters.list()).length === count);
    await app.sendTask('shop.fail');
    await stored(1);
    expect(await findings(app)).not.toContain('dead letter');

    for (let i = 0; i < 2; i += 1) await app.sendTask('shop.pay', { serializer: 'yaml' });
    await app.broker.command('LPUSH', 'celery', 'no message');
    await stored(4);
    expect((await findings(app)).split('\n')).toContain(
      'delays: 3 messages could not run, and stay dead letters until you requeue or discard them ' +
        '(2 of shop.pay, 1 without a readable task name). Their callers may have seen no error. ' +
        'Check the reasons: `celeriac dead-letter list`',
    );
  });

  test('reports a paused queue as paused, not as unconsumed', async () => {
    const app = appOf(freshUrl());
    await app.sendTask('shop.pay', { queue: 'mails' });
    await app.control.pauseQueue('mails');
    const found = await findings(app);
    expect(found).toMatch(/^delays: 1 task waits in queue "mails", which is paused: .*queues resume mails$/mu);
    expect(found).not.toContain('no worker consumes');
  });

  test.each([
    ['keys', ['~celery*', '~unacked*', '~_kombu*', '&*', '+@all']],
    ['commands', ['~*', '&*', '+@all', '-lmove']],
    ['channels', ['~*', 'resetchannels', '+@all']],
    ['subscribe', ['~*', '&*', '+@all', '-subscribe']],
    ['priorities', ['~celery', '~celeriac*', '~unacked*', '~_kombu*', '~celery-task-meta-*', '&*', '+@all']],
  ])('prints the ACL rule for a Redis user with missing permissions: %s', async (name, rules) => {
    const admin = testPort(server.url);
    await admin.command('ACL', 'SETUSER', name, 'on', '>secret', ...rules);
    const found = await findings(appOf(server.url.replace('redis://', `redis://${name}:secret@`)));
    expect(found).toMatch(/^loses: .*ACL SETUSER <name> ~\* &\*/mu);
    expect(found).not.toContain('secret');
  });
});

test('doctor prints the ACL rule for a Redis user that may not store results', async () => {
  const server = await startServer(['--appendonly', 'yes']);
  const admin = testPort(server.url);
  const rules = [
    '~celery',
    '~celery\x06*',
    '~celeriac*',
    '~unacked*',
    '~_kombu*',
    '~*.reply.celery.pidbox',
    '&*',
    '+@all',
  ];
  await admin.command('ACL', 'SETUSER', 'worker', 'on', '>secret', ...rules);
  const found = await findings(appOf(server.url.replace('redis://', 'redis://worker:secret@')));
  expect(found).toMatch(/^loses: .*results cannot be stored: .*~celery-task-meta-\* &celery-task-meta-\*`$/mu);
});

test("doctor reports a Redis user that may not use redbeat's keys, if a beat may need them", async () => {
  const server = await startServer(['--appendonly', 'yes']);
  const admin = testPort(server.url);
  await admin.command('ACL', 'SETUSER', 'shop', 'on', '>secret', '~shop:*', '&*', '+@all');
  const options = { global_keyprefix: 'shop:' };
  const about = async (settings: Settings): Promise<string[]> => {
    const prefixed = { broker_transport_options: options, result_backend_transport_options: options, ...settings };
    const found = await findings(appOf(server.url.replace('//', '//shop:secret@'), prefixed));
    return found.split('\n').filter((line) => line.includes('redbeat'));
  };
  const periodic = { beat_schedule: { pay: { task: 'shop.pay', schedule: 60 } } };
  const redbeat = { ...periodic, beat_scheduler: 'redbeat.RedBeatScheduler' };
  expect(await Promise.all([about({}), about(periodic), about(redbeat)])).toEqual([
    [],
    [expect.stringMatching(/^surprises: .*if a beat uses the redbeat scheduler/u)],
    [expect.stringMatching(/^loses: .*beat sends nothing.* redbeat::schedule .*ACL SETUSER <name> ~redbeat:\*`$/u)],
  ]);
  await admin.command('ACL', 'SETUSER', 'shop', '~redbeat:*');
  expect((await about(redbeat)).filter((line) => line.includes('permission'))).toEqual([]);
});

test('doctor reports eviction, missing persistence and a read-only replica, and exits with 1 if Redis is down', async () => {
  const server = await startServer(['--maxmemory', '100mb', '--maxmemory-policy', 'allkeys-lru']);
  const replica = await startServer(['--replicaof', '127.0.0.1', String(server.port)]);
  const found = await findings(appOf(server.url));
  expect(found).toMatch(/^loses: .*may evict waiting tasks .*: set maxmemory-policy to noeviction$/mu);
  expect(found).toMatch(/^loses: .*writes nothing to its disk.*: set appendonly to yes$/mu);
  expect(await findings(appOf(replica.url))).toMatch(/^loses: .*read-only replica/mu);
  await Promise.all([server.stop(), replica.stop()]);
  const { code, stdout } = await doctor(server.url, '--json');
  expect([code, JSON.parse(stdout)]).toEqual([
    1,
    { findings: expect.arrayContaining([{ cost: 'loses', text: expect.stringContaining('nothing listens there') }]) },
  ]);
});

function doctor(url: string, ...args: string[]): Promise<{ code: ExecException['code']; stdout: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [main, '-b', url, 'doctor', ...args], (error, stdout) =>
      resolve({ code: error === null ? 0 : error.code, stdout }),
    );
  });
}
