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
import { setFlagsFromString } from 'node:v8';
import type { LeaseCommand, LeaseThreadData } from './lease-manager.ts';
import { LeaseRenewal, type LeaseReport } from './lease-renewal.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

const data = workerData as LeaseThreadData;
const { leaseSeconds, intervalSeconds, heartbeat, blockLimit } = data;
// Reconnect forever, with short delays. After a long Redis outage every worker's lease has expired, and other workers
// wait only one lease duration before they declare this one dead and requeue its messages. The renewal must get through
// before then.
const redis = openRedis(data.connection.target, {
  ...withUnlimitedRetries(data.connection.options),
  backoff: { startMs: 0, stepMs: 500, maxMs: 2000, jitter: 0.25 },
  // If Redis does not reply, test the connection after at most a sixth of the lease duration. That leaves time to
  // replace a silently dropped connection before the lease expires.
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
let lastLimit = Atomics.load(blockLimit, 0);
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
  const limit = Atomics.load(blockLimit, 0);
  // This function runs every second. A gap of over 5 s means that this thread was not running either, so the whole
  // process was suspended (SIGSTOP, machine sleep). That must not count as a blocked event loop, which would get the
  // process killed.
  const wholeProcessStopped = now - watchedAt > 5000;
  watchedAt = now;
  if (current !== lastBeat || limit !== lastLimit || wholeProcessStopped) {
    lastBeat = current;
    lastLimit = limit;
    lastBeatAt = now;
    void responder?.terminate();
    responder = undefined;
    return;
  }
  if (now - lastBeatAt >= RESPONDER_AFTER_MS) startResponder();
  const blocked = (now - lastBeatAt) / 1000;
  if (blocked <= limit) return;
  // Write directly to stderr's file descriptor. In a worker thread, `process.stderr` and the logger go through the main
  // thread, which is blocked.
  try {
    writeSync(
      2,
      `CRITICAL: the event loop of process ${process.pid} has been blocked for ${Math.round(blocked)} s, over its limit of ${limit} s. ` +
        `Ending the process; its unacknowledged messages will be requeued within ${leaseSeconds} s. ` +
        `Run CPU-bound tasks with --pool prefork or threads (setting celeriac_loop_block_limit).\n`,
    );
  } catch {
    // The write fails if stderr is a closed pipe or the disk is full. Ignore that, so that the process is still killed
    // below.
  }
  endProcess();
  // In case the process survives `endProcess`, stop renewing its lease. Other workers then declare it dead and requeue
  // its messages.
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
  // Ignore errors in the responder thread: an unhandled one would end this thread too, and with it the lease renewals.
  // Only some remote-control replies are missed, because `watchLoop` starts a new responder within a second.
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
  // Stop the message port from keeping this thread alive, so that it can exit. `close()` would do that too, but Deno's
  // `parentPort` does not have it.
  parentPort?.unref();
}

parentPort?.on('message', (command: LeaseCommand) => {
  if (command.kind === 'update') renewal.lease = command.lease;
  else void stop();
});

// Check every second whether the main thread's event loop is still running. `tick` checks too, but only once per lease
// renewal, which can be many seconds apart.
setInterval(watchLoop, 1000).unref();
try {
  await redis.connect();
  await tick();
} catch (error) {
  // If the worker is stopped right after startup, `stop` closes the connection while it is being opened, and `connect`
  // rejects. Ignore the error in that case only.
  if (!hasStopped()) throw error;
}

/** Kills the whole process immediately, without its main thread. Returns only if every method has failed. */
function endProcess(): void {
  process.kill(process.pid, 'SIGKILL');
  // SIGKILL had no effect, so this process is PID 1 (in a container without an init process): the kernel ignores a
  // SIGKILL that PID 1 sends to itself. It does not ignore a CPU trap, so crash the process with `%SystemBreak`, a V8
  // intrinsic that executes a breakpoint instruction.
  try {
    setFlagsFromString('--allow-natives-syntax');
    // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call -- no other syntax reaches it
    new Function('%SystemBreak()')();
  } catch {
    // This version of V8 does not support `%SystemBreak`. There is no other way to kill the process, so return to the
    // caller.
  }
}
