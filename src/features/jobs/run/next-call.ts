/**
 * Ties a position to the arguments for which it was saved. If a retry, snooze or replacement for the next page
 * inherited this page's position, it would skip rows. But a retry that only passes a new token must keep its steps.
 * Only the handler knows which is meant, so a change of the arguments is refused without the option `checkpoint`.
 */
import type { StoredProgress } from '../../../backend/progress.ts';
import { IllegalStateError } from '../../../errors.ts';
import { warnOnce } from '../../../log/warn-once.ts';
import { checkpointFromKwargs } from '../../../protocol/job-message.ts';
import { partsOf, type TaskContext } from '../../../tasks/context/context.ts';
import { describe } from '../../../tasks/options/row.ts';
import { isIgnore, isPause, isRetry, isSuspension, type RetryPlan } from '../../../tasks/outcome/predicates.ts';
import { withoutAutoretry } from '../../../tasks/retry.ts';
import { checkpointOfRun, isEmptyCheckpoint } from '../store/format/checkpoint-format.ts';
import { LOOP_PREFIX, NOTE_PREFIXES, RESULT_PREFIX, STEP_COUNT } from '../store/format/journal-fields.ts';
import type { Progress } from '../store/journal/call-progress.ts';
import type { RunCheckpoint } from './run-checkpoint.ts';
import type { RunStop } from './run-stop.ts';
import { StartArguments } from './start-arguments.ts';
import { asText } from '../../../protocol/values/as-text.ts';

const RETRY_REFUSED =
  "changes the arguments (also by a change in place, or by passing on a default that is no literal), but would inherit the saved position or steps, and so could skip work. Add the option checkpoint: 'keep' to go on from there, or checkpoint: 'clear' to start anew";
const REPLACEMENT_REFUSED =
  "the replacement has another task or other arguments, but would inherit the saved position, and so could skip work. Call replace(signature, { checkpoint: 'keep' }) to go on from there, or with checkpoint: 'clear' to start anew";
const STEPS_NOT_KEPT = "a replacement cannot keep steps. Use retry({ args, checkpoint: 'keep' })";
const RESTORED =
  'it has changed its arguments, but an automatic retry gets those that its position or steps belong to. To pass on a change, call task.retry() with the option checkpoint';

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
    if (!this.#mayHaveProgress || isSuspension(error) || isPause(error) || isIgnore(error)) return;
    if (!isRetry(error)) return partsOf(this.#task).task.options.autoretryFor?.length ? this.#restore() : undefined;
    const { plan, exc } = error;
    if (exc == null && plan.checkpoint === undefined) await checkpoint.beforeNewPass();
    const isChanged = await this.#arguments.differFromRetry(plan);
    if (isChanged) stop.throwIfGoneOn();
    if (plan.checkpoint === 'clear') return checkpoint.clear();
    if (!isChanged || plan.checkpoint === 'keep') return;
    await this.#dropShownProgress();
    if (await this.#hasSavedWork()) throw refusal(`the ${plan.snooze ? 'snooze' : 'retry'} ${RETRY_REFUSED}`);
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
   * Undoes the handler's changes to its arguments before an automatic retry. That has no option `checkpoint` to say
   * whether the position still applies, so it gets the arguments for which the position was saved.
   */
  async #restore(): Promise<void> {
    if (!(await this.#arguments.differFromRetry()) || !(await this.#hasSavedWork())) return;
    const { args, kwargs } = asText(await this.#arguments.read());
    Object.assign(this.#task.request, { args, kwargs });
    warnOnce(this.#task, RESTORED);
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
