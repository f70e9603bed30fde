/** Keeps a job's last reported progress in its record, because a failure, retry or wait replaces the PROGRESS state. */
import type { Backend } from '../../../../backend/backend.ts';
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import { dumps } from '../../../../protocol/serializers/json.ts';
import { READY_STATES, STARTED, WAITING_STATES } from '../../../../protocol/states.ts';
import { withTimeout } from '../../../../util/async/with-timeout.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import type { JobStore } from '../access/store.ts';
import type { RecordChanges } from '../format/record.ts';

interface Ports {
  readonly store: JobStore;
  readonly backend: Backend;
}

/** Lists read the whole record, so of a longer report only the usual fields are kept. */
const MAX_LENGTH = 16_384;
const MAX_MESSAGE_LENGTH = 1000;
/** The progress is only displayed, so it must not hold up an outcome. */
const MAX_WAIT_MS = 2000;
const CELERY_STATES: ReadonlySet<string> = new Set([...WAITING_STATES, STARTED, ...READY_STATES]);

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
    await Promise.all([id, ...continues].map((each) => store.setRecord(each, progressFields(result))));
  };
  await withTimeout(MAX_WAIT_MS, keep());
  return state;
}

/** Returns the fields of the record that keep this progress. */
export function progressFields(progress: unknown): RecordChanges {
  if (!isObjectNotArray(progress)) return {};
  // Another result serializer can store values that JSON cannot.
  const whole = tryOr(() => dumps(progress), undefined);
  if (whole !== undefined && whole.length <= MAX_LENGTH) return { lastProgress: whole };
  const { current, total, percentage, message } = progress;
  const numbers = Object.entries({ current, total, percentage }).filter(([, value]) => typeof value === 'number');
  const text = typeof message === 'string' && { message: message.slice(0, MAX_MESSAGE_LENGTH) };
  return { lastProgress: dumps({ ...Object.fromEntries(numbers), ...text }) };
}

/**
 * Returns the progress with which a job pauses: that of its state, or else that of its run, whose write may have been dropped,
 * or else the data of a state of its own, such as IMPORTING.
 */
export function progressAtPause(task: TaskMeta | Error, ofRun: unknown): unknown {
  if (task instanceof Error || CELERY_STATES.has(task.status)) return ofRun;
  return task.status === 'PROGRESS' ? task.result : (ofRun ?? task.result);
}
