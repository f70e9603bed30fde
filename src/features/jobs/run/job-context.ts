/**
 * The job features of a run: the pause flag, progress and the job log. It is created when a handler first uses one of them.
 * Counterpart: the base classes of existing Python job managers (save_checkpoint, check_pause_signal,
 * process_with_checkpoints), which use the same Redis keys.
 */
import { partsOf, type TaskContext } from '../../../tasks/context/context.ts';
import { progressData, type ProgressData } from '../store/format/checkpoint-format.ts';
import { isCancelled, metaIfValid } from '../store/format/meta.ts';
import type { JobKeys } from '../store/format/keys.ts';
import { isJobMessage } from '../../../protocol/job-message.ts';
import { JobLog, type JobLogOptions } from './job-log.ts';
import { Pause } from '../../../tasks/outcome/predicates.ts';

export interface JobContextPorts {
  readonly keys: JobKeys;
  readonly isRepeated: JobLogOptions['isRepeated'];
  readonly isHandOverDue: () => false | Promise<boolean>;
  /** Called when the run learns of a pause request. Its handler may then return a partial result. */
  readonly onPauseAsked: () => void;
  readonly saveProgress: (data: ProgressData) => Promise<void>;
}

export class JobContext {
  /** True if the run's last check has found a pause request. */
  hasSeenPause = false;
  readonly #task: TaskContext;
  readonly #ports: JobContextPorts;
  #log: JobLog | undefined;

  constructor(task: TaskContext, ports: JobContextPorts) {
    this.#task = task;
    this.#ports = ports;
  }

  get isJob(): boolean {
    return isJobRun(this.#task);
  }

  /** The job's log, which is stored in Redis in addition to the worker's log. */
  get log(): JobLog {
    const { keys, isRepeated } = this.#ports;
    const { request, logger } = this.#task;
    const values = () => this.#task.values();
    return (this.#log ??= new JobLog({ key: keys.log(request.id), keep: keys.settings, values, logger, isRepeated }));
  }

  /** Resolves when the job's log lines are written to Redis. Undefined if the log was never used. */
  get logWritten(): Promise<void> | undefined {
    return this.#log?.written();
  }

  /**
   * Returns true if a pause was requested: `job:pause:<id>` is set, or an older Python job manager wrote `paused: true`
   * to `job_meta:<id>`. A hand-over counts as one too.
   */
  async isPauseAsked(): Promise<boolean> {
    const isAsked = (await this.#readPauseRequest()) || (await this.#ports.isHandOverDue());
    this.hasSeenPause = isAsked;
    if (isAsked) this.#ports.onPauseAsked();
    return isAsked;
  }

  /** Like `isPauseAsked`, for a pause point or the handler's own check. */
  checkForHandler(): Promise<boolean> {
    partsOf(this.#task).runtime.pausesAt?.();
    return this.isPauseAsked();
  }

  /** @throws Pause if the job was cancelled. The worker ends such a job instead of pausing it. */
  async throwIfCancelled(): Promise<void> {
    const key = this.#ports.keys.meta(this.#task.request.id);
    // The handler has returned, so a read that is refused or aborted must not fail the run.
    const text = await (await this.#task.values()).get(key).catch(() => null);
    if (isCancelled(metaIfValid(text))) throw new Pause();
  }

  async #readPauseRequest(): Promise<boolean> {
    const { keys } = this.#ports;
    const { id } = this.#task.request;
    const [flag, legacy = null] = await (await this.#task.values()).getMany([keys.pause(id), keys.legacyMeta(id)]);
    return flag === '1' || metaIfValid(legacy)?.paused === true;
  }

  /** Saves the progress as the checkpoint, even if it is not due. */
  saveProgressNow(current: number, total: number, extra: Readonly<Record<string, unknown>>): Promise<void> {
    return this.#ports.saveProgress(progressData(current, total, extra));
  }
}

/** Returns true if a run is a job, because of either its message or the task's `job` option. Unlike `task.job`, it allocates nothing. */
export function isJobRun(task: TaskContext): boolean {
  return partsOf(task).task.options.job === true || isJobMessage(task.request.headers, task.request.kwargs);
}
