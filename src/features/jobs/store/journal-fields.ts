/**
 * The stored form of a task's journal: its steps, its cursors, and all its lists but the first. The journal shares the hash
 * `celeriac:job-results:<id>` with the item results of the first list. Every release copies, expires, exports and deletes
 * that hash together with the checkpoint.
 *
 *   celeriac:steps               the number of steps. Present in every journal
 *   celeriac:step:<n>            a JobStep as JSON. Numbered, so that the manager can read them without the results
 *   celeriac:result:<name>       the result of a finished step. Empty for `undefined`
 *   celeriac:owner:<name>        for a name that was used twice, the path of the step or item that used it first
 *   celeriac:calls:<name>        for a step that is another task, its ChildCalls as JSON
 *   celeriac:loop:<path>         the progress of a list or cursor
 *   celeriac:loop:<path>\n<id>   the collected result of an item
 *
 * These are the fields of one call. backend/progress.ts keeps the calls apart that share a task id.
 */
import { RedisReplyError } from '../../../errors.ts';
import type { TaskMeta } from '../../../protocol/result-meta.ts';
import type { STEP_STATES } from './step-states.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import type { JobKeys } from './keys.ts';

export const STEP_COUNT = 'celeriac:steps';
export const STEP_PREFIX = 'celeriac:step:';
export const RESULT_PREFIX = 'celeriac:result:';
export const OWNER_PREFIX = 'celeriac:owner:';
export const CALLS_PREFIX = 'celeriac:calls:';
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
  /** For a step that runs another task, the id of its last call. */
  readonly taskId?: string;
}

/** A call that a step has made to another task. */
export interface ChildCall {
  readonly id: string;
  /** False until the broker has confirmed the message. */
  readonly isSent: boolean;
  /** The time of the send, or the ETA if that is later, in Unix milliseconds. */
  readonly dueMs: number;
  /** The parent's `retries` when it learned of the failure. */
  readonly retries: number;
  /** The parent's id then. */
  readonly parentId?: string;
  readonly failure?: 'timeout' | Pick<TaskMeta, 'status' | 'result' | 'traceback'>;
}

/** Returns true if the step waits for another task. */
export function waitsForTask(step: JobStep): step is JobStep & { readonly taskId: string } {
  return step.state === 'running' && step.taskId !== undefined;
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
export async function readSteps(
  { redis, keys }: { readonly redis: RedisPort; readonly keys: JobKeys },
  id: string,
): Promise<JobStep[] | null> {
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
