/**
 * Yields a job and then every change to it, until its work has ended. State changes arrive through the result backend's
 * pub/sub. Changes that are not published, such as a pause request or a dead worker, are detected by polling.
 */
import { Wakeup } from '../util/async/wakeup.ts';
import { isOver, isJobId, type Job } from './job.ts';
import { jsonText } from '../util/values/json-text.ts';
import type { ManagerPorts } from './ports.ts';
import { JobNotFoundError } from '../errors.ts';

const POLL_INTERVAL_MS = 2000;
/** Each read fetches up to 1,000 steps. Without a delay after it, one listener to a busy job would occupy a whole core. */
const DELAY_MS_PER_STEP = 1;

export async function* jobEvents(
  { backend, reader }: ManagerPorts,
  id: string,
  signal?: AbortSignal,
): AsyncGenerator<Job, void, undefined> {
  const [wakeup, delay] = [new Wakeup(), new Wakeup()];
  const wakeAtOnce = (): void => [wakeup, delay].forEach((each) => each.notify());
  const stopping = new AbortController();
  const stop = (): void => {
    stopping.abort();
    wakeAtOnce();
  };
  const watched = new Set<string>();
  const watch = (taskId: string): void => {
    watched.add(taskId);
    void backend
      .wait(taskId, { signal: stopping.signal, onUpdate: () => wakeup.notify() })
      .catch(() => undefined)
      .finally(wakeAtOnce);
  };
  signal?.addEventListener('abort', stop, { once: true });
  if (signal?.aborted === true) stop();
  try {
    let last: string | undefined;
    do {
      const job = isJobId(id) ? await reader.one(id) : null;
      if (job === null) throw new JobNotFoundError(id);
      const text = jsonText(job);
      if (text !== last) {
        last = text;
        yield job;
      }
      if (isOver(job)) return;
      const unwatched = [...new Set([id, job.latest.jobId])].filter((each) => !watched.has(each));
      // After a new subscription, read again at once, because a change may have come before it.
      if (unwatched.length > 0) unwatched.forEach(watch);
      else {
        const delayMs = (job.steps?.length ?? 0) * DELAY_MS_PER_STEP;
        if (delayMs > 0) await delay.wait(delayMs);
        await wakeup.wait(POLL_INTERVAL_MS - delayMs);
      }
    } while (!stopping.signal.aborted);
  } finally {
    signal?.removeEventListener('abort', stop);
    stopping.abort();
  }
}
