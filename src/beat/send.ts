/** Sends the tasks of due entries. Counterpart: Scheduler.apply_entry and apply_async of celery/beat.py, 5.6.3. */
import { randomUUID } from 'node:crypto';
import { explainError } from '../broker/base/error-hints.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import { MarkPool, SEND_MARK } from '../broker/routing/send-marks.ts';
import type { CoreApp } from '../client/app.ts';
import { zoneOf } from '../config/zone.ts';
import { RedisReplyError } from '../errors.ts';
import { sentences } from '../log.ts';
import { isOutage } from '../redis/base/classify-error.ts';
import { toWireOptions } from '../tasks/options/send-options.ts';
import type { DueEntry, Headers } from '../tasks/tracing/instrument.ts';
import { instrumentDue } from '../tasks/tracing/instruments.ts';
import { OutageLog } from '../util/async/outage-log.ts';
import { errorMessage } from '../util/values/error-message.ts';
import type { EntryDefinition } from './entry.ts';
import type { Run } from './run.ts';

/** Delay before beat tries again to send a due task that it could not send because the broker was unavailable. */
export const RETRY_SECONDS = 1;

export class EntrySender {
  readonly #app: CoreApp;
  readonly #outage: OutageLog;
  readonly #marks = new MarkPool();

  constructor(app: CoreApp) {
    this.#app = app;
    this.#outage = new OutageLog(app.logger);
  }

  /** Begins a run. Its mark reuses the name of a finished run's mark, with a higher number. */
  begin(now: number): Run {
    return { taskId: randomUUID(), mark: this.#marks.acquire(), at: now, isInherited: false };
  }

  /**
   * Sends the task of an entry. If the task is registered in this app, its options are the defaults for the entry's
   * options. Other tasks are sent by name. With `task_always_eager`, a registered task runs in this process, as in
   * Celery.
   *
   * Differs from Celery: if the broker is unavailable, the entry stays due and the run is not lost.
   *
   * @returns false if the broker is unavailable, in which case the caller should send the same run again after RETRY_SECONDS. Returns
   * true if the task was sent, or if it failed permanently (which is logged).
   */
  async send(entry: EntryDefinition, run: Run): Promise<boolean> {
    const { logger } = this.#app;
    if (!this.#outage.isActive) logger.info(sentences.dueTask(entry.name, entry.task));
    try {
      const id = await instrumentDue(this.#dueOf(entry), (headers) =>
        publishEntry(this.#app, withRun(entry, run), headers),
      );
      this.logRecovery();
      logger.debug(sentences.dueTaskSent(entry.task, id));
    } catch (error) {
      if (isOutage(error)) {
        this.logOutage(error);
        return false;
      }
      const isRefused = error instanceof RedisReplyError && error.reply === 'NOPERM';
      const reason = isRefused
        ? explainError(error, brokerSettings(this.#app.config, 'write').keys)
        : errorMessage(error);
      logger.error(sentences.dueTaskFailed(entry.name, reason), { error });
    }
    this.end(run);
    return true;
  }

  /** Ends a run that this beat will not send again. */
  end(run: Run): void {
    if (!run.isInherited) this.#marks.release(run.mark);
  }

  logOutage(error: unknown): void {
    this.#outage.failed(errorMessage(error), sentences.beatDisconnected(errorMessage(error), RETRY_SECONDS));
  }

  logRecovery(): void {
    this.#outage.recovered((seconds) => `beat: The broker is back after ${seconds} seconds`);
  }

  #dueOf({ name, schedule }: EntryDefinition): DueEntry {
    return { name, schedule: schedule.toJSON(), timezone: zoneOf(this.#app.config) };
  }
}

function withRun(entry: EntryDefinition, { taskId, mark }: Run): EntryDefinition {
  const options = { ...entry.options, headers: { ...entry.options.headers, [SEND_MARK]: mark } };
  // A debounced call chooses its own id.
  return { ...entry, options: options.debounce === undefined ? { taskId, ...options } : options };
}

/** Publishes the task of an entry. @returns the task id. */
export async function publishEntry(
  app: CoreApp,
  { name: entryName, task, args, kwargs, options }: EntryDefinition,
  headers: Headers = {},
): Promise<string> {
  const { id } = await app.canvas.send({
    task,
    args: args.map(evaluated),
    kwargs: Object.fromEntries(Object.entries(kwargs).map(([name, value]) => [name, evaluated(value)])),
    // Since 5.7, Celery marks tasks sent by beat with the `celery_beat_task` header.
    // Differs from Celery: the message names its entry, in the header of django-celery-beat.
    options: toWireOptions({
      ...options,
      headers: { periodic_task_name: entryName, ...options.headers, ...headers, celery_beat_task: true },
    }),
    argsAsList: true,
  });
  return id;
}

/**
 * If a task argument is a function, calls it, so that each message gets a fresh value. Counterpart: BeatLazyFunc of
 * celery/beat.py.
 */
function evaluated(value: unknown): unknown {
  return typeof value === 'function' ? (value as () => unknown)() : value;
}
