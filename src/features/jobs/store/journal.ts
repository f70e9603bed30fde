/**
 * The stored form of a task's journal: its steps, its cursors, and all its lists but the first. The journal shares the hash
 * `celeriac:job-results:<id>` with the item results of the first list. Every release copies, expires, exports and deletes
 * that hash together with the checkpoint.
 *
 *   celeriac:steps               the number of steps. Present in every journal
 *   celeriac:step:<n>            a JobStep as JSON. Numbered, so that the manager can read them without the results
 *   celeriac:result:<name>       the result of a finished step. Empty for `undefined`
 *   celeriac:owner:<name>        for a name that was used twice, the path of the step or item that used it first
 *   celeriac:loop:<path>         the progress of a list or cursor
 *   celeriac:loop:<path>\n<id>   the collected result of an item
 */
import type { KeyValue } from '../../../backend/key-value.ts';
import { RedisReplyError } from '../../../errors.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { JobKeys } from './keys.ts';
import type { STEP_STATES } from './step-states.ts';
import type { JobStore } from './store.ts';

export const STEP_COUNT = 'celeriac:steps';
export const STEP_PREFIX = 'celeriac:step:';
export const RESULT_PREFIX = 'celeriac:result:';
export const OWNER_PREFIX = 'celeriac:owner:';
export const LOOP_PREFIX = 'celeriac:loop:';

const MAX_SHOWN_STEPS = 1000;

/** A step that a job has started with `task.step`. */
export interface JobStep {
  /** The first argument of `task.step`. */
  readonly name: string;
  /** The state of the last attempt. It is `interrupted` if the run ended first, for example in a crash. */
  readonly state: (typeof STEP_STATES)[number];
  /** How often the step has started, including in the jobs that this job resumes. */
  readonly attempts: number;
  /** Seconds that the last attempt took, or null if its end was not recorded. */
  readonly duration: number | null;
  /** The error of a failed step, as `Type: message`, otherwise null. */
  readonly error: string | null;
}

/** Returns null for a missing or damaged record. Records are only displayed, and do not decide what runs. */
export function parseStep(text: string | null): JobStep | null {
  try {
    const step = JSON.parse(text ?? 'null') as JobStep | null;
    return typeof step?.name === 'string' ? step : null;
  } catch {
    return null;
  }
}

/** Returns the latest steps of a job in the order of their first start, or null if it has no journal. */
export async function readSteps({ redis, keys }: JobStore, id: string): Promise<JobStep[] | null> {
  const stored = await redis.command('HGET', keys.results(id), STEP_COUNT).catch((error: unknown) => {
    if (error instanceof RedisReplyError && error.reply === 'WRONGTYPE') return null;
    throw error;
  });
  if (stored === null) return null;
  const count = Number(stored);
  const length = Math.min(count, MAX_SHOWN_STEPS);
  const fields = Array.from({ length }, (_, i) => `${STEP_PREFIX}${count - length + i}`);
  if (fields.length === 0) return [];
  const texts = (await redis.command('HMGET', keys.results(id), ...fields)) as (string | null)[];
  return texts.flatMap((text) => parseStep(text) ?? []);
}

/** Deletes a task's journal and checkpoint before another call takes its id. A task without a journal keeps its checkpoint. */
export async function discardJournal(values: KeyValue, keys: JobKeys, id: string): Promise<void> {
  const fields = await values.getFields(keys.results(id)).catch((error: unknown) => {
    // An application that uses no steps needs no access to the key.
    if (errorMessage(error).includes('NOPERM')) return {};
    throw error;
  });
  if (STEP_COUNT in fields) await values.delete(keys.checkpoint(id), keys.results(id));
}
