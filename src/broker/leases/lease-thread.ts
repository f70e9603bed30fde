/**
 * Entry point of the lease thread. Every few seconds it renews the worker's lease (its liveness deadline in Redis) and
 * the timestamps of its unacknowledged messages. It has its own connection, so it does not depend on the main thread.
 * It kills the process if the main event loop is blocked beyond the limit, because otherwise a hung worker would keep
 * its messages forever.
 */
import { writeSync } from 'node:fs';
import { parentPort, Worker, workerData } from 'node:worker_threads';
import { openRedis } from '../../redis/connection/connection.ts';
import { withUnlimitedRetries } from '../../redis/base/options.ts';
import { endProcess } from '../../util/system/end-process.ts';
import type { LeaseCommand, LeaseThreadData } from './lease-manager.ts';
import { LeaseRenewal, type LeaseReport } from './lease-renewal.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

const data = workerData as LeaseThreadData;
const { leaseSeconds, intervalSeconds, heartbeat, blockLimitSeconds: limit } = data;
// Reconnect forever, with short delays. After an outage the lease has expired, and must be renewed before other workers
// declare this one dead.
const redis = openRedis(data.connection.target, {
  ...withUnlimitedRetries(data.connection.options),
  backoff: { startMs: 0, stepMs: 500, maxMs: 2000, jitter: 0.25 },
  // Probe early, so that a silently dropped connection is replaced before the lease expires.
  probeAfterMs: Math.min(5000, (leaseSeconds * 1000) / 6),
});
const report = (message: LeaseReport): void => parentPort?.postMessage(message);
redis.on('retrying', (_delayMs, _attempt, error) => {
  report({ kind: 'connection', failure: error?.message ?? 'the server closed the connection' });
});
redis.on('ready', () => report({ kind: 'connection', failure: null }));
const renewal = new LeaseRenewal(redis, data, report);
let isStopped = false;
let lastBeat = Atomics.load(heartbeat, 0);
let lastBeatAt = Date.now();
let watchedAt = Date.now();
let timer: NodeJS.Timeout | undefined;
let responder: Worker | undefined;
/**
 * How long the main event loop must be blocked before a separate thread answers remote control: two missed heartbeats,
 * 500 ms apart.
 */
const RESPONDER_AFTER_MS = 1000;

function watchLoop(): void {
  const now = Date.now();
  const current = Atomics.load(heartbeat, 0);
  // If this thread stalled too, the whole process was suspended (SIGSTOP, machine sleep), and the event loop is not at
  // fault.
  const wholeProcessStopped = now - watchedAt > 5000;
  watchedAt = now;
  if (current !== lastBeat || wholeProcessStopped) {
    lastBeat = current;
    lastBeatAt = now;
    void responder?.terminate();
    responder = undefined;
    return;
  }
  if (now - lastBeatAt >= RESPONDER_AFTER_MS) startResponder();
  const blocked = (now - lastBeatAt) / 1000;
  if (blocked <= limit) return;
  // Write directly to stderr's file descriptor, because the main thread's streams and logger may be blocked.
  try {
    writeSync(
      2,
      `CRITICAL: the event loop of process ${process.pid} has been blocked for ${Math.round(blocked)} s, over its limit of ${limit} s. ` +
        `Ending the process; its unacknowledged messages will be requeued within ${leaseSeconds} s. ` +
        `Run CPU-bound tasks with --pool prefork or threads (setting celeriac_loop_block_limit).\n`,
    );
  } catch {
    // Ignore a closed pipe or a full disk. The process must still be killed.
  }
  endProcess();
  // If the process survived the kill, stop renewing, so that other workers recover its messages.
  void stop();
}

/** Starts the thread that responds to remote control while the event loop is blocked. */
function startResponder(): void {
  if (responder !== undefined || data.fallbackResponder === undefined || isStopped) return;
  const started = new Worker(new URL(data.fallbackResponder.module), {
    workerData: data.fallbackResponder.data,
    name: 'celeriac-deputy',
  });
  responder = started;
  // If the responder thread fails, only some remote-control replies are missed. The next event loop check starts a new
  // one.
  started.on('error', () => undefined);
  started.on('exit', () => {
    if (responder === started) responder = undefined;
  });
  started.unref();
}

async function tick(): Promise<void> {
  watchLoop();
  await renewal.renew();
  if (!isStopped) timer = setTimeout(() => void tick(), intervalSeconds * 1000);
}

/** Wraps `isStopped` in a function, because TypeScript would otherwise assume that it cannot change across an await. */
function hasStopped(): boolean {
  return isStopped;
}

async function stop(): Promise<void> {
  isStopped = true;
  clearTimeout(timer);
  void responder?.terminate();
  await redis.close();
  // Let the thread exit. Deno's `parentPort` has no `close`.
  parentPort?.unref();
}

parentPort?.on('message', (command: LeaseCommand) => {
  if (command.kind === 'update') renewal.lease = command.lease;
  else void stop();
});

// Check the heartbeat every second, so that a blocked event loop is detected without waiting for the next renewal.
setInterval(watchLoop, 1000).unref();
try {
  await redis.connect();
  await tick();
} catch (error) {
  // Stopping the worker right after startup closes the connection while it is being opened. That error is expected.
  if (!hasStopped()) throw error;
}
