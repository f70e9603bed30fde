/** Sends what due entries say. Counterpart: Scheduler.apply_entry and apply_async of celery/beat.py, 5.6.3. */
import type { Celeriac } from '../client/app.ts';
import { zoneOf } from '../client/zone.ts';
import { sentences } from '../log.ts';
import { isOutage, textOf } from '../redis/base/classify-error.ts';
import { toWireOptions } from '../tasks/options/send-options.ts';
import type { DueEntry, Headers } from '../tasks/tracing/instrument.ts';
import { instrumentDue } from '../tasks/tracing/instruments.ts';
import { LastingTrouble } from '../util/async/outage-log.ts';
import type { EntryDefinition } from './entry.ts';

/** What a scheduler waits before it tries again to send. */
export const RETRY_SECONDS = 1;

export class EntrySender {
  readonly #app: Celeriac;
  readonly #outage: LastingTrouble;

  constructor(app: Celeriac) {
    this.#app = app;
    this.#outage = new LastingTrouble(app.logger);
  }

  /**
   * A task that is registered here is sent with its own options below the entry's, any other by its name. Under
   * `task_always_eager` a registered one runs in place, as in Celery.
   *
   * Differs from Celery: what the broker does not take now is due as before, not lost.
   *
   * @returns false when the broker is away: to be tried again after RETRY_SECONDS. True: it is sent, or never can be, which
   *   is logged.
   */
  async send(entry: EntryDefinition): Promise<boolean> {
    const { logger } = this.#app;
    if (!this.#outage.isOn) logger.info(sentences.dueTask(entry.name, entry.task));
    try {
      const id = await instrumentDue(this.#dueOf(entry), (headers) => publishEntry(this.#app, entry, headers));
      this.#outage.over((seconds) => `beat: The broker is back after ${seconds} seconds`);
      logger.debug(sentences.dueTaskSent(entry.task, id));
    } catch (error) {
      if (isOutage(error)) {
        this.#outage.met(textOf(error), sentences.beatDisconnected(textOf(error), RETRY_SECONDS));
        return false;
      }
      logger.error(sentences.dueTaskFailed(entry.name, textOf(error)), { error });
    }
    return true;
  }

  #dueOf({ name, schedule }: EntryDefinition): DueEntry {
    return { name, schedule: schedule.toJSON(), timezone: zoneOf(this.#app.config) };
  }
}

/** @returns the task's id */
export async function publishEntry(
  app: Celeriac,
  { task, args, kwargs, options }: EntryDefinition,
  headers: Headers = {},
): Promise<string> {
  const { id } = await app.canvas.send({
    task,
    args: args.map(evaluated),
    kwargs: Object.fromEntries(Object.entries(kwargs).map(([name, value]) => [name, evaluated(value)])),
    // Celery marks them so since 5.7.
    options: toWireOptions({ ...options, headers: { ...options.headers, ...headers, celery_beat_task: true } }),
    argsAsList: true,
  });
  return id;
}

/** A function among the arguments is asked anew for each message. Celery: BeatLazyFunc. */
function evaluated(value: unknown): unknown {
  return typeof value === 'function' ? (value as () => unknown)() : value;
}
