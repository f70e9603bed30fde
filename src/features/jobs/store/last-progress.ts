/** Keeps a job's last reported progress in its record, because a failure, retry or pause overwrites the PROGRESS state. */
import type { Backend } from '../../../backend/backend.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import type { JobStore } from './store.ts';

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
 * Call this before a job's state is overwritten. Never rejects.
 *
 * @param continues - the earlier jobs that get this job's outcome, and so its progress too
 */
export function keepLastProgress(ports: Ports, id: string, continues: readonly string[] = []): Promise<void> {
  return withTimeout(MAX_WAIT_MS, keep(ports, id, continues));
}

async function keep({ store, backend }: Ports, id: string, continues: readonly string[]): Promise<void> {
  const { status, result } = await backend.fetch(id);
  if (status !== 'PROGRESS' || !isObjectNotArray(result)) return;
  await Promise.all([id, ...continues].map((each) => storeLastProgress(store, each, result)));
}

export function storeLastProgress(store: JobStore, id: string, progress: Fields): Promise<void> {
  const whole = dumps(progress);
  if (whole.length <= MAX_LENGTH) return store.setRecord(id, { lastProgress: whole });
  const { current, total, percentage, message } = progress;
  const numbers = Object.entries({ current, total, percentage }).filter(([, value]) => typeof value === 'number');
  const text = typeof message === 'string' && { message: message.slice(0, MAX_MESSAGE_LENGTH) };
  return store.setRecord(id, { lastProgress: dumps({ ...Object.fromEntries(numbers), ...text }) });
}
