/**
 * Entry of the lease thread. Every few seconds it renews the lease and the scores of the holds, on its own connection,
 * whatever the main thread is doing. It ends the process if the main event loop is blocked beyond its limit, since a lease
 * renewed for a dead loop would keep its messages for ever.
 */
import { writeSync } from 'node:fs';
import { parentPort, Worker, workerData } from 'node:worker_threads';
import { openRedis } from '../../redis/connection/connection.ts';
import { untiring } from '../../redis/base/options.ts';
import { endProcess } from '../../util/system/end-process.ts';
import type { LeaseOrder, LeaseThreadData } from './lease-manager.ts';
import { LeaseRenewal, type LeaseReport } from './lease-renewal.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

const data = workerData as LeaseThreadData;
const { leaseSeconds, intervalSeconds, beat, blockLimitSeconds: limit } = data;
// Never gives up, and retries often: after an outage every lease is expired until it is renewed.
const redis = openRedis(data.connection.target, {
  ...untiring(data.connection.options),
  backoff: { startMs: 0, stepMs: 500, maxMs: 2000, jitter: 0.25 },
  // A connection that the network dropped silently must be replaced before the lease runs out.
  probeAfterMs: Math.min(5000, (leaseSeconds * 1000) / 6),
});
const report = (what: LeaseReport): void => parentPort?.postMessage(what);
redis.on('retrying', (_delayMs, _attempt, error) => {
  report({ kind: 'connection', failure: error?.message ?? 'the server closed the connection' });
});
redis.on('ready', () => report({ kind: 'connection', failure: null }));
const renewal = new LeaseRenewal(redis, data, report);
let isStopped = false;
let lastBeat = Atomics.load(beat, 0);
let lastBeatAt = Date.now();
let watchedAt = Date.now();
let timer: NodeJS.Timeout | undefined;
let deputy: Worker | undefined;
/** Two beats, which are 500 ms apart. */
const DEPUTY_AFTER_MS = 1000;

function watchLoop(): void {
  const now = Date.now();
  const current = Atomics.load(beat, 0);
  // This thread stalled too, so the whole process was stopped (SIGSTOP, a suspended machine) and its loop is not to blame.
  const wholeProcessStopped = now - watchedAt > 5000;
  watchedAt = now;
  if (current !== lastBeat || wholeProcessStopped) {
    lastBeat = current;
    lastBeatAt = now;
    void deputy?.terminate();
    deputy = undefined;
    return;
  }
  if (now - lastBeatAt >= DEPUTY_AFTER_MS) startDeputy();
  const blocked = (now - lastBeatAt) / 1000;
  if (blocked <= limit) return;
  // Written synchronously to the descriptor, since the main thread's streams and logger may be what is stuck.
  try {
    writeSync(
      2,
      `CRITICAL: the event loop of process ${process.pid} has been blocked for ${Math.round(blocked)} s, over its limit of ${limit} s. ` +
        `Ending the process; what it holds goes back to the queues within ${leaseSeconds} s. ` +
        `CPU-bound tasks belong into --pool prefork or threads (setting celeriac_loop_block_limit).\n`,
    );
  } catch {
    // The pipe is closed, or the disk is full.
  }
  endProcess();
  // The process survived. Stop renewing, so that other members recover its holds.
  void stop();
}

/** Starts the thread that answers remote control while the event loop is blocked. */
function startDeputy(): void {
  if (deputy !== undefined || data.deputy === undefined || isStopped) return;
  const started = new Worker(new URL(data.deputy.module), { workerData: data.deputy.data, name: 'celeriac-deputy' });
  deputy = started;
  // A failed deputy only misses some answers. The next check starts another.
  started.on('error', () => undefined);
  started.on('exit', () => {
    if (deputy === started) deputy = undefined;
  });
  started.unref();
}

async function tick(): Promise<void> {
  watchLoop();
  await renewal.renew();
  if (!isStopped) timer = setTimeout(() => void tick(), intervalSeconds * 1000);
}

/** A function, because the compiler would assume that `isStopped` cannot change during an await. */
function hasStopped(): boolean {
  return isStopped;
}

async function stop(): Promise<void> {
  isStopped = true;
  clearTimeout(timer);
  void deputy?.terminate();
  await redis.close();
  parentPort?.close();
}

parentPort?.on('message', (order: LeaseOrder) => {
  if (order.kind === 'update') renewal.lease = order.lease;
  else void stop();
});

// A beat that stalls between renewals is seen within a second, not within a whole interval.
setInterval(watchLoop, 1000).unref();
try {
  await redis.connect();
  await tick();
} catch (error) {
  // A worker that is stopped as soon as it has started closes the connection that is being made.
  if (!hasStopped()) throw error;
}
