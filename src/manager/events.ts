/**
 * Yields a job and then every change to it, until the job finishes. State changes arrive through the result backend's
 * pub/sub. Changes that are not published, such as a pause request or a dead worker, are detected by polling.
 */
import type { Backend } from '../backend/backend.ts';
import { FINAL_STATUSES } from '../jobs/status.ts';
import { Nudge } from '../util/async/wakeup.ts';
import type { Job } from './job.ts';
import { jsonText } from '../util/values/json-text.ts';

const LOOK_EVERY_MS = 2000;

export interface EventPorts {
  readonly backend: Backend;
  readonly read: () => Promise<Job>;
}

export async function* jobEvents(
  { backend, read }: EventPorts,
  id: string,
  signal?: AbortSignal,
): AsyncGenerator<Job, void, undefined> {
  const nudge = new Nudge();
  const ending = new AbortController();
  const stop = (): void => {
    ending.abort();
    nudge.give();
  };
  signal?.addEventListener('abort', stop, { once: true });
  if (signal?.aborted === true) stop();
  try {
    const first = await read();
    let last = jsonText(first);
    yield first;
    if (FINAL_STATUSES.has(first.status)) return;
    const heard = backend
      .wait(id, { signal: ending.signal, onUpdate: () => nudge.give() })
      .catch(() => undefined)
      .finally(() => nudge.give());
    void heard;
    while (!ending.signal.aborted) {
      const job = await read();
      const text = jsonText(job);
      if (text !== last) {
        last = text;
        yield job;
      }
      if (FINAL_STATUSES.has(job.status)) return;
      await nudge.wait(LOOK_EVERY_MS);
    }
  } finally {
    signal?.removeEventListener('abort', stop);
    ending.abort();
  }
}
