/**
 * A real worker process under each kind of Redis failure. It logs the failure once with its cause and remedy, retries
 * with backoff, and loses nothing. The tests start their own servers, because they kill them and exhaust their
 * resources. They mostly wait for the worker's next attempt, so those of a block run side by side.
 */
import { describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { ask, freePort, startServer, type TestServer } from '../../support/redis.ts';
import { together } from '../../support/together.ts';
import { until } from '../../support/until.ts';

const PATIENT = { broker_connection_timeout: 60, redis_socket_connect_timeout: 60 };

async function server(args: readonly string[] = [], port?: number): Promise<TestServer> {
  return startServer(args, port === undefined ? {} : { port });
}

async function worker(
  urls: { broker: string; backend?: string },
  { args = [], settings = {}, ...rest }: Parameters<typeof startWorker>[1] = {},
): Promise<RunningWorker> {
  // Log at debug level to see repeated attempts too. A server that is merely slow must not count as a failure.
  return startWorker(urls, {
    args: ['-l', 'debug', ...args],
    settings: { ...PATIENT, ...settings },
    ...rest,
  });
}

function client(broker: string, backend = broker): Celeriac {
  return autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: backend, ...PATIENT }));
}

/** Waits until the worker has logged `count` more failed attempts. Repeated failures are logged at debug level. */
async function untilRetried(from: RunningWorker, pattern: RegExp, count = 2): Promise<void> {
  const attempts = (): number => lines(from, 'DEBUG|WARNING|ERROR|CRITICAL', pattern).length;
  const before = attempts();
  await until(`${count} more attempts: ${pattern}`, () => attempts() >= before + count);
}

/** Returns the matching log lines that have one of these levels. */
function lines(from: RunningWorker, levels: string, pattern: RegExp): string[] {
  const head = new RegExp(`^\\[[^\\]]*: (${levels})/[^\\]]*\\] `);
  return from
    .output()
    .split('\n')
    .filter((line) => head.test(line) && pattern.test(line));
}

/** Returns the logged retry delays for an error, in seconds. */
function pauses(from: RunningWorker, pattern = /Trying again/): number[] {
  return from
    .output()
    .split('\n')
    .filter((line) => pattern.test(line))
    .map((line) => Number(/in (\d+\.\d+) (?:s|second)/.exec(line)?.[1] ?? 0));
}

async function expectResults(app: Celeriac, ids: readonly string[]): Promise<void> {
  const results = await Promise.all(ids.map((id) => app.asyncResult(id).get({ timeout: 120 })));
  expect(results).toEqual(ids);
}

/** Returns the functions that send tasks and count their runs, in a file of the test's own. */
function newMarks() {
  const directory = tempFolder();
  const marks = join(directory, 'marks');
  writeFileSync(marks, '');

  function marked(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const line of readFileSync(marks, 'utf8').split('\n'))
      if (line !== '') counts.set(line, (counts.get(line) ?? 0) + 1);
    return counts;
  }

  function expectEachOnce(names: readonly string[]): void {
    const counts = marked();
    expect(names.filter((name) => counts.get(name) !== 1).map((name) => [name, counts.get(name)])).toEqual([]);
  }

  /** Sends tasks that write their id to `marks`, alternating between late and early acks. Returns their ids. */
  async function sendMarks(app: Celeriac, prefix: string, count: number, seconds: number): Promise<string[]> {
    const ids = Array.from({ length: count }, (_, i) => `${prefix}${i}`);
    await Promise.all(
      ids.map((id, i) =>
        app.sendTask(i % 2 === 0 ? 'tasks.mark_late' : 'tasks.mark', {
          args: [marks, id, ...(i % 2 === 0 ? [seconds] : [])],
          taskId: id,
        }),
      ),
    );
    return ids;
  }

  /**
   * Like `sendMarks`, but the late-ack tasks run until `letEnd()`. Resolves when they have started and the others have
   * finished.
   */
  async function runMarks(
    app: Celeriac,
    prefix: string,
    count: number,
  ): Promise<{ ids: string[]; letEnd: () => void }> {
    const ids = Array.from({ length: count }, (_, i) => `${prefix}${i}`);
    const late = ids.filter((_, i) => i % 2 === 0);
    const gate = (id: string): string => join(directory, id);
    const gateOfNode = (id: string): string => `${gate(id)}.node@${hostname()}`;
    await Promise.all(
      ids.map((id) =>
        late.includes(id)
          ? app.sendTask('tasks.gated_late', { args: [marks, id, gate(id)], taskId: id })
          : app.sendTask('tasks.mark', { args: [marks, id], taskId: id }),
      ),
    );
    await until('they run', () =>
      ids.every((id) => (late.includes(id) ? existsSync(`${gateOfNode(id)}.begun`) : marked().has(id))),
    );
    return { ids, letEnd: () => late.forEach((id) => writeFileSync(gateOfNode(id), '')) };
  }

  return { marked, expectEachOnce, sendMarks, runMarks };
}

/**
 * Arguments for a server that keeps all confirmed writes if it is killed. By default, Redis may reply before it writes
 * while the disk is busy.
 */
const lasting = (): string[] => ['--dir', tempFolder(), '--appendonly', 'yes', '--appendfsync', 'no'];

const nothingHeld = (redis: RedisPort): Promise<void> =>
  until('nothing is held', async () => (await redis.command('EXISTS', 'unacked', 'unacked_index', 'celery')) === 0);

describe('when Redis refuses connections', () => {
  test.concurrent(
    'a starting worker retries with growing delays, and logs one error',
    together(async () => {
      const port = await freePort();
      const url = `redis://127.0.0.1:${port}/0`;
      const waiting = await worker({ broker: url }, { awaitReady: false });
      await until('three tries', () => pauses(waiting).length >= 3);
      const tries = pauses(waiting);
      expect(tries).toEqual([...tries].sort((a, b) => a - b));
      expect(tries[2]).toBeGreaterThan(3);
      expect(lines(waiting, 'ERROR|CRITICAL', /./)).toEqual([
        expect.stringMatching(/consumer: Cannot connect to redis:\/\/127\.0\.0\.1:\d+\/0: nothing listens there/),
      ]);
      await server([], port);
      await until('ready', () => / ready\./.test(waiting.output()));
      const app = client(url);
      expect(await (await app.sendTask('tasks.add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
      expect(lines(waiting, 'INFO', /Connected to redis:/)).not.toEqual([]);
      expect(await waiting.stop()).toBe(0);
    }),
  );

  test.each([
    [
      { broker_connection_retry_on_startup: false },
      /Retrying to establish a connection .* has been disabled \(broker_connection_retry_on_startup=False\)/,
    ],
    [
      { broker_connection_retry: false },
      /Retrying to establish a connection .* has been disabled \(broker_connection_retry=False\)/,
    ],
    [{ broker_connection_max_retries: 1 }, /Trying again now... \(1\/1\)/],
  ])('a starting worker exits with code 1 under the settings %j', async (settings, said) => {
    const url = `redis://127.0.0.1:${await freePort()}/0`;
    const refused = await worker({ broker: url }, { settings, awaitReady: false });
    expect(await refused.ended).toBe(1);
    expect(refused.output()).toMatch(said);
    expect(refused.output()).toMatch(/^Error: cannot connect to redis:\/\/127\.0\.0\.1:\d+\/0: nothing listens there/m);
    expect(refused.output()).not.toMatch(/^ +at /m);
  });

  test.concurrent.each([
    [
      { broker_connection_retry: false },
      /CRITICAL.*Retrying to re-establish a connection .* \(broker_connection_retry=False\)/,
    ],
    [
      { broker_connection_max_retries: 2 },
      /CRITICAL.*Unrecoverable error: cannot connect to redis:.*nothing listens there/,
    ],
  ])(
    'a running worker exits with code 1 under the settings %j',
    together(async (settings, said) => {
      const own = await server();
      const losing = await worker({ broker: `${own.url}/0` }, { settings });
      await own.kill();
      expect(await losing.ended).toBe(1);
      expect(losing.output()).toMatch(said);
    }),
  );

  test.concurrent(
    'a starting or idle worker still shuts down with exit code 0',
    together(async () => {
      const own = await server();
      const never = await worker({ broker: `redis://127.0.0.1:${await freePort()}/0` }, { awaitReady: false });
      const idle = await worker({ broker: `${own.url}/0` });
      await own.kill();
      await until('it tries', () => pauses(never).length > 0);
      await until('it is lost', () => lines(idle, 'WARNING', /Connection to broker lost/).length > 0);
      expect(await Promise.all([never.stop(), idle.stop()])).toEqual([0, 0]);
      expect(idle.output()).toContain(
        "Redis is unreachable: this worker's messages will be recovered by other workers",
      );
    }),
  );
});

describe('when Redis is reachable again', () => {
  test('a stopping worker skips its reconnect delay and deregisters', async () => {
    const url = `${(await server()).url}/0`;
    const proxy = await Proxy.start(url);
    const stopping = await worker({ broker: proxy.url });
    proxy.refuse(true);
    await until('a delay that is longer than a shutdown waits', () => pauses(stopping).some((seconds) => seconds >= 6));
    proxy.refuse(false);
    expect(await stopping.stop()).toBe(0);
    expect(stopping.output()).not.toContain('Redis is unreachable');
    expect(await testPort(url).command('KEYS', 'celeriac:member*')).toEqual([]);
  });
});

describe('when Redis restarts', () => {
  test.concurrent(
    'a busy worker loses no task or result, and runs no task twice',
    together(async () => {
      const { marked, expectEachOnce, sendMarks } = newMarks();
      const args = lasting();
      const port = await freePort();
      let own = await server(args, port);
      const url = `${own.url}/0`;
      const app = client(url);
      const ids = await sendMarks(app, 'r', 600, 0.05);
      const running = await worker({ broker: url }, { args: ['-c', '10'] });
      for (const share of [100, 250, 400]) {
        await until(`${share} tasks ran`, () => marked().size >= share);
        const before = pauses(running).length;
        await own.kill();
        await until('a reconnect to fail', () => pauses(running).length > before);
        own = await server(args, port);
      }
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(testPort(url));
      expect(lines(running, 'WARNING', /Connection to broker lost/).length).toBeLessThanOrEqual(3);
      expect(lines(running, 'ERROR|CRITICAL', /Cannot connect/).length).toBeLessThanOrEqual(6);
      expect(running.output()).not.toMatch(/Unexpected failure|INTERNAL ERROR|Lease lost/);
      expect(await running.stop()).toBe(0);
    }),
  );

  test.concurrent(
    'a worker waits while Redis loads its data, and logs that once',
    together(async () => {
      const { sendMarks } = newMarks();
      const args = lasting();
      const port = await freePort();
      const first = await server(args, port);
      const url = `${first.url}/0`;
      const redis = testPort(url);
      await redis.pipeline(Array.from({ length: 15_000 }, (_, i) => ['SET', `ballast${i}`, 'x'] as const));
      const running = await worker({ broker: url });
      const app = client(url);
      await first.kill();
      // Loading takes half a minute, unless the delay is removed. A busy machine prolongs each key's delay, so more keys
      // could outlast the minute for which a client waits.
      await server([...args, '--key-load-delay', '2000'], port);
      const sent = sendMarks(app, 'l', 4, 0);
      const told = (): string[] =>
        lines(running, 'WARNING|ERROR|CRITICAL', /still loading/).filter((line) => line.includes('consumer:'));
      await until('it is told', () => told().length > 0);
      await untilRetried(running, /consumer:.*still loading/);
      await ask(port, '127.0.0.1', [['CONFIG', 'SET', 'key-load-delay', '0']]).catch((error: unknown) => {
        // Redis 6.2 rejects CONFIG SET while it loads, so it takes the full time.
        if (!String(error).includes('during loading')) throw error;
      });
      await expectResults(app, await sent);
      expect(told()).toHaveLength(1);
    }),
  );
});

describe('when Redis rejects writes', () => {
  test.concurrent(
    'running tasks finish while Redis is a replica, and their results are stored once it is a master again',
    together(async () => {
      const { marked, expectEachOnce, runMarks } = newMarks();
      const own = await server();
      const url = `${own.url}/0`;
      const app = client(url);
      const redis = testPort(url);
      const running = await worker({ broker: url });
      const { ids, letEnd } = await runMarks(app, 'o', 6);
      await redis.command('REPLICAOF', '127.0.0.1', await freePort());
      letEnd();
      await until('they have run', () => marked().size === 6);
      await until('it is told', () => lines(running, 'WARNING|ERROR|CRITICAL', /read-only replica/).length > 0);
      const rejected = async (): Promise<number> =>
        Number(/total_error_replies:(\d+)/.exec(String(await redis.command('INFO', 'stats')))?.[1]);
      const before = await rejected();
      await until('further attempts', async () => (await rejected()) >= before + 6);
      await redis.command('REPLICAOF', 'NO', 'ONE');
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(redis);
      const told = lines(running, 'WARNING|ERROR|CRITICAL', /read-only replica/);
      // At most one line each for the broker connection, the results and the lease.
      expect(told.length).toBeGreaterThan(0);
      expect(told.length).toBeLessThanOrEqual(3);
      expect(told.join('\n')).toMatch(/connect to the master, or through Sentinel/);
      expect(await running.stop()).toBe(0);
    }),
  );

  test.concurrent(
    'tasks run once while Redis is out of memory, and their results are stored once memory is freed',
    together(async () => {
      const { marked, expectEachOnce, sendMarks } = newMarks();
      const own = await server(['--maxmemory-policy', 'noeviction']);
      const url = `${own.url}/0`;
      const app = client(url);
      const redis = testPort(url);
      const settings = { celeriac_lease_seconds: 20, celeriac_recovery_interval: 0.5 };
      const running = await worker({ broker: url }, { settings, args: ['-c', '4', '-n', 'one@%h'] });
      const ids = await sendMarks(app, 'm', 12, 0.5);
      await until('some run', () => marked().size > 0);
      await redis.command('CONFIG', 'SET', 'maxmemory', '1');
      const second = await worker({ broker: url }, { settings, args: ['-c', '4', '-n', 'two@%h'] });
      await until('all have run', () => marked().size === 12);
      // The leases must be renewed, or the second worker would recover the first one's messages.
      const leases = async (): Promise<number[]> =>
        ((await redis.command('ZRANGE', 'celeriac:members', 0, -1, 'WITHSCORES')) as string[])
          .filter((_, i) => i % 2 === 1)
          .map(Number);
      const latest = Math.max(...(await leases()));
      await until(
        'both leases are renewed',
        async () => (await leases()).filter((lease) => lease > latest).length === 2,
      );
      await redis.command('CONFIG', 'SET', 'maxmemory', '0');
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(redis);
      for (const each of [running, second]) {
        const told = lines(each, 'ERROR|CRITICAL', /./);
        expect(told.length).toBeLessThanOrEqual(2);
        // The first worker's reply to the second one's mingle request is a write too.
        const reasons = /cannot write results.*OOM|raise maxmemory|Control message could not be handled.*OOM/;
        for (const line of told) expect(line).toMatch(reasons);
        expect(each.output()).not.toMatch(/Recovered|Lease lost|ran out/);
      }
    }),
  );

  test.concurrent(
    'a worker logs MISCONF while Redis cannot save to disk, and completes all tasks afterwards',
    together(async () => {
      const { expectEachOnce, sendMarks, runMarks } = newMarks();
      const saves = tempFolder();
      const own = await server(['--dir', saves]);
      const url = `${own.url}/0`;
      const app = client(url);
      const redis = testPort(url);
      const running = await worker({ broker: url }, { args: ['-c', '2'] });
      const { ids, letEnd } = await runMarks(app, 's', 3);
      ids.push(...(await sendMarks(app, 'queued', 3, 0)));
      // The next save fails, and Redis then rejects writes, as it does when its disk is full.
      rmSync(saves, { recursive: true });
      // Redis 6.2 accepts only one setting per CONFIG SET.
      await redis.command('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'yes');
      await redis.command('CONFIG', 'SET', 'save', '1 1');
      await until('the save failed', async () =>
        ((await redis.command('INFO', 'persistence')) as string).includes('rdb_last_bgsave_status:err'),
      );
      letEnd();
      await until('it is told', () => lines(running, 'ERROR', /MISCONF/).length > 0);
      await redis.command('CONFIG', 'SET', 'save', '');
      await redis.command('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'no');
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(redis);
      expect(lines(running, 'ERROR|CRITICAL', /MISCONF/).length).toBeLessThanOrEqual(3);
    }),
  );
});

describe('when Redis denies access', () => {
  test.concurrent.each([
    ['asks for a password', 'redis://127.0.0.1', /the server asks for a password: put it into the URL/],
    ['has another password', 'redis://:wrong@127.0.0.1', /user name or password is wrong/],
  ])(
    'if Redis %s, the worker logs one error without the password, and retries until it connects',
    together(async (_what, base, reason) => {
      const own = await server(['--requirepass', 'secret']);
      const url = `${base}:${own.port}/0`;
      const waiting = await worker({ broker: url }, { awaitReady: false });
      await until('three tries', () => pauses(waiting, /consumer: Cannot|Trying again in/).length >= 3);
      const told = lines(waiting, 'ERROR|CRITICAL', /./);
      expect(told).toEqual([expect.stringMatching(reason)]);
      expect(waiting.output()).not.toContain('wrong@');
      const redis = testPort(`redis://:secret@127.0.0.1:${own.port}/0`);
      await redis.command('CONFIG', 'SET', 'requirepass', base.includes('wrong') ? 'wrong' : '');
      await until('ready', () => / ready\./.test(waiting.output()));
      const app = client(url);
      expect(await (await app.sendTask('tasks.add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
    }),
  );

  test.concurrent(
    'running tasks complete once after the password is changed and then restored',
    together(async () => {
      const { marked, expectEachOnce, runMarks } = newMarks();
      const own = await server(['--requirepass', 'secret']);
      const url = `redis://:secret@127.0.0.1:${own.port}/0`;
      const app = client(url);
      const redis = testPort(url);
      const running = await worker({ broker: url });
      const { ids, letEnd } = await runMarks(app, 'p', 4);
      await redis.command('CONFIG', 'SET', 'requirepass', 'changed');
      await redis.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
      await until('it is told', () => lines(running, 'ERROR', /consumer:.*password is wrong/).length > 0);
      letEnd();
      await until('they have run', () => marked().size === 4);
      await untilRetried(running, /consumer:.*password is wrong/);
      await redis.command('CONFIG', 'SET', 'requirepass', 'secret');
      await expectResults(app, ids);
      expectEachOnce(ids);
      expect(lines(running, 'ERROR', /consumer:.*password is wrong/)).toHaveLength(1);
    }),
  );

  const kombuOnly = ['~celery*', '~unacked*', '~_kombu.binding.*', '~celery-task-meta-*', '&*', '+@all'];

  test('a worker without access to the celeriac:* keys exits at startup, and prints the missing ACL rule', async () => {
    const own = await server();
    await testPort(own.url).command('ACL', 'SETUSER', 'limited', 'on', '>pw', ...kombuOnly);
    const refused = await worker({ broker: `redis://limited:pw@127.0.0.1:${own.port}/0` }, { awaitReady: false });
    expect(await refused.ended).toBe(1);
    expect(refused.output()).toMatch(/^Error: .*NOPERM.*celeriac:\*.*ACL SETUSER/m);
    expect(refused.output()).not.toMatch(/^ +at /m);
  });

  test.each(['hsetnx', 'zadd', 'lpush', 'hdel'])(
    'a worker that may not call %s exits at startup with an ACL hint, and loses no message',
    async (command) => {
      const { sendMarks } = newMarks();
      const own = await server();
      const redis = testPort(own.url);
      await redis.command('ACL', 'SETUSER', 'limited', 'on', '>pw', '~*', '&*', '+@all', `-${command}`);
      const ids = await sendMarks(client(`${own.url}/0`), command, 3, 0);
      const refused = await worker({ broker: `redis://limited:pw@127.0.0.1:${own.port}/0` }, { awaitReady: false });
      await refused.ended;
      expect(refused.output()).toMatch(/^Error: .*ACL SETUSER/m);
      expect(await redis.command('LLEN', 'celery')).toBe(ids.length);
    },
  );

  test.concurrent(
    'a running worker that loses access to the celeriac:* keys logs it once, and continues when access returns',
    together(async () => {
      const { marked, expectEachOnce, runMarks } = newMarks();
      const own = await server();
      const redis = testPort(own.url);
      await redis.command('ACL', 'SETUSER', 'limited', 'on', '>pw', ...kombuOnly, '~celeriac:*');
      const running = await worker({ broker: `redis://limited:pw@127.0.0.1:${own.port}/0` });
      const app = client(`${own.url}/0`);
      const { ids, letEnd } = await runMarks(app, 'n', 4);
      await redis.command('ACL', 'SETUSER', 'limited', 'resetkeys', ...kombuOnly);
      letEnd();
      const told = (): string[] => lines(running, 'ERROR|CRITICAL', /Cannot take messages.*NOPERM.*ACL SETUSER/);
      await until('they have run, and it is told', () => marked().size === 4 && told().length > 0);
      await untilRetried(running, /NOPERM/, 4);
      await redis.command('ACL', 'SETUSER', 'limited', '~celeriac:*');
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(redis);
      expect(told()).toHaveLength(1);
      expect(lines(running, 'ERROR|CRITICAL', /Redis did not accept "ack".*NOPERM/).length).toBeLessThanOrEqual(1);
    }),
  );
});

describe('with a separate Redis for results', () => {
  test.concurrent(
    'results are buffered while the worker has no write permission',
    together(async () => {
      const { marked, expectEachOnce, sendMarks } = newMarks();
      const broker = await server();
      const backend = await server();
      const redis = testPort(backend.url);
      await redis.command('ACL', 'SETUSER', 'limited', 'on', '>pw', '~*', '&*', '+@all');
      const urls = { broker: `${broker.url}/0`, backend: `redis://limited:pw@127.0.0.1:${backend.port}/0` };
      const app = client(urls.broker, `${backend.url}/0`);
      const running = await worker(urls);
      await expectResults(app, await sendMarks(app, 'before', 1, 0));
      await redis.command('ACL', 'SETUSER', 'limited', '-@write');
      const ids = await sendMarks(app, 'w', 10, 0);
      const told = (): string[] => lines(running, 'ERROR|CRITICAL', /./);
      await until('all ran, and it is told', () => marked().size === 11 && told().length > 0);
      await redis.command('ACL', 'SETUSER', 'limited', '+@write');
      await expectResults(app, ids);
      expectEachOnce(ids);
      await nothingHeld(testPort(urls.broker));
      expect(told()).toEqual([expect.stringMatching(/cannot write results to redis:.*, buffering them/)]);
    }),
  );

  test.concurrent(
    'results are buffered during an outage, and late acks wait until they are stored',
    together(async () => {
      const { marked, expectEachOnce, sendMarks } = newMarks();
      const broker = await server();
      const port = await freePort();
      const backend = await server([], port);
      const urls = { broker: `${broker.url}/0`, backend: `${backend.url}/0` };
      const app = client(urls.broker, urls.backend);
      const redis = testPort(urls.broker);
      const running = await worker(urls);
      await backend.kill();
      const ids = await sendMarks(app, 'b', 10, 0.2);
      await until('all ran', () => marked().size === 10);
      const told = (): string[] => lines(running, 'ERROR|CRITICAL', /./);
      await until('it is told', () => told().length > 0);
      // The worker sends its acks before this reply.
      expect(await app.control.ping({ limit: 1, timeout: 60 })).toHaveLength(1);
      // Early acks have been sent. A late ack waits until its result is stored.
      expect(await redis.command('HLEN', 'unacked')).toBe(5);
      expect(told()).toEqual([expect.stringMatching(/cannot write results to redis:.*, buffering them/)]);
      await server([], port);
      await expectResults(app, ids);
      await nothingHeld(redis);
      expectEachOnce(ids);
      expect(await running.stop()).toBe(0);
      expect(lines(running, 'INFO', /results can be written again after/)).toHaveLength(1);
    }),
  );
});
