/** Keeps a job's last reported progress in its record, because a failure, retry or pause overwrites the PROGRESS state. */
import type { Backend } from '../../../../backend/backend.ts';
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import { dumps } from '../../../../protocol/serializers/json.ts';
import { withTimeout } from '../../../../util/async/with-timeout.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import type { JobStore } from '../access/store.ts';

type Fields = Readonly<Record<string, unknown>>;

interface Ports {
  readonly store: JobStore;
  readonly backend: Backend;
}

/** Lists read the whole record, so of a longer report only the usual fields are kept. */
const MAX_LENGTH = 16_384;
const MAX_MESSAGE_LENGTH = 1000;
/** The progress is only displayed, so it must not hold up an outcome. */
const MAX_WAIT_MS = 2000;

/**
 * Call this before a job's state is overwritten. Returns that state, unless it could not be read in time. Never rejects.
 *
 * @param continues - the earlier jobs that get this job's outcome, and so its progress too
 */
export async function keepLastProgress(
  { store, backend }: Ports,
  id: string,
  continues: readonly string[] = [],
): Promise<TaskMeta | undefined> {
  let state: TaskMeta | undefined;
  const keep = async (): Promise<void> => {
    const { status, result } = (state = await backend.fetch(id));
    if (status !== 'PROGRESS' || !isObjectNotArray(result)) return;
    await Promise.all([id, ...continues].map((each) => storeLastProgress(store, each, result)));
  };
  await withTimeout(MAX_WAIT_MS, keep());
  return state;
}

export function storeLastProgress(store: JobStore, id: string, progress: Fields): Promise<void> {
  const whole = dumps(progress);
  if (whole.length <= MAX_LENGTH) return store.setRecord(id, { lastProgress: whole });
  const { current, total, percentage, message } = progress;
  const numbers = Object.entries({ current, total, percentage }).filter(([, value]) => typeof value === 'number');
  const text = typeof message === 'string' && { message: message.slice(0, MAX_MESSAGE_LENGTH) };
  return store.setRecord(id, { lastProgress: dumps({ ...Object.fromEntries(numbers), ...text }) });
}
