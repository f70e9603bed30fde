/**
 * With all slots CPU-bound, a worker still replies to remote control within a second, and can terminate a task that
 * ignores signals.
 */
import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');
const INSPECT = [
  ...['ping', 'active', 'reserved', 'scheduled', 'revoked', 'registered', 'stats', 'conf'],
  'active_queues',
] as const;
/** The maximum time from a request to its reply, in seconds. */
const WITHIN = 1;
const GRACE_SECONDS = 0.5;

const redis = useRedis();

interface Info {
  readonly id: string;
  readonly worker_pid: number;
}
interface Rig {
  readonly app: Celeriac;
  readonly worker: RunningWorker;
  readonly active: () => Promise<readonly Info[]>;
}

async function setUp(pool: string): Promise<Rig> {
  const url = redis.freshDb();
  const app = autoClose(new Celeriac('busy', { broker_url: url, result_backend: url }));
  const worker = await startWorker(
    { broker: url },
    {
      app: APP,
      args: ['-n', 'busy@h', '-P', pool, '-c', '2', '--prefetch-multiplier', '1'],
      settings: { celeriac_terminate_grace: GRACE_SECONDS },
    },
  );
  const active = async (): Promise<readonly Info[]> =>
    ((await app.control.inspect({ timeout: 60, limit: 1 }).active())?.['busy@h'] ?? []) as unknown as readonly Info[];
  return { app, worker, active };
}

describe('while every slot runs a CPU-bound task', () => {
  test.each(['prefork', 'threads'])(
    'pool %s: each inspect command is answered within a second',
    async (pool) => {
      const { app, active } = await setUp(pool);
      const inspect = app.control.inspect({ timeout: 60, limit: 1 });
      const parked = await app.sendTask('pools.add', { args: [1, 2], countdown: 600 });
      // Wait for this while a slot is free, because a busy worker takes nothing more from the queue.
      await until('it to be parked', async () => Object.values((await inspect.scheduled()) ?? {}).flat().length === 1);
      const running = [await app.sendTask('pools.compute_endless'), await app.sendTask('pools.compute_endless')];
      const waiting = await app.sendTask('pools.add', { args: [1, 2] });
      await until('both slots to compute', async () => (await active()).length === 2);
      const answers = new Map<string, unknown>();
      for (const method of INSPECT) {
        // The timeout is the assertion: a late reply does not count. Retry, because a stalled machine can delay one
        // reply, while busy slots would delay all of them.
        await until(`an answer to ${method} in time`, async () => {
          const replies = await app.control.broadcast(method, {}, { reply: true, timeout: WITHIN, limit: 1 });
          answers.set(method, (replies as Record<string, unknown>[])[0]?.['busy@h']);
          return answers.get(method) !== undefined;
        });
      }
      const ids = (method: string): unknown => (answers.get(method) as Info[]).map(({ id }) => id).toSorted();
      expect(answers.get('ping')).toEqual({ ok: 'pong' });
      expect(ids('active')).toEqual(running.map(({ id }) => id).toSorted());
      expect(answers.get('scheduled')).toEqual([
        expect.objectContaining({ request: expect.objectContaining({ id: parked.id }) }),
      ]);
      expect(answers.get('revoked')).toEqual([]);
      expect(answers.get('registered')).toContain('pools.add');
      expect(answers.get('stats')).toMatchObject({ pool: { 'max-concurrency': 2 } });
      expect(answers.get('active_queues')).toMatchObject([{ name: 'celery' }]);
      // No slot became free in the meantime.
      expect((await active()).map(({ id }) => id).toSorted()).toEqual(ids('active'));
      expect(await waiting.state()).toBe('PENDING');
    },
    300_000,
  );
});

test('prefork: a terminated task that ignores its abort signal is killed after the grace period, and other tasks continue', async () => {
  const { app, worker, active } = await setUp('prefork');
  const gate = closedGate();
  const [deaf, sibling] = [
    await app.sendTask('pools.compute_endless'),
    await app.sendTask('pools.compute_gated', { args: [gate.path] }),
  ];
  await until('both to run', async () => (await active()).length === 2);
  const pidOf = async (id: string): Promise<number | undefined> =>
    (await active()).find((info) => info.id === id)?.worker_pid;
  const [deafPid, siblingPid] = [(await pidOf(deaf.id)) as number, (await pidOf(sibling.id)) as number];
  expect(new Set([deafPid, siblingPid, worker.pid]).size).toBe(3);
  const since = performance.now();
  const [reply] = await app.control.revoke(deaf.id, { terminate: true, reply: true, limit: 1, timeout: 60 });
  expect(reply).toEqual({ 'busy@h': { ok: `terminate: ${deaf.id}` } });
  await until('its process to be gone', () => !isAlive(deafPid));
  // The abort signal cannot stop a busy loop, so the whole grace period must have passed.
  expect(performance.now() - since).toBeGreaterThan(GRACE_SECONDS * 1000 - 10);
  await until('it to be revoked', async () => (await deaf.state()) === 'REVOKED');
  expect(await pidOf(sibling.id)).toBe(siblingPid);
  // The slot is free again, and the other task keeps running until it succeeds.
  expect(await (await app.sendTask('pools.add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
  expect(await sibling.state()).toBe('PENDING');
  gate.open();
  expect(await sibling.get({ timeout: 60 })).toBe('done');
  expect(isAlive(siblingPid)).toBe(true);
  expect(await worker.stop()).toBe(0);
}, 300_000);

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
