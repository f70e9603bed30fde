/**
 * The default scheduler. It reads entries from the settings and the app, and stores their last run times in a file.
 * Counterpart: PersistentScheduler of celery/beat.py, 5.6.3.
 *
 * Differs from Celery in two ways. A run is recorded only after Redis has accepted its message, so a failed send is
 * retried. And the file is written as soon as no more entries are due, instead of every three minutes, so that a crash
 * does not repeat runs.
 */
import type { CoreApp } from '../client/app.ts';
import { ClockSteps, scheduleBaseTime, SYSTEM_CLOCKS } from './clock-steps.ts';
import { scheduleContext } from './context.ts';
import { readEntries } from './entries.ts';
import type { Entry, EntryDefinition } from './entry.ts';
import { RunsFile, type StoredRuns } from './runs-file.ts';
import type { EntryStatus, Scheduler } from './scheduler.ts';
import type { Due, ScheduleContext } from './schedules/schedule.ts';
import { EntrySender, RETRY_SECONDS } from './send.ts';

/** Default for the maximum sleep between ticks. Same as Celery's DEFAULT_MAX_INTERVAL. */
const MAX_INTERVAL_SECONDS = 300;
/**
 * The schedule file is normally written when no entry is due. If entries are constantly due, a run is written after at
 * most this delay, which limits how many runs a crash can repeat.
 */
const MAX_WRITE_DELAY_MS = 1000;
interface PlannedEntry {
  readonly entry: Entry;
  /**
   * The time from which the next run is calculated. This is the last run, unless the clock was set back to before that
   * run.
   */
  readonly since: number;
  /** When to check next whether the entry is due, in Unix milliseconds. */
  readonly checkAt: number;
}

export class FileScheduler implements Scheduler {
  readonly displayName = 'celery.beat.PersistentScheduler';
  readonly info: string;
  readonly maxIntervalSeconds: number;
  readonly #app: CoreApp;
  readonly #now: () => number;
  readonly #steps: ClockSteps;
  readonly #context: ScheduleContext;
  readonly #file: RunsFile;
  readonly #sender: EntrySender;
  readonly #plan = new Map<string, PlannedEntry>();
  #sentSinceWrite = 0;
  #unwrittenSince = 0;
  #isClosed = false;
  /** When the scheduler was opened. Entries that have never run use this as their last run time. */
  #openedAt = 0;

  constructor(app: CoreApp, clocks = SYSTEM_CLOCKS) {
    const { beatScheduleFilename: filename, beatMaxLoopInterval: maxInterval } = app.config;
    this.info = `db -> ${filename}`;
    this.maxIntervalSeconds = maxInterval === 0 ? MAX_INTERVAL_SECONDS : maxInterval;
    this.#app = app;
    this.#now = clocks.wall;
    this.#steps = new ClockSteps(clocks);
    this.#context = scheduleContext(app.config);
    this.#file = new RunsFile(filename, app.logger);
    this.#sender = new EntrySender(app);
  }

  /** All entries with their run history, in no particular order. */
  get entries(): readonly Entry[] {
    return [...this.#plan.values()].map(({ entry }) => entry);
  }

  status(): EntryStatus[] {
    return [...this.#plan.values()].map(({ entry: { name, task, schedule, lastRunAt, totalRunCount }, checkAt }) => ({
      name,
      task,
      schedule: schedule.toString(),
      lastRunAt: totalRunCount === 0 ? null : lastRunAt,
      dueAt: Math.round(checkAt),
    }));
  }

  /** @throws ConfigError if an entry or the schedule file is invalid. */
  open(): Promise<void> {
    const definitions = readEntries(this.#app);
    this.#openedAt = this.#now();
    for (const entry of this.#merge(definitions)) this.#replan(entry, this.#openedAt);
    this.#file.create(this.#snapshot());
    for (const { name, task, schedule } of definitions)
      this.#app.logger.debug(`beat: ${name}: ${task} ${String(schedule)}`);
    return Promise.resolve();
  }

  /**
   * Sends all due entries concurrently, because sending them one by one would cost a Redis round trip each. Celery
   * sends one entry per tick.
   */
  async tick(): Promise<number> {
    const step = this.#steps.next();
    const now = this.#now();
    if (step !== 0) this.#handleClockStep(step, now);
    const due: PlannedEntry[] = [];
    let next = this.#earliest();
    for (; next !== undefined && next.checkAt <= now; next = this.#earliest()) {
      const { isDue, nextSeconds } = this.#checkDue(next, now);
      // This loop runs until no entry has a `checkAt` of `now` or earlier. Move `checkAt` at least 1 ms ahead, or a
      // schedule that returns 0 seconds would be picked again forever.
      const checked = { ...next, checkAt: now + Math.max(1, nextSeconds * 1000) };
      this.#plan.set(next.entry.name, checked);
      if (isDue) due.push(checked);
      else this.#sender.abandon(next.entry.name);
    }
    if (due.length > 0) {
      const sending: Promise<void>[] = [];
      for (const planned of due) {
        sending.push(this.#send(planned, now));
        // The sends run concurrently, so one could overtake another. Give each a turn of the event loop before starting
        // the next, so that the messages reach the queue in order.
        await new Promise((resolve) => setImmediate(resolve));
      }
      await Promise.all(sending);
      return 0;
    }
    if (next === undefined) return this.maxIntervalSeconds;
    this.#write();
    return Math.min((next.checkAt - now) / 1000, this.maxIntervalSeconds);
  }

  /**
   * Checks whether an entry is due. If its schedule (which may be user code) throws, the error is logged and the other
   * entries still run. Differs from Celery, whose beat exits.
   */
  #checkDue({ entry: { name, schedule }, since }: PlannedEntry, now: number): Due {
    try {
      const { isDue, nextSeconds } = schedule.isDue(since, now, this.#context);
      if (typeof nextSeconds === 'number' && !Number.isNaN(nextSeconds)) return { isDue, nextSeconds };
      throw new TypeError(`isDue gave ${String(nextSeconds)} for nextSeconds`);
    } catch (error) {
      const nextSeconds = this.maxIntervalSeconds;
      this.#app.logger.error(`beat: the schedule of ${name} failed; checking it again in ${nextSeconds} seconds`, {
        error,
      });
      return { isDue: false, nextSeconds };
    }
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#write();
    return Promise.resolve();
  }

  async #send({ entry, since, checkAt }: PlannedEntry, now: number): Promise<void> {
    if (!(await this.#sender.send(entry))) {
      this.#plan.set(entry.name, { entry, since, checkAt: this.#now() + RETRY_SECONDS * 1000 });
      return;
    }
    const ran = { ...entry, lastRunAt: now, totalRunCount: entry.totalRunCount + 1 };
    this.#plan.set(entry.name, { entry: ran, since: now, checkAt });
    if (this.#sentSinceWrite === 0) this.#unwrittenSince = now;
    this.#sentSinceWrite += 1;
    const { beatSyncEvery } = this.#app.config;
    const isSyncDue = beatSyncEvery > 0 && this.#sentSinceWrite >= beatSyncEvery;
    // A later tick normally writes the file. Write it now if `beat_sync_every` is reached, if a run has been unsaved
    // for too long, or if beat was closed during this send and will not tick again.
    if (isSyncDue || this.#isClosed || now - this.#unwrittenSince >= MAX_WRITE_DELAY_MS) this.#write();
  }

  /**
   * Combines the current definitions with the run history in the file. An entry keeps its history even if its
   * definition has changed. History of entries that are no longer defined is dropped. Counterpart:
   * Scheduler.merge_inplace of celery/beat.py.
   */
  #merge(definitions: readonly EntryDefinition[]): Entry[] {
    const stored = this.#file.read();
    const { zone } = this.#context;
    if (stored !== null && stored.zone !== zone) {
      this.#app.logger.warn(`Reset: Timezone changed from '${stored.zone}' to '${zone}'`);
    }
    const runs = stored?.zone === zone ? stored.runs : undefined;
    const initialRuns = { lastRunAt: this.#openedAt, totalRunCount: 0 };
    return definitions.map((definition) => ({ ...definition, ...(runs?.get(definition.name) ?? initialRuns) }));
  }

  #earliest(): PlannedEntry | undefined {
    let earliest: PlannedEntry | undefined;
    for (const planned of this.#plan.values()) {
      if (earliest === undefined || planned.checkAt < earliest.checkAt) earliest = planned;
    }
    return earliest;
  }

  #handleClockStep(step: number, now: number): void {
    const seconds = (Math.abs(step) / 1000).toFixed(1);
    this.#app.logger.info(`beat: the clock went ${step < 0 ? 'back' : 'forward'} by ${seconds} seconds`);
    const openedAt = this.#openedAt + step;
    for (const { entry } of this.#plan.values()) {
      const isNew = entry.totalRunCount === 0 && entry.lastRunAt === this.#openedAt;
      this.#replan(isNew ? { ...entry, lastRunAt: openedAt } : entry, now);
    }
    this.#openedAt = openedAt;
    this.#file.save(this.#snapshot());
  }

  #replan(entry: Entry, now: number): void {
    this.#plan.set(entry.name, { entry, since: this.#baseTime(entry, now), checkAt: now });
  }

  #baseTime({ schedule, lastRunAt }: Entry, now: number): number {
    try {
      return scheduleBaseTime(schedule, lastRunAt, now, this.#context);
    } catch {
      // A user-defined schedule threw. Do not log that here: `#checkDue` calls the same schedule next and logs its
      // error.
      return lastRunAt;
    }
  }

  #write(): void {
    if (this.#sentSinceWrite === 0) return;
    if (this.#file.save(this.#snapshot())) this.#sentSinceWrite = 0;
  }

  #snapshot(): StoredRuns {
    const runs = this.entries.map(
      ({ name, lastRunAt, totalRunCount }) => [name, { lastRunAt, totalRunCount }] as const,
    );
    return { zone: this.#context.zone, runs: new Map(runs) };
  }
}
