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

export async function* jobEvents(
  { backend, reader }: ManagerPorts,
  id: string,
  signal?: AbortSignal,
): AsyncGenerator<Job, void, undefined> {
  const wakeup = new Wakeup();
  const stopping = new AbortController();
  const stop = (): void => {
    stopping.abort();
    wakeup.notify();
  };
  const watched = new Set<string>();
  const watch = (taskId: string): void => {
    watched.add(taskId);
    void backend
      .wait(taskId, { signal: stopping.signal, onUpdate: () => wakeup.notify() })
      .catch(() => undefined)
      .finally(() => wakeup.notify());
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
      else await wakeup.wait(POLL_INTERVAL_MS);
    } while (!stopping.signal.aborted);
  } finally {
    signal?.removeEventListener('abort', stop);
    stopping.abort();
  }
}
