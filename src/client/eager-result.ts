/** The result of a task that ran eagerly in the calling process. Counterpart: celery/result.py EagerResult, 5.6.3. */
import type { ErrorIdentity } from '../protocol/values/error-identity.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { PROPAGATE_STATES, REVOKED, SUCCESS } from '../protocol/states.ts';
import { IllegalStateError, TaskRevokedError } from '../errors.ts';
import { AsyncResult } from '../results/async-result.ts';
import { noPorts } from '../results/no-ports.ts';
import type { GetOptions, RevokeOptions } from '../results/result-base.ts';
import { eagerStates } from '../results/result-set.ts';
import { describeError } from '../tasks/outcome/failure.ts';
import { asText } from '../protocol/values/as-text.ts';

export interface EagerEnding {
  readonly id: string;
  readonly name: string;
  /** SUCCESS, FAILURE or REVOKED, or else IGNORED or REJECTED, which result backends never store. */
  readonly state: string;
  /** The task's return value, or the error that it threw. */
  readonly value: unknown;
  readonly exception: ErrorIdentity | null;
  readonly traceback: string | null;
}

const NO_BACKEND = noPorts(() => new IllegalStateError('an eager result has no result backend'));

/** The result of a task that ran in this process, without a worker. */
export class EagerResult<Result = unknown> extends AsyncResult<Result> {
  #outcome: EagerEnding;

  constructor(ending: EagerEnding) {
    super(ending.id, NO_BACKEND);
    this.#outcome = asText(ending);
    eagerStates.set(this, ending.state);
  }

  /** The task's name. */
  get name(): string {
    return this.#outcome.name;
  }

  /**
   * Returns the task's result, or null if the task threw Ignore, Reject or Pause.
   * @throws the task's error, unless `propagate` is false.
   */
  override async get({ propagate = true }: GetOptions = {}): Promise<Result> {
    const { state, value } = this.#outcome;
    if (PROPAGATE_STATES.has(state) && propagate) throw value as Error;
    return (state === SUCCESS || PROPAGATE_STATES.has(state) ? value : null) as Result;
  }

  /** Always returns true, because the task has already run. */
  override async ready(): Promise<boolean> {
    return true;
  }

  override async info(): Promise<unknown> {
    return this.#outcome.value;
  }

  override async meta(): Promise<TaskMeta> {
    const { id, name, state, value, exception, traceback } = this.#outcome;
    return {
      taskId: id,
      status: state,
      result:
        exception === null
          ? value
          : { exc_type: exception.excType, exc_message: exception.excArgs, exc_module: exception.excModule },
      traceback,
      children: [],
      dateDone: null,
      groupId: null,
      parentId: null,
      extra: { name },
    };
  }

  override async forget(): Promise<void> {
    // An eager result has no backend entry to delete.
  }

  /** Replaces the outcome with REVOKED, as in Celery. The task has already run, so nothing is cancelled. */
  override async revoke(_options?: RevokeOptions): Promise<void> {
    const value = new TaskRevokedError('revoked');
    this.#outcome = { ...this.#outcome, state: REVOKED, value, exception: describeError(value), traceback: null };
    eagerStates.set(this, REVOKED);
  }
}
