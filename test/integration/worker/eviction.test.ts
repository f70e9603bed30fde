/**
 * A full Redis that evicts keys. The `volatile-*` policies evict only keys with a TTL. Membership and hold keys have
 * none, so no running task is run again. The `allkeys-*` policies can evict any key, so the worker must warn about
 * them.
 */
import { afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { infoFields, infoText } from '../../../src/redis/connection/server-info.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { freePort, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const keys = new BrokerKeys();
const BALLAST = 'x'.repeat(100_000);

let server: TestServer;
let admin: RedisPort;
beforeAll(async () => {
  server = await startServer();
  admin = testPort(`${server.url}/0`);
});
beforeEach(() => admin.command('FLUSHALL'));
afterEach(async () => {
  await admin.command('CONFIG', 'SET', 'maxmemory', '0');
});

function appOf(lines: string[], settings: Settings = {}): Celeriac {
  const url = `${server.url}/0`;
  const app = autoClose(
    new Celeriac('shop', { broker_url: url, result_backend: url, task_acks_late: true, ...settings }),
  );
  app.configure({ logger: keepingLogger(lines), env: {} });
  return app;
}

async function start(app: Celeriac, hostname: string): Promise<void> {
  autoClose(await startTestWorker(app, { hostname }));
}

const memberLeases = async (): Promise<number[]> =>
  ((await admin.command('ZRANGE', keys.members, 0, -1, 'WITHSCORES')) as string[])
    .filter((_, i) => i % 2 === 1)
    .map(Number);

/** Writes data until Redis reports OOM and has evicted `key`. Redis 8.8 can report OOM while such a key is left. */
async function fillUntilEvicted(key: string): Promise<void> {
  const used = Number(infoFields(await infoText(admin)).get('used_memory'));
  await admin.command('CONFIG', 'SET', 'maxmemory', used + 5_000_000);
  let written = 0;
  await until(`${key} is evicted`, async () => {
    for (; ; written += 1) {
      const [reply] = await admin.pipeline([['SET', `ballast:${written}`, BALLAST]]);
      if (!(reply instanceof Error)) continue;
      expect(reply.message).toContain('OOM');
      return (await admin.command('EXISTS', key)) === 0;
    }
  });
}

describe.each(['volatile-lru', 'volatile-lfu', 'volatile-random', 'volatile-ttl'])('a full Redis with %s', (policy) => {
  test("evicts task results but none of the workers' own keys, so no task runs twice", async () => {
    await admin.command('CONFIG', 'SET', 'maxmemory-policy', policy);
    await admin.command('CONFIG', 'SET', 'maxmemory', '1gb');
    let end: () => void = () => undefined;
    const ending = new Promise<void>((resolve) => (end = resolve));
    const ran: string[] = [];
    const lines: string[] = [];
    for (const hostname of ['one@%h', 'two@%h']) {
      const app = appOf(lines, { celeriac_lease_seconds: 5, celeriac_recovery_interval: 0.2 });
      app.task('held', async (id: string) => {
        ran.push(id);
        if (id !== 'first') await ending;
      });
      await start(app, hostname);
    }
    expect(lines).toContain(
      `WARNING Redis may evict results and unfinished chords that tasks and jobs wait for when its memory is full (maxmemory-policy ${policy}): set maxmemory-policy to noeviction`,
    );
    const client = appOf([]);
    await (await client.sendTask('held', { args: ['first'], taskId: 'first' })).get({ timeout: 60 });
    const debounce = (id: string): Promise<{ id: string }> =>
      client.sendTask('held', { args: [id], debounce: { key: 1, wait: 3600 } });
    const results = await Promise.all(
      ['a', 'b', 'c', 'd'].map((id) => client.sendTask('held', { args: [id], taskId: id })),
    );
    await until('the tasks run', () => ran.length === 5);

    const waiting = await debounce('first');
    await client.control.revoke('nothing', { reply: true, limit: 2, timeout: 60 });

    await fillUntilEvicted('celery-task-meta-first');
    const latest = Math.max(...(await memberLeases()));
    await until(
      'both leases are renewed',
      async () => (await memberLeases()).filter((end) => end > latest).length === 2,
    );
    const instances = (await admin.command('ZRANGE', keys.members, 0, -1)) as string[];
    const needed = [
      ...[keys.members, keys.consumers('celery'), keys.expiry, keys.revoked],
      ...instances.flatMap((id) => [keys.member(id), keys.answers(id)]),
    ];
    expect(await admin.command('EXISTS', ...needed)).toBe(needed.length);
    const held = await Promise.all(instances.map((id) => admin.command('ZCARD', keys.held(id))));
    expect(held.reduce((sum: number, count) => sum + Number(count), 0)).toBe(4);
    // Free just enough memory for the results.
    await admin.command('DEL', ...Array.from({ length: 10 }, (_, i) => `ballast:${i}`));
    expect((await debounce('second')).id).toBe(waiting.id);
    expect(await admin.command('HLEN', keys.unacked)).toBe(5);
    end();
    await Promise.all(results.map((result) => result.get({ timeout: 60 })));
    await until('they are acknowledged', async () => (await admin.command('HLEN', keys.unacked)) === 1);
    expect(lines.filter((line) => /Recovered|Lease lost/.test(line))).toEqual([]);
    expect(ran.sort()).toEqual(['a', 'b', 'c', 'd', 'first']);
  });
});

describe('a Redis with an allkeys eviction policy', () => {
  const warningOf = (policy: string): string =>
    `Redis may evict waiting tasks and jobs when its memory is full (maxmemory-policy ${policy}): set maxmemory-policy to noeviction`;
  const evict = async (policy: string): Promise<void> => {
    await admin.command('CONFIG', 'SET', 'maxmemory-policy', policy);
    await admin.command('CONFIG', 'SET', 'maxmemory', '1gb');
  };

  test.each(['allkeys-lru', 'allkeys-lfu', 'allkeys-random'])('causes a warning from doctor (%s)', async (policy) => {
    await evict(policy);
    const found = await examine(appOf([]), 0.1);
    expect(found).toContainEqual({
      cost: 'loses',
      kind: 'redis-evicts',
      subject: 'broker',
      summary: expect.stringContaining(policy),
      text: expect.stringContaining(warningOf(policy)),
    });
  });

  test('causes a warning at worker startup, in /readyz and in celeriac report', async () => {
    await evict('allkeys-lru');
    const warning = warningOf('allkeys-lru');
    const port = await freePort();
    const worker = await startWorker({ broker: `${server.url}/0` }, { args: ['--health-port', String(port)] });
    expect(worker.output()).toContain(warning);
    const ready = await fetch(`http://127.0.0.1:${port}/readyz`);
    expect([ready.status, await ready.text()]).toEqual([200, `${warning}\n`]);
    const { stdout } = await promisify(execFile)(process.execPath, [main, '-b', `${server.url}/0`, 'report']);
    expect(stdout).toContain(`warning: ${warning}`);
    expect(await worker.stop()).toBe(0);
  });
});
