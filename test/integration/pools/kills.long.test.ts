/**
 * Tasks that crash their process or thread under load: only they fail, nothing else is lost, and the pool is refilled.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import type { AsyncResult } from '../../../src/results/async-result.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');

const server = useRedis();
let url: string;
let client: Celeriac;
let worker: RunningWorker;
let notes: string;

beforeEach(() => {
  url = server.freshDb();
  notes = join(tempFolder(), 'notes');
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
});

async function start(args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<void> {
  worker = await startWorker({ broker: url }, { app: APP, args, env: { POOLS_NOTES: notes, ...env } });
}
const send = (name: string, ...given: unknown[]): Promise<AsyncResult> =>
  client.sendTask(`pools.${name}`, { args: given });
const ended = async (result: AsyncResult, timeout = 120): Promise<unknown> => {
  try {
    return await result.get({ timeout });
  } catch (error) {
    const { excType, excMessage, message } = error as {
      excType?: string;
      excMessage?: readonly unknown[];
      message: string;
    };
    return [excType ?? message, excMessage?.[0]];
  }
};
const read = (): string[] => (existsSync(notes) ? readFileSync(notes, 'utf8').trim().split('\n') : []);
const marks = (): string[] => read().filter((line) => /^m\d+$/.test(line));
interface PoolStats {
  readonly pool: { readonly processes: number[]; readonly 'max-concurrency': number };
}
const stats = async (): Promise<PoolStats> => {
  const answers = (await client.control.inspect({ timeout: 60, limit: 1 }).stats()) as unknown as Record<
    string,
    PoolStats
  >;
  return Object.values(answers)[0] as PoolStats;
};

/**
 * Sends the crashing tasks between 80 acksLate tasks, which must all succeed. Returns the outcomes of the crashing
 * tasks.
 */
async function underLoad(killers: readonly (readonly [name: string, ...args: unknown[]])[]): Promise<unknown[]> {
  const before = await Promise.all(Array.from({ length: 40 }, (_, i) => send('mark', `m${i}`, 0.01)));
  const fatal = await Promise.all(killers.map(([name, ...given]) => send(name, ...given)));
  const after = await Promise.all(Array.from({ length: 40 }, (_, i) => send('mark', `m${40 + i}`, 0.01)));
  const outcomes = await Promise.all(fatal.map((result) => ended(result)));
  const others = await Promise.all([...before, ...after].map((result) => ended(result)));
  expect(others).toEqual(Array.from({ length: 80 }, (_, i) => `m${i}`));
  expect(new Set(marks()).size).toBe(80);
  return outcomes;
}

const lost = (how: string): unknown => [
  'WorkerLostError',
  expect.stringContaining(`Worker exited prematurely: ${how} Job: `),
];

test('prefork: any kind of child process crash fails only the task that caused it', async () => {
  await start(['-P', 'prefork', '-c', '2', '--prefetch-multiplier', '2'], { NODE_OPTIONS: '--max-old-space-size=60' });
  const outcomes = await underLoad([
    ['exit', 3],
    ['segfault'],
    ['stray'],
    ['compute'],
    ['exec'],
    ['memory'],
    ['killed', 'key'],
    ['closes_channel'],
  ]);
  expect(outcomes).toEqual([
    lost('exitcode 3'),
    lost('signal 11 (SIGSEGV)'),
    lost('exitcode 1'),
    ['TimeLimitExceeded', 1],
    ['TimeLimitExceeded', 0.5],
    lost('signal 6 (SIGABRT)'),
    'second time',
    lost('signal 9 (SIGKILL)'),
  ]);
  await until('two processes', async () => (await stats()).pool.processes.length === 2);
  expect(await worker.stop()).toBe(0);
});

test('threads: a thread crash fails only the task that caused it, and the worker keeps running', async () => {
  await start(['-P', 'threads', '-c', '2', '--prefetch-multiplier', '2']);
  const outcomes = await underLoad([
    ['exit', 3],
    ['stray'],
    ['compute'],
    ['exec'],
    ['limited_memory'],
    ['post', 'done'],
    ['post', null],
  ]);
  expect(outcomes).toEqual([
    lost('exitcode 3'),
    lost('exitcode 1'),
    ['TimeLimitExceeded', 1],
    ['TimeLimitExceeded', 0.5],
    ['MemoryError', expect.stringContaining('the task took more than 150 MiB')],
    'posted',
    'posted',
  ]);
  expect(await worker.stop()).toBe(0);
});

test('prefork: when a child process ends, its last output is logged and the programs that its task spawned are killed', async () => {
  await start(['-P', 'prefork', '-c', '1'], { CELERIAC_TERMINATE_GRACE: '0' });
  expect(await ended(await send('last_words', 2000))).toEqual(lost('exitcode 0'));
  await until('the last word', () => worker.output().includes('word 2000.'));
  const file = join(notes, '..', 'pid');
  expect(await ended(await send('program', file))).toEqual(['TimeLimitExceeded', 0.5]);
  const pid = readFileSync(file, 'utf8').trim();
  await until('the program to end', () => !existsSync(`/proc/${pid}`));
  const result = await send('wait_started');
  await until('STARTED', async () => (await result.state()) === 'STARTED');
  await client.control.revoke(result.id, { terminate: true, signal: 'SIGUSR1' });
  await until('REVOKED', async () => (await result.state()) === 'REVOKED');
  expect(worker.output()).not.toContain('Debugger listening');
  expect(await worker.stop()).toBe(0);
});

test.each(['prefork', 'threads'])(
  '%s: a late exception from a finished task does not fail the next task, and the child is then replaced',
  async (pool) => {
    await start(['-P', pool, '-c', '1', '-l', 'info']);
    const pid = await ended(await send('leave_behind'));
    expect(await ended(await send('next'))).toBe(pid);
    await until('the error in the log, and the process replaced', () =>
      /Uncaught exception left behind by task pools\.leave_behind\[[^]* is replaced: /.test(worker.output()),
    );
    expect(await ended(await send('add', 1))).toBe(2);
    expect(await worker.stop()).toBe(0);
  },
  300_000,
);

test('a terminated task frees its slot even if it catches SIGTERM', async () => {
  await start(['-P', 'prefork', '-c', '1'], { CELERIAC_TERMINATE_GRACE: '0' });
  const deaf = await send('catches_term');
  await until('it to listen', () => read().includes('deaf'));
  const next = await send('add', 1);
  await client.control.revoke(deaf.id, { terminate: true, signal: 'SIGTERM' });
  expect(await ended(next)).toBe(2);
  expect(read()).toContain('caught');
  expect(await deaf.state()).toBe('REVOKED');
  expect(await worker.stop()).toBe(0);
});

test('the concurrency limit is never exceeded while --max-tasks-per-child replaces the process after every task', async () => {
  await start(['-P', 'prefork', '-c', '1', '--max-tasks-per-child', '1']);
  // Each task runs long enough for a replacement process to start.
  const sent = await Promise.all(['a', 'b', 'c'].map((id) => send('span', id, 2)));
  await Promise.all(sent.map((result) => ended(result)));
  const spans = read().filter((line) => /^(begin|end) /.test(line));
  expect(spans.map((line) => line.split(' ')[0])).toEqual(['begin', 'end', 'begin', 'end', 'begin', 'end']);
  expect(await worker.stop()).toBe(0);
});

test('with --child-concurrency, a task that exceeds its time limit does not fail other tasks in its process', async () => {
  await start(['-P', 'prefork', '-c', '1', '--child-concurrency', '3']);
  const [neighbour, over] = [await send('mark', 'm1', 1), await send('hard')];
  expect(await ended(over)).toEqual(['TimeLimitExceeded', 0.3]);
  expect(await ended(neighbour)).toBe('m1');
  expect(await ended(await send('limited_memory'))).toEqual(['MemoryError', expect.stringContaining('150 MiB')]);
  expect(await ended(await send('add', 1))).toBe(2);
  expect(await worker.stop()).toBe(0);
});

describe('prefork with CPU-bound tasks', () => {
  test('the worker answers remote control, terminates a task, and replaces its process with a standby process', async () => {
    await start(['-P', 'prefork', '-c', '2']);
    await until('both processes and a spare', () => read().filter((line) => line.startsWith('init ')).length === 3);
    const gate = closedGate();
    const [one, other] = [await send('compute_endless'), await send('compute_gated', gate.path)];
    const active = async (): Promise<{ id: string; worker_pid: number }[]> =>
      Object.values((await client.control.inspect({ timeout: 60, limit: 1 }).active()) as Record<string, []>).flat();
    await until('both to run', async () => (await active()).length === 2);
    const { worker_pid: pid } = (await active()).find(({ id }) => id === one.id) as { worker_pid: number };
    const { processes } = (await stats()).pool;
    expect(processes).toContain(pid);
    const begun = read().map((line) => Number(/^init (\d+)/.exec(line)?.[1]));
    const spare = begun.find((each) => each > 0 && !processes.includes(each));
    await client.control.revoke(one.id, { terminate: true, signal: 'SIGKILL' });
    await until('REVOKED', async () => (await one.state()) === 'REVOKED');
    // The other process is still busy, so this task runs in the spare, which was started in advance.
    expect(await ended(await send('where'))).toEqual([spare, 0]);
    expect(await other.state()).toBe('PENDING');
    gate.open();
    expect(await ended(other)).toBe('done');
    expect(await worker.stop()).toBe(0);
  });

  test('child processes exit when the worker is killed', async () => {
    await start(['-P', 'prefork', '-c', '1']);
    const result = await send('compute_endless');
    const pids = (await stats()).pool.processes;
    await until('it to run', async () => {
      const answers = (await client.control.inspect({ timeout: 60, limit: 1 }).active()) as Record<
        string,
        { id: string }[]
      >;
      return Object.values(answers)
        .flat()
        .some(({ id }) => id === result.id);
    });
    await worker.kill();
    await until('its processes to end', () => pids.every((pid) => !existsSync(`/proc/${pid}`)));
  });
});

test('--max-tasks-per-child and a pool restart replace child processes without losing tasks', async () => {
  await start(['-P', 'prefork', '-c', '2', '--max-tasks-per-child', '5', 'worker_pool_restarts=true']);
  const first = await Promise.all(Array.from({ length: 30 }, () => send('where')));
  const places = (await Promise.all(first.map((result) => ended(result)))) as [number, number][];
  const counts = new Map<number, number>();
  for (const [pid] of places) counts.set(pid, (counts.get(pid) ?? 0) + 1);
  expect(Math.max(...counts.values())).toBe(5);
  expect(counts.size).toBeGreaterThanOrEqual(6);
  const sent = await Promise.all(Array.from({ length: 20 }, (_, i) => send('mark', `m${i}`, 0.05)));
  const before = (await stats()).pool.processes;
  await client.control.poolRestart({ reply: true, timeout: 60, limit: 1 });
  await Promise.all(sent.map((result) => ended(result)));
  expect(new Set(marks()).size).toBe(20);
  await until('other processes', async () => !(await stats()).pool.processes.some((pid) => before.includes(pid)));
  expect(await worker.stop()).toBe(0);
});

test('threads that are stopped while they load modules leak no file descriptors', async () => {
  await start(['-P', 'threads', '-c', '2', 'worker_pool_restarts=true']);
  for (let i = 0; i < 10; i += 1) {
    await client.control.poolRestart({ reply: true, timeout: 60, limit: 1 });
    // Interrupt the loading at a different point each time.
    await sleep(20 * i);
  }
  expect(await ended(await send('add', 1))).toBe(2);
  const fds = `/proc/${worker.pid}/fd`;
  const isModule = (fd: string): boolean => {
    try {
      return /\.m?js$/.test(readlinkSync(join(fds, fd)));
    } catch {
      return false;
    }
  };
  if (existsSync(fds)) await until('all files to be closed', () => !readdirSync(fds).some(isModule));
  expect(await worker.stop()).toBe(0);
});

test('a worker fails to start, and reports the error, if its child processes cannot load the app', async () => {
  await expect(start(['-P', 'prefork', '-c', '2'], { POOLS_CRASH: '1' })).rejects.toThrow('it does not load');
});

test('--autoscale grows the pool under load and shrinks it when idle', async () => {
  await start(['-P', 'prefork', '--autoscale', '3,1'], { AUTOSCALE_KEEPALIVE: '0.5' });
  expect(worker.output()).toContain('.> concurrency: {min=1, max=3} (prefork)');
  const gate = closedGate();
  const results = await Promise.all(Array.from({ length: 12 }, () => send('gated', gate.path)));
  await until('it has grown', async () => (await stats()).pool.processes.length === 3);
  gate.open();
  await Promise.all(results.map((result) => ended(result)));
  await until('it has shrunk', async () => (await stats()).pool.processes.length === 1);
  expect(worker.output()).toMatch(/Scaling up \d processes\./);
  expect(await ended(await send('add', 1))).toBe(2);
  expect(await worker.stop()).toBe(0);
});
