/**
 * Sentry cron monitors for periodic tasks. Beat opens a check-in and puts its id in the message headers, and the worker
 * closes it. Either side may be a Python process, so the headers use Python's format. Counterpart:
 * sentry_sdk/integrations/celery/beat.py, 3.1.0.
 */
import type { DueEntry, Headers } from '../tasks/tracing/instrument.ts';
import type { SentrySdk } from '../tasks/tracing/sentry-sdk.ts';
import { isObjectNotArray } from '../util/values/objects.ts';

export interface MonitorOptions {
  /**
   * If true, beat creates a Sentry cron monitor for each periodic task that has a crontab or an interval of whole
   * minutes.
   * @defaultValue false
   */
  readonly monitorBeatTasks?: boolean;
  /** Beat entries to exclude from monitoring, as exact names or regular expressions. @defaultValue none */
  readonly excludeBeatTasks?: readonly (string | RegExp)[];
}

type MonitorConfig = NonNullable<Parameters<SentrySdk['captureCheckIn']>[1]>;

const SLUG = 'sentry-monitor-slug';
const CONFIG = 'sentry-monitor-config';
const CHECK_IN = 'sentry-monitor-check-in-id';
/** Header with the check-in's start time: Unix seconds as a string. */
const STARTED = 'sentry-monitor-start-timestamp-s';

const CRON_FIELDS = ['minute', 'hour', 'day_of_month', 'month_of_year', 'day_of_week'] as const;
const UNITS = [
  ['day', 86_400],
  ['hour', 3600],
  ['minute', 60],
] as const;

export class Monitors {
  readonly #sdk: SentrySdk;
  readonly #options: MonitorOptions;
  /**
   * Ids of the Sentry check-ins whose task has not been sent yet, by schedule entry name. If sending fails, beat
   * retries every second, and reuses the check-in instead of opening another.
   */
  readonly #unsent = new Map<string, string>();

  constructor(sdk: SentrySdk, options: MonitorOptions) {
    this.#sdk = sdk;
    this.#options = options;
  }

  /** Opens a check-in if the entry is monitored, and sends the task with headers that identify the check-in. */
  async start<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result> {
    const { name } = entry;
    const schedule = this.#isMonitored(name) ? scheduleOf(entry) : undefined;
    if (schedule === undefined) return send({});
    const { timezone } = entry.schedule;
    const config = { schedule, timezone: typeof timezone === 'string' ? timezone : entry.timezone };
    const id = this.#unsent.getOrInsertComputed(name, () =>
      this.#sdk.captureCheckIn({ monitorSlug: name, status: 'in_progress' }, config),
    );
    const sent = await send({ [SLUG]: name, [CONFIG]: config, [CHECK_IN]: id, [STARTED]: String(Date.now() / 1000) });
    this.#unsent.delete(name);
    return sent;
  }

  /** Closes the check-in identified by the message headers, if there is one. */
  finish(headers: Readonly<Headers>, hasSucceeded: boolean): void {
    const { [SLUG]: monitorSlug, [CHECK_IN]: checkInId, [CONFIG]: config, [STARTED]: started } = headers;
    if (typeof monitorSlug !== 'string' || typeof checkInId !== 'string') return;
    const duration = Date.now() / 1000 - Number(started ?? NaN);
    this.#sdk.captureCheckIn(
      { monitorSlug, checkInId, status: hasSucceeded ? 'ok' : 'error', ...(duration >= 0 ? { duration } : {}) },
      isObjectNotArray(config) && 'schedule' in config ? (config as unknown as MonitorConfig) : undefined,
    );
  }

  #isMonitored(name: string): boolean {
    const { monitorBeatTasks = false, excludeBeatTasks = [] } = this.#options;
    const matches = (pattern: string | RegExp): boolean =>
      typeof pattern === 'string' ? pattern === name : name.search(pattern) !== -1;
    return monitorBeatTasks && !excludeBeatTasks.some(matches);
  }
}

/**
 * Converts a beat schedule to Sentry's format. Returns undefined for solar schedules and for intervals that are not
 * whole minutes.
 */
function scheduleOf({ schedule }: DueEntry): MonitorConfig['schedule'] | undefined {
  if (schedule['__type__'] === 'crontab')
    return { type: 'crontab', value: CRON_FIELDS.map((field) => String(schedule[field])).join(' ') };
  if (schedule['__type__'] !== 'interval') return undefined;
  const every = Number(schedule['every']);
  const found = UNITS.find(([, seconds]) => every % seconds === 0);
  return found === undefined ? undefined : { type: 'interval', value: every / found[1], unit: found[0] };
}
