/**
 * Releases memory after a burst of work. V8 collects garbage only while a program allocates, so an idle process would
 * otherwise keep its peak heap size. The setting `celeriac_collect_when_idle` can disable this.
 */
import { getHeapStatistics } from 'node:v8';
import { setInterval } from '../async/timers.ts';

const INTERVAL_MS = 10_000;
/**
 * The process counts as idle if it uses less CPU time than this in one interval. An idle worker's heartbeats and other
 * periodic Redis calls stay below this threshold.
 */
const IDLE_CPU_MS = 250;
/**
 * Larger heaps are not collected, because the collection blocks the event loop for a time that grows with the heap
 * size.
 */
const MAX_HEAP_BYTES = 128 * 1024 * 1024;

/**
 * Runs one garbage collection in the first idle interval after startup or after a busy period. Returns a function that
 * stops the monitoring.
 */
export function collectWhenIdle(collect: () => unknown = collectGarbage): () => void {
  let before = process.cpuUsage();
  let hasWorked = true;
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(before);
    before = process.cpuUsage();
    if ((user + system) / 1000 > IDLE_CPU_MS) hasWorked = true;
    else if (hasWorked) {
      hasWorked = false;
      // Collect garbage, and then restart the CPU measurement. Otherwise the collection's own CPU time could make the
      // next interval look busy, which would trigger another collection.
      void Promise.resolve(collect()).then(() => (before = process.cpuUsage()));
    }
  }, INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/**
 * Forces a garbage collection through an in-process inspector session, which needs no V8 flag and opens no port. Never
 * rejects.
 *
 * @param collected - called right after the collection, before other code can allocate.
 */
export async function collectGarbage(maxHeapBytes = MAX_HEAP_BYTES, collected?: () => void): Promise<void> {
  if (getHeapStatistics().used_heap_size > maxHeapBytes) return;
  try {
    const { Session } = await import('node:inspector');
    const session = new Session();
    session.connect();
    await new Promise<void>((resolve) => {
      session.post('HeapProfiler.collectGarbage', () => {
        collected?.();
        resolve();
      });
    });
    // The `await` above resumes while V8 is still inside the callback that delivers the reply, and the session must not
    // be disconnected from there. Wait for the next event loop iteration.
    await new Promise(setImmediate);
    session.disconnect();
  } catch {
    // Node.js was built without the inspector, or the permission model forbids it. Skip the collection.
  }
}
