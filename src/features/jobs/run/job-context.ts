/**
 * The job features of a run: the pause flag, progress and the job log. It is created when a handler first uses one of them.
 * Counterpart: the base classes of existing Python job managers (save_checkpoint, check_pause_signal,
 * process_with_checkpoints), which use the same Redis keys.
 */
import type { KeyValue } from '../../../backend/key-value.ts';
import { progressData, type ProgressData } from '../store/format/checkpoint-format.ts';
import { isCancelled, readMeta } from '../store/format/meta.ts';
import type { JobKeys } from '../store/format/keys.ts';
import { isJobMessage } from '../../../protocol/job-message.ts';
import { JobLog, type JobLogOptions } from './job-log.ts';
import { Pause } from '../../../tasks/outcome/predicates.ts';
import type { TaskRequest } from '../../../tasks/outcome/request.ts';
import type { TaskLogger } from '../../../tasks/outcome/task-logger.ts';

export interface JobContextPorts {
  readonly request: TaskRequest;
  readonly keys: JobKeys;
  readonly values: () => KeyValue | Promise<KeyValue>;
  readonly logger: TaskLogger;
  readonly isRepeated: JobLogOptions['isRepeated'];
  /** The value of the task's `job` option. */
  readonly isJobTask: boolean;
  /** Called before a check that the handler makes itself. */
  readonly beforeCheck: () => void;
  readonly isHandOverDue: () => false | Promise<boolean>;
  /** Called when the run learns of a pause request. Its handler may then return a partial result. */
  readonly onPauseAsked: () => void;
  readonly saveProgress: (data: ProgressData) => Promise<void>;
}

export class JobContext {
  /** True if the run's last check has found a pause request. */
  hasSeenPause = false;
  readonly #ports: JobContextPorts;
  #log: JobLog | undefined;

  constructor(ports: JobContextPorts) {
    this.#ports = ports;
  }

  /** True if the run is a job, because of either its message or the task's `job` option. */
  get isJob(): boolean {
    const { request, isJobTask } = this.#ports;
    return isJobTask || isJobMessage(request.headers, request.kwargs);
  }

  /** The job's log, which is stored in Redis in addition to the worker's log. */
  get log(): JobLog {
    const { keys, request, values, logger, isRepeated } = this.#ports;
    this.#log ??= new JobLog({ key: keys.log(request.id), keep: keys.settings, values, logger, isRepeated });
    return this.#log;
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
    this.#ports.beforeCheck();
    return this.isPauseAsked();
  }

  /** @throws Pause if the job was cancelled. The worker ends such a job instead of pausing it. */
  async throwIfCancelled(): Promise<void> {
    const { keys, request, values } = this.#ports;
    const key = keys.meta(request.id);
    // The handler has returned, so a read that is refused or aborted must not fail the run.
    const text = await (await values()).get(key).catch(() => null);
    if (isCancelled(metaIfValid(key, text))) throw new Pause();
  }

  async #readPauseRequest(): Promise<boolean> {
    const { keys, request, values } = this.#ports;
    const legacyKey = keys.legacyMeta(request.id);
    const [flag, legacy = null] = await (await values()).getMany([keys.pause(request.id), legacyKey]);
    return flag === '1' || metaIfValid(legacyKey, legacy)?.paused === true;
  }

  /** Saves the progress as the checkpoint, even if it is not due. */
  saveProgressNow(current: number, total: number, extra: Readonly<Record<string, unknown>>): Promise<void> {
    return this.#ports.saveProgress(progressData(current, total, extra));
  }
}

function metaIfValid(key: string, text: string | null): ReturnType<typeof readMeta> {
  try {
    return readMeta(key, text);
  } catch {
    return null; // Corrupt JSON is reported elsewhere: by the job manager, and by the worker.
  }
}
