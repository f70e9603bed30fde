/**
 * Ties a position to the arguments for which it was saved. If a retry, snooze or replacement for the next page
 * inherited this page's position, it would skip rows. But a retry that only passes a new token must keep its steps.
 * Only the handler knows which is meant, so other arguments are refused without the option `checkpoint`. A retry that
 * names no arguments gets those of the position, whatever the handler has done to them.
 */
import type { StoredProgress } from '../../../backend/progress.ts';
import { IllegalStateError } from '../../../errors.ts';
import { checkpointFromKwargs } from '../../../protocol/job-message.ts';
import type { TaskContext } from '../../../tasks/context/context.ts';
import { describe } from '../../../tasks/options/row.ts';
import { isRetry, isSuspension, type RetryPlan } from '../../../tasks/outcome/predicates.ts';
import { withoutAutoretry } from '../../../tasks/retry.ts';
import { checkpointOfRun, isEmptyCheckpoint } from '../store/format/checkpoint-format.ts';
import { LOOP_PREFIX, NOTE_PREFIXES, RESULT_PREFIX, STEP_COUNT } from '../store/format/journal-fields.ts';
import type { Progress } from '../store/journal/call-progress.ts';
import type { RunCheckpoint } from './run-checkpoint.ts';
import type { RunStop } from './run-stop.ts';
import { StartArguments } from './start-arguments.ts';

const RETRY_REFUSED =
  "the retry changes the arguments (also by a change in place, or by passing on a default that is no literal), but would inherit the saved position or steps, and so could skip work. Add the option checkpoint: 'keep' to go on from there, or checkpoint: 'clear' to start anew";
const REPLACEMENT_REFUSED =
  "the replacement has another task or other arguments, but would inherit the saved position, and so could skip work. Call replace(signature, { checkpoint: 'keep' }) to go on from there, or with checkpoint: 'clear' to start anew";
const STEPS_NOT_KEPT = "a replacement cannot keep steps. Use retry({ args, checkpoint: 'keep' })";

/** The fields of a finished step, a loop and an open wait. */
const WORK_PREFIXES = [RESULT_PREFIX, LOOP_PREFIX, NOTE_PREFIXES.wait];

export interface NextCallPorts {
  readonly checkpoint: RunCheckpoint;
  readonly stop: RunStop;
  /** The progress as the run uses it. Its `isUsed` shows whether the run has touched its checkpoint or journal. */
  readonly progress: Progress;
  /** Returns a second reader of the same keys, whose reads do not set the run's `isUsed`. */
  readonly reader: () => Progress;
}

export class NextCall {
  readonly #task: TaskContext;
  readonly #ports: NextCallPorts;
  readonly #arguments: StartArguments;

  constructor(task: TaskContext, ports: NextCallPorts) {
    this.#task = task;
    this.#ports = ports;
    this.#arguments = new StartArguments(task);
  }

  /**
   * Prepares the attempt that may follow the run's error, or rejects if there must be none. `retry()` itself cannot do that: it is
   * synchronous, and the handler can still change the arguments afterwards.
   */
  async prepareRetry(error: unknown): Promise<void> {
    const { checkpoint, stop } = this.#ports;
    if (isRetry(error)) checkChoice(error.plan.checkpoint);
    if (!this.#mayHaveProgress || !isRetry(error) || isSuspension(error)) return;
    const { plan, exc } = error;
    if (exc == null && plan.checkpoint === undefined) await checkpoint.beforeNewPass();
    // The comparison fails if the handler has put a cycle into its arguments.
    const isChanged = await this.#arguments.differFromRetry(plan).catch(() => true);
    const mayInherit = isChanged && plan.checkpoint === undefined;
    if (mayInherit) await this.#dropShownProgress();
    const inherits = mayInherit && (await this.#hasSavedWork());
    if (inherits && (plan.args ?? plan.kwargs) === null) return this.#arguments.restore();
    if (isChanged) stop.throwIfGoneOn();
    if (inherits) throw refusal(RETRY_REFUSED);
    if (plan.checkpoint === 'clear') await checkpoint.clear();
  }

  /**
   * Rejects if the replacement would inherit a position by accident, or cannot inherit it.
   * @param isDeleted - true if the checkpoint is deleted by default
   */
  async checkReplacement(signature: object, choice: RetryPlan['checkpoint'], isDeleted: boolean): Promise<void> {
    checkChoice(choice);
    const { stop } = this.#ports;
    const isChanged = (): Promise<boolean> => this.#arguments.differFromReplacement(signature);
    if (stop.reason !== undefined && (await isChanged())) stop.throwIfGoneOn();
    if (choice === 'clear' || (choice !== 'keep' && isDeleted) || !this.#mayHaveProgress) return;
    if (choice !== 'keep') {
      if (!(await isChanged())) return;
      await this.#dropShownProgress();
    }
    const { checkpoint, fields } = await this.#read();
    if (STEP_COUNT in fields) {
      if (choice === 'keep') throw refusal(STEPS_NOT_KEPT);
    } else if (choice !== 'keep' && checkpoint !== null && !isEmptyCheckpoint(checkpoint))
      throw refusal(REPLACEMENT_REFUSED);
  }

  get #mayHaveProgress(): boolean {
    return this.#ports.progress.isUsed || this.#ports.checkpoint.mayBeInherited;
  }

  /**
   * Clears progress that was saved by default. It checks with the second reader first: a read by the run would set
   * `isUsed`, and `#read` would then fail a task that may not access these keys.
   */
  async #dropShownProgress(): Promise<void> {
    const { checkpoint, progress } = this.#ports;
    if (progress.isUsed || (await this.#read()).checkpoint !== null) await checkpoint.beforeOtherArguments();
  }

  async #hasSavedWork(): Promise<boolean> {
    const { checkpoint, fields } = await this.#read();
    // A checkpoint in the message counts as saved work only if the handler has used its checkpoint or journal.
    const given = (): unknown => (this.#ports.progress.isUsed ? checkpointFromKwargs(this.#task.request.kwargs) : null);
    const isWork = (field: string): boolean => WORK_PREFIXES.some((prefix) => field.startsWith(prefix));
    return (
      checkpointOfRun(this.#ports.checkpoint.key, checkpoint, given).data !== null || Object.keys(fields).some(isWork)
    );
  }

  /**
   * Ignores an error unless the run has used its progress. A task that stores nothing must be able to retry without a
   * result backend, or without access to these keys.
   */
  async #read(): Promise<StoredProgress> {
    const reading = this.#ports.reader().readAll();
    return this.#ports.progress.isUsed ? reading : reading.catch(() => ({ checkpoint: null, fields: {} }));
  }
}

/** Refuses an unknown value. If a misspelled `clear` were ignored, the next run would keep the position. */
function checkChoice(choice: unknown): void {
  if (choice != null && choice !== 'keep' && choice !== 'clear')
    throw refusal(`the option checkpoint must be 'keep' or 'clear', not ${describe(choice)}`);
}

function refusal(message: string): IllegalStateError {
  return withoutAutoretry(new IllegalStateError(message));
}
