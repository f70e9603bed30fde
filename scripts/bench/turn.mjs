/**
 * Runs one contender's turn on an empty server: start-up, warm-up, round trips, the measured backlog and memory.
 * Every phase has a deadline, so a failure appears in the report and cannot hang the run. The worker is always killed.
 */
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { ProcessTree } from './process-tree.mjs';
import { percentile } from './stats.mjs';
import { add } from './traffic/add.mjs';
import { DeadlineError, until } from './until.mjs';
import { BullmqWorkload } from './workloads/bullmq.mjs';
import { CeleryWorkload } from './workloads/celery.mjs';
import { DbosWorkload } from './workloads/dbos.mjs';
import { DjangoDbWorkload } from './workloads/django-db.mjs';
import { JobsWorkload } from './workloads/jobs.mjs';

const workloads = {
  celery: CeleryWorkload,
  bullmq: BullmqWorkload,
  dbos: DbosWorkload,
  'django-db': DjangoDbWorkload,
  jobs: JobsWorkload,
};

export const deadlines = { startMs: 40_000, tripsMs: 15_000, drainMs: 120_000, stallMs: 20_000 };

// Lets the worker finish pending acks and timers, so that they do not count toward the next phase.
const SETTLE_MS = 400;

/**
 * Drains a backlog of `count` tasks, optionally of a given kind, and returns the cost.
 * @returns {Promise<{ tasks: number, seconds: number, cpuMicroseconds: number, redisMicroseconds: number }>} CPU per task
 */
export async function drain({ server, workload, tree, count, kind, ...limits }) {
  const { milliseconds = deadlines.drainMs, stallMs = deadlines.stallMs } = limits;
  await workload.reset();
  await workload.stage(count, kind?.());
  await sleep(SETTLE_MS);
  const redisBefore = await server.cpuMicroseconds();
  const receivedBefore = await server.receivedBytes?.();
  const cpuBefore = tree.cpuMicroseconds();
  const start = performance.now();
  await workload.release();
  let last = { completed: 0 };
  let movedAt = start;
  try {
    await until(
      async () => {
        tree.assertAlive();
        const now = await workload.progress();
        // Children are queued behind all parents, so at first only the queue changes.
        if (now.completed !== last.completed || now.queued !== last.queued) movedAt = performance.now();
        else if (performance.now() - movedAt > stallMs) throw new DeadlineError('the next result', stallMs);
        last = now;
        return last.completed >= count && last.idle;
      },
      { what: `a backlog of ${count}`, milliseconds, everyMs: 20 },
    );
  } catch (error) {
    throw new Error(`${error.message} (${last.completed} of ${count} done)`, { cause: error });
  }
  const seconds = (performance.now() - start) / 1000;
  const cpuMicroseconds = (tree.cpuMicroseconds() - cpuBefore) / count;
  const redisMicroseconds = ((await server.cpuMicroseconds()) - redisBefore) / count;
  const receivedBytes = ((await server.receivedBytes?.()) - receivedBefore) / count;
  return { tasks: count, seconds, tasksPerSecond: count / seconds, cpuMicroseconds, redisMicroseconds, receivedBytes };
}

/**
 * Starts the contender's worker on an empty server, and passes it to `use` with its start-up time.
 * @template T
 * @param {(running: { workload: object, tree: ProcessTree, startUpMs: number }) => Promise<T>} use
 */
export async function withWorker(contender, { server, python, traffic = add }, use) {
  await server.flush();
  const workload = new workloads[contender.workload](server, traffic);
  let tree;
  try {
    let startedAt;
    let failed;
    const died = new Promise((_, reject) => (failed = reject));
    const first = workload
      .firstResult(() => {
        startedAt = performance.now();
        tree = new ProcessTree(contender.command({ server, python }));
        void tree.untilDeath().catch(failed);
      }, deadlines.startMs)
      .catch((error) => {
        throw new Error(`${error.message}; worker output: ${tree?.output.slice(-600)}`, { cause: error });
      });
    const firstAt = await Promise.race([first, died]);
    return await use({ workload, tree, startUpMs: firstAt - startedAt });
  } finally {
    await tree?.stop();
    await workload.close();
  }
}

/** @returns {Promise<Record<string, number | string | undefined>>} the figures of one turn */
export function takeTurn(contender, environment, { tasks, trips, warmUp, warmUpTrips }) {
  const count = Math.max(100, Math.round(tasks * contender.pace));
  return withWorker(contender, environment, async ({ workload, tree, startUpMs }) => {
    const { server } = environment;
    await drain({ server, workload, tree, count: Math.max(100, Math.round(warmUp * contender.pace)) });
    await sleep(SETTLE_MS);
    // An idle worker runs different code from a busy one, and the JIT compiler must warm up for it too.
    await workload.trips(warmUpTrips, deadlines.tripsMs);
    const times = await workload.trips(trips, deadlines.tripsMs);
    const promotedBefore = tree.promotedBytes;
    tree.resetPeak();
    const drained = await drain({ server, workload, tree, count });
    await sleep(SETTLE_MS);
    return {
      ...drained,
      tripP50Ms: percentile(times, 50),
      tripP99Ms: percentile(times, 99),
      peakMebibytes: tree.peakMebibytes(),
      promotedBytes: (tree.promotedBytes - promotedBefore) / count,
      processes: tree.size(),
      startUpMs,
      wrong: await workload.verify(count, contender),
    };
  });
}
