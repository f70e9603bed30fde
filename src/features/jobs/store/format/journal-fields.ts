/**
 * The stored form of a task's journal: its steps, its cursors, and all its lists but the first. The journal shares the hash
 * `celeriac:job-results:<id>` with the item results of the first list. That hash is copied, expired, exported and deleted
 * together with the checkpoint.
 *
 *   celeriac:steps               the number of steps. Present in every journal
 *   celeriac:run                 a number that grows with each run that writes, and keeps the late writes of earlier runs out
 *   celeriac:step:<n>            a StepRecord as JSON, for the latest 1,000 steps. Numbered, so that the manager can read
 *                                them without the results
 *   celeriac:result:<name>       the result of a finished step. Empty for `undefined`
 *   celeriac:<note>:<name>       what a later run must know of a step besides its result: see StepNotes
 *   celeriac:value:<name>        a value that was sent to the job, as JSON (../lifecycle/job-values.ts)
 *   celeriac:arrival:<name>      when that value came, in Unix milliseconds. Negative if no step was waiting for it. Format 8
 *                                stores none in that case
 *   celeriac:values              the number of those values
 *   celeriac:idle                the milliseconds for which a run must be idle before it is suspended, if not the default
 *   celeriac:version             the task's `version` under which the job has started, if the task has that option
 *   celeriac:format              the stored format of the run that has begun the job. Absent before format 16
 *   celeriac:loop:<path>         the progress of a list or cursor
 *   celeriac:loop:<path>\n<id>   the collected result of an item
 *
 * These are the fields of one call. backend/progress.ts keeps the calls apart that share a task id.
 */
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import type { WaitingStep } from '../../../../protocol/waits.ts';
import type { STEP_STATES } from './step-states.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import { jsonOrNull } from '../../../../util/values/json-text.ts';
import type { JobKeys } from './keys.ts';
import { nullIfCorrupt } from './record.ts';

export const STEP_COUNT = 'celeriac:steps';
export const RUN_FIELD = 'celeriac:run';
export const STEP_PREFIX = 'celeriac:step:';
export const RESULT_PREFIX = 'celeriac:result:';
export const VALUE_PREFIX = 'celeriac:value:';
export const ARRIVAL_PREFIX = 'celeriac:arrival:';
export const VALUE_COUNT = 'celeriac:values';
export const IDLE_FIELD = 'celeriac:idle';
export const VERSION_FIELD = 'celeriac:version';
export const FORMAT_FIELD = 'celeriac:format';
export const LOOP_PREFIX = 'celeriac:loop:';

export const MAX_SHOWN_STEPS = 1000;
/** The name of a note that belongs to no step. */
export const OF_RUN = '';

/** The notes that a step can have. Paths are stored as they are, and the others as JSON. */
export interface StepNotes {
  /** For a name that was used twice, the path of the step or item that used it first. Under the path of a loop, that of the step beside which it started. */
  readonly owner: string;
  /** The path of the nearest item around the step. The step is deleted once that item is saved. */
  readonly item: string;
  /** Under the path of a saved item whose steps stay, because they may belong to another (run/steps/item-steps.ts). */
  readonly held: true;
  /** Set while the step waits. */
  readonly wait: OpenWaitNote;
  /** The failures of a function or of a wait for a value, in the order of the step's starts. */
  readonly failures: readonly StepFailure[];
  /** The calls of a step that is another task, in the order of its starts. */
  readonly calls: readonly ChildCall[];
  /** The last call that has failed. Unlike `calls`, it outlasts a retry. */
  readonly former: FormerCall;
  /** Set from the first failed attempt of a step with retries until its outcome. `atMs` is when the next is due. */
  readonly retry: { readonly retries: number; readonly atMs: number; readonly after: number };
  /** Set once the record of a step that has run beside others is pushed out. */
  readonly rank: Rank & { readonly parent?: string | undefined };
  /** The record of a step that has failed and not finished, once it is pushed out. */
  readonly failed: StepRecord;
  /** Set if the function has returned a result that cannot be stored. It outlasts a retry. */
  readonly unstored: { readonly parentId: string; readonly message: string };
  /** The parts of the step's result whose types JSON lacks. */
  readonly marks: readonly Mark[];
  /** True for a wait whose result was deleted with its item, although its value stays. False if its result is its default. */
  readonly received: boolean;
  /** Has the name OF_RUN. The steps that a pause or shutdown has kept from starting, in a job with stored errors. */
  readonly next: readonly NextStep[];
  /** Has the name OF_RUN. */
  readonly reports: Reports;
  /** Has the name OF_RUN. The task with which a call is replacing itself (run/replacement.ts), and the `version` of the code that chose it. */
  readonly replacement: {
    readonly call: string;
    readonly nesting: number;
    readonly signature: object | null;
    readonly version?: number;
  };
}

export const NOTE_PREFIXES: Readonly<Record<keyof StepNotes, string>> = {
  owner: 'celeriac:owner:',
  item: 'celeriac:item:',
  held: 'celeriac:held:',
  wait: 'celeriac:wait:',
  failures: 'celeriac:failures:',
  calls: 'celeriac:calls:',
  former: 'celeriac:former:',
  retry: 'celeriac:retry:',
  rank: 'celeriac:place:',
  failed: 'celeriac:failed:',
  unstored: 'celeriac:unstored:',
  marks: 'celeriac:sent:',
  received: 'celeriac:received:',
  next: 'celeriac:next:',
  reports: 'celeriac:reports:',
  replacement: 'celeriac:replacement:',
};

/**
 * The path of a part of a stored value, followed by its type (run/lists/stored-values.ts). Without a type, it is the result
 * object of a send. 2.0 knows only those, and takes a type for a key that the value lacks.
 */
export type Mark = readonly (string | MarkedType)[];

export type MarkedType =
  | { readonly type: 'bigint' | 'URL' | 'URLSearchParams' }
  /** `lost` names the fields and getters of a subclass. */
  | { readonly type: 'Set'; readonly lost?: readonly string[] }
  /** A bigint among the keys is a list of its digits. */
  | { readonly type: 'Map'; readonly keys: readonly unknown[]; readonly lost?: readonly string[] }
  | { readonly type: 'Temporal'; readonly name: string; readonly units?: Readonly<Record<string, number>> }
  /** `error` has the form of a thrown one. */
  | { readonly type: 'Error'; readonly error: Pick<Error, 'name' | 'message'>; readonly hasJson: boolean }
  | { readonly type: 'instance'; readonly name: string; readonly getters: readonly string[] };

/** A step that a job has started with `task.step`, `task.call`, `task.sleep` or `task.waitFor`. */
export interface JobStep {
  /** The name that the handler has given to the step. */
  readonly name: string;
  /**
   * The state of the last attempt. A step that waits is `running`. It is `interrupted` if the run ended first, for example
   * in a crash.
   */
  readonly state: (typeof STEP_STATES)[number];
  /** How often the step has started, including in the jobs that this job resumes. Going on after a wait is no start. */
  readonly attempts: number;
  /** Seconds that the last attempt took, including its waits, or null if its end was not recorded. */
  readonly duration: number | null;
  /** The error of a failed step, or of one that waits for its next attempt, as `Type: message`. Null for other steps, and once the job is completed. */
  readonly error: string | null;
  /** For a step that runs another task, the id of its last call. */
  readonly taskId?: string;
  /** The kind of the step's wait: another task, a time or a value. Absent for a function. */
  readonly kind?: WaitingStep['kind'];
  /** Set if the step's value has come, but the job has not run since. */
  readonly hasValue?: true;
  /** When the last attempt started, in ISO 8601. */
  readonly startedAt?: string;
  /** When the sleep ends or the wait times out, in ISO 8601. */
  readonly until?: string;
  /** If a step with retries waits for its next attempt, when that is due, in ISO 8601. */
  readonly retryAt?: string;
  /** The name of the step around this one. */
  readonly parent?: string;
}

/** A step's rank among the outcomes of all steps, which are numbered as they end. */
export interface Rank {
  /** The number of its own outcome. */
  readonly order?: number | undefined;
  /** The last number when it started. An outcome leaves it out if no other step ran beside it. */
  readonly after?: number | undefined;
}

export interface StepRecord extends JobStep, Rank {
  /** True for a function whose run was suspended while it waited. The next run continues its attempt. */
  readonly isSuspended?: true;
  /** The rank of the step's first failure. It outlasts further attempts, for ../resumes/handled-steps.ts. */
  readonly firstFailure?: Rank & { readonly isInItem: boolean };
}

export interface NextStep {
  readonly name: string;
  /** The last order when it was to start. */
  readonly after: number;
  /** The name of the step around it, and the path of the item. */
  readonly parent?: string | undefined;
  readonly item?: string | undefined;
}

/** A wait that has begun. Times are in Unix milliseconds. It has its order before its end if its time has decided that (run/outcomes/due-waits.ts). */
export interface OpenWaitNote extends Rank {
  readonly kind: WaitingStep['kind'];
  readonly sinceMs: number;
  readonly untilMs: number | null;
}

/** The log lines and states that the next run would repeat, by their keys (run/quiet-replay.ts). */
export interface Reports {
  /** The id of the task that has made them. */
  readonly id: string;
  readonly counts: Readonly<Record<string, number>>;
  readonly lastState: string;
}

/** The attempt of a task in which something has happened. */
export interface Attempt {
  readonly retries: number;
  /** The task's id, which changes when its job is resumed. Without it, a failure outlasts that of its job (run/outcomes/stand-ins.ts). */
  readonly parentId?: string | undefined;
}

export interface StepFailure extends Attempt, Rank {
  /** Null unless it is a timeout of `waitFor`: `last` until a step or list has started after it (run/outcomes/timeouts.ts). */
  readonly timeout?: 'last' | 'passed' | null;
  /** The thrown value (run/outcomes/stored-error.ts). */
  readonly error: unknown;
}

/** A call that a step has made to another task. Its attempt is that of the send, or of the failure. */
export interface ChildCall extends Attempt, Rank {
  readonly id: string;
  /** False until the broker has confirmed the message. */
  readonly isSent: boolean;
  /** The time of the send, or the ETA if that is later, in Unix milliseconds. */
  readonly dueMs: number;
  /** The hash of its task and arguments. */
  readonly hash?: string;
  /** Identifies the loaded code, the task id and the attempt that have computed those arguments. */
  readonly author?: string;
  /** True if a unique or debounced task has answered with the id of another caller's call. */
  readonly isJoined?: true;
  /** `timeout` if no outcome has come in time. */
  readonly failure?: 'timeout' | Pick<TaskMeta, 'status' | 'result' | 'traceback'>;
  /** True if that time was the step's own `timeout`, and not `result_expires`. */
  readonly isPastDeadline?: true;
}

export interface FormerCall extends Pick<ChildCall, 'id' | 'hash' | 'isJoined'> {
  /** Until when its failure stays in the result backend, in Unix milliseconds. Null for forever. */
  readonly keptUntilMs: number | null;
}

export interface JournalStore {
  readonly redis: RedisPort;
  readonly keys: JobKeys;
}

/** Returns the last order at a step's start. */
export function startOf({ order = 1, after = order - 1 }: Rank): number {
  return after;
}

/** Returns the names of the steps around a step, innermost first. After a deploy, two can each name the other as its parent. */
export function stepsAround(parent: string | undefined, parentOf: (name: string) => string | undefined): string[] {
  const names: string[] = [];
  for (let name = parent; name !== undefined && !names.includes(name); name = parentOf(name)) names.push(name);
  return names;
}

/** Returns a step as users see it. @param isRunning - true if a worker is running the step's job */
export function shownStep(
  { order: _order, after: _after, firstFailure: _failure, isSuspended, ...step }: StepRecord,
  isRunning: boolean,
): JobStep {
  const isAlive = isRunning || isSuspended === true || (step.kind ?? step.retryAt ?? step.taskId) !== undefined;
  return step.state === 'running' && !isAlive ? { ...step, state: 'interrupted' } : step;
}

/** Returns null for a missing or damaged record. A record never decides whether its step runs, only the order of a replay. */
export function parseStep(text: string | null): StepRecord | null {
  const step = jsonOrNull(text) as StepRecord | null;
  return typeof step?.name === 'string' ? step : null;
}

/** Returns the version under which a job has started, or null if it has neither a stored version nor a journal. */
export async function readStartVersion(store: JournalStore, id: string): Promise<number | null> {
  const [version = null, count = null] = await readFields(store, id, [VERSION_FIELD, STEP_COUNT]);
  return Number(version) || (count === null ? null : 1);
}

/** Returns the latest steps of a job in the order of their first start, or null if it has no journal. */
export async function readSteps(store: JournalStore, id: string): Promise<StepRecord[] | null> {
  const [stored = null] = await readFields(store, id, [STEP_COUNT]);
  if (stored === null) return null;
  const count = Number(stored);
  const length = Math.min(count, MAX_SHOWN_STEPS);
  const fields = Array.from({ length }, (_, i) => `${STEP_PREFIX}${count - length + i}`);
  if (fields.length === 0) return [];
  return (await readFields(store, id, fields)).flatMap((text) => parseStep(text) ?? []);
}

/** Returns those of the steps whose value has been sent to the job. */
export async function answeredAmong<Step extends Pick<JobStep, 'name' | 'kind'>>(
  store: JournalStore,
  id: string,
  steps: readonly Step[],
): Promise<Step[]> {
  const waits = steps.filter(({ kind }) => kind === 'value');
  const fields = waits.map(({ name }) => ARRIVAL_PREFIX + name);
  const arrivals = fields.length === 0 ? [] : await readFields(store, id, fields);
  return waits.filter((_, at) => arrivals[at] != null);
}

export function readFields({ redis, keys }: JournalStore, id: string, fields: string[]): Promise<(string | null)[]> {
  return readHash(redis, keys.results(id), fields);
}

/** A key that another program has overwritten has no fields. */
export async function readHash(redis: RedisPort, key: string, fields: string[]): Promise<(string | null)[]> {
  return ((await redis.command('HMGET', key, ...fields).catch(nullIfCorrupt)) ?? []) as (string | null)[];
}
