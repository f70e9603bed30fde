/** A worker with a heap of 96 MiB drains backlogs whose arguments would not fit into it together. */
import { beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate, type Gate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'large-messages.mjs');
const COUNT = 40;
const TEXT = 'z'.repeat(3e6);
const HOLDING_BACK = 'This worker is holding back';

const server = useRedis();
let url: string;
let client: Celeriac;
let gate: Gate;
beforeEach(() => {
  url = server.freshDb();
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  gate = closedGate();
});

interface Backlog {
  readonly task?: string;
  readonly data?: string | readonly unknown[];
  readonly options?: Parameters<Celeriac['sendTask']>[1];
  readonly args?: readonly string[];
  readonly settings?: Record<string, unknown>;
  /** True if the worker is already waiting when the tasks are sent. */
  readonly isIdle?: boolean;
}

function start({ args = [], settings = {} }: Backlog = {}): Promise<RunningWorker> {
  const env = { NODE_OPTIONS: '--max-old-space-size=96', GATE: gate.path };
  return startWorker({ broker: url }, { app, args, settings, env });
}

const gzip = { compression: 'gzip' } as const;

test.each<[string, Backlog]>([
  ['long strings for an idle worker', { data: 'z'.repeat(1e6), isIdle: true }],
  ['many small objects', { task: 'late', data: Array.from({ length: 50_000 }, () => ({})) }],
  ['gzip', { options: gzip }],
  ['zstd, which is decoded asynchronously', { options: { compression: 'zstd' } }],
  ['tasks with a countdown', { options: { ...gzip, countdown: 1 }, isIdle: true }],
  ['ordered tasks', { task: 'ordered', options: gzip }],
  ['a fair queue', { options: gzip, settings: { celeriac_queue_limits: { celery: { fairBy: 'tenant' } } } }],
  ['pool prefork', { options: gzip, args: ['-P', 'prefork', '-c', '1', '--child-concurrency', '100'] }],
])('the worker holds back, says so once, and runs each task once: %s', async (_name, backlog) => {
  const { task = 'plain', data = TEXT, options, isIdle = false } = backlog;
  const idle = isIdle ? await start(backlog) : undefined;
  const sent = [];
  for (let i = 0; i < COUNT; i += 1)
    sent.push(await client.sendTask<{ turn: number; length: number }>(task, { ...options, args: [data, 'a'] }));
  const worker = idle ?? (await start(backlog));
  await until('the worker to hold back', () => worker.output().includes(HOLDING_BACK));
  gate.open();
  const results = await Promise.all(sent.map((result) => result.get({ timeout: 60 })));
  // Parked tasks that are due may overtake those in the list.
  if (options?.countdown !== undefined) results.sort((a, b) => a.turn - b.turn);
  expect(results).toEqual(sent.map((_, turn) => ({ turn, tenant: 'a', length: data.length })));
  expect(await worker.stop()).toBe(0);
  expect(worker.output().split(HOLDING_BACK)).toHaveLength(2);
});

test('large tasks that wait for their rateLimit leave room for other tasks', async () => {
  gate.open();
  for (let i = 0; i < 10; i += 1) await client.sendTask('rated', { ...gzip, args: [TEXT, 'a'] });
  const other = await client.sendTask('plain', { args: ['small', 'a'] });
  await start();
  expect(await other.get({ timeout: 60 })).toMatchObject({ length: 5 });
});
