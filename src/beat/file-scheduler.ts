/**
 * The default scheduler. It reads entries from the settings and the app, and stores their last run times in a file.
 * Counterpart: PersistentScheduler of celery/beat.py, 5.6.3.
 *
 * Differs from Celery, where a failed send is lost and a crash repeats the runs of up to three minutes. Here a run is
 * written to the file as pending before it is sent, and counted only after Redis has accepted its message. The next beat
 * sends a pending run again, and Redis ignores the repetition (run.ts). The file decides what is due, and a copy in Redis
 * keeps several beats from sending the same run (shared-runs.ts).
 */
import type { CoreApp } from '../client/app.ts';
import { tryOr } from '../util/values/try-or.ts';
import { ClockJumps, scheduleBaseTime, SYSTEM_CLOCKS } from './clock-jumps.ts';
import { scheduleContext } from './context.ts';
import { readEntries } from './entries.ts';
import type { Entry, EntryDefinition, EntryRuns } from './entry.ts';
import { changeOf, RunsFile, type StoredEntry, type StoredRuns } from './runs-file.ts';
import type { BeatReport } from './reports.ts';
import { isPastDeadline, type Run } from './run.ts';
import { afterChange, type ScheduleChange } from './schedule-change.ts';
import type { EntryStatus, Scheduler } from './scheduler.ts';
import { Crontab } from './schedules/crontab.ts';
import { Interval } from './schedules/interval.ts';
import type { Due, ScheduleContext } from './schedules/schedule.ts';
import { EntrySender, RETRY_SECONDS } from './send.ts';
import { SharedRuns } from './shared-runs.ts';
import { refusePromise } from '../util/async/refuse-promise.ts';

/** Default for the maximum sleep between ticks. Same as Celery's DEFAULT_MAX_INTERVAL. */
const MAX_INTERVAL_SECONDS = 300;
/** Minimum time between two renewals of the copies in Redis. A renewal also restores those that Redis has lost. */
const SYNC_MS = 60_000;
/** Time for another beat to send a run that it has claimed. After that, this beat repeats the send. */
const TAKEOVER_MS = 5000;
/** The beats of one program's regions or tenants, which a deploy restarts together, start within this time. */
const DEPLOY_MS = 600_000;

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
  readonly #jumps: ClockJumps;
  readonly #context: ScheduleContext;
  readonly #file: RunsFile;
  readonly #sender: EntrySender;
  readonly #shared: SharedRuns;
  readonly #plan = new Map<string, PlannedEntry>();
  /** The runs that the broker has not confirmed, by entry name. It may have their messages nevertheless. */
  readonly #pending = new Map<string, Run>();
  /** The changes of crontabs that have not run since, by entry name. */
  readonly #changes = new Map<string, ScheduleChange>();
  #sentSinceWrite = 0;
  #isUnsaved = false;
  #isClosed = false;
  /** True until Redis has stood in for a missing file. */
  #isProvisional = false;
  #syncAt = -Infinity;
  /** When the scheduler was opened. Entries that have never run use this as their last run time. */
  #openedAt = 0;

  constructor(app: CoreApp, clocks = SYSTEM_CLOCKS) {
    const { beatScheduleFilename: filename, beatMaxLoopInterval: maxInterval } = app.config;
    this.info = `db -> ${filename}`;
    this.maxIntervalSeconds = maxInterval === 0 ? MAX_INTERVAL_SECONDS : maxInterval;
    this.#app = app;
    this.#now = clocks.wall;
    this.#jumps = new ClockJumps(clocks);
    this.#context = scheduleContext(app.config);
    this.#file = new RunsFile(filename, app.logger);
    this.#sender = new EntrySender(app);
    this.#shared = new SharedRuns(app);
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
    const jump = this.#jumps.next();
    if (jump !== 0) this.#handleClockJump(jump, this.#now());
    if (this.#now() >= this.#syncAt && !(await this.#sync())) return RETRY_SECONDS;
    const now = this.#now();
    const due: [PlannedEntry, Run][] = [];
    const reached = [...this.#plan.values()].filter(({ checkAt }) => checkAt <= now);
    for (const next of reached.sort((a, b) => a.checkAt - b.checkAt)) {
      const { isDue, nextSeconds } = this.#checkDue(next, now);
      // Move `checkAt` at least 1 ms ahead, or beat would never sleep with a schedule that returns 0 seconds.
      const checked = { ...next, checkAt: now + Math.max(1, nextSeconds * 1000) };
      this.#plan.set(next.entry.name, checked);
      const run = this.#runToSend(next.entry, isDue, now);
      if (run !== undefined) due.push([checked, run]);
    }
    this.#write();
    if (due.length > 0) {
      const isClaimed = await Promise.all(due.map(([planned, run]) => this.#claim(planned, run, now)));
      const sending: Promise<void>[] = [];
      for (const [planned, run] of due.filter((_, at) => isClaimed[at])) {
        sending.push(this.#send(planned, run, now));
        // The sends run concurrently, so one could overtake another. Give each a turn of the event loop before starting
        // the next, so that the messages reach the queue in order.
        await new Promise((resolve) => setImmediate(resolve));
      }
      await Promise.all(sending);
      return 0;
    }
    const nextAt = [...this.#plan.values()].reduce((earliest, { checkAt }) => Math.min(earliest, checkAt), Infinity);
    return Math.min((nextAt - now) / 1000, this.maxIntervalSeconds);
  }

  /** Renews the copies in Redis, which replace the defaults of a missing file. Returns false in an outage. */
  async #sync(): Promise<boolean> {
    let reading: Promise<BeatReport | undefined> | undefined;
    const sync = async ({ entry, since }: PlannedEntry): Promise<void> => {
      // The copy in Redis does not record that a crontab was changed. If it had the real last run, a beat without the
      // file would find the changed crontab due. So it gets the time of the change.
      const change = this.#changes.get(entry.name);
      const lastRunAt = change?.wasDue === false ? Math.max(since, change.at) : since;
      const report = this.#isProvisional ? await (reading ??= this.#shared.lastReport()) : undefined;
      const isStale = (copy: EntryRuns): boolean => report !== undefined && this.#wasLeftOut(entry, copy, report);
      const copy = await this.#shared.sync({ ...entry, lastRunAt }, this.#isProvisional ? isStale : undefined);
      if (this.#isProvisional && copy !== undefined) this.#replan(this.#withRuns(entry, copy), this.#now());
    };
    const failure = (await Promise.allSettled([...this.#plan.values()].map(sync))).find(
      (result) => result.status === 'rejected',
    );
    if (failure !== undefined) {
      this.#sender.logOutage(failure.reason);
      return false;
    }
    this.#sender.logRecovery();
    this.#isUnsaved ||= this.#isProvisional;
    this.#isProvisional = false;
    this.#syncAt = this.#now() + SYNC_MS;
    return true;
  }

  /**
   * Returns true if the copy's missed run is not to be made up, because another schedule had replaced the entry's. A beat
   * that was already there at the copy's last run has replaced nothing: it runs beside this one.
   */
  #wasLeftOut(
    entry: Entry,
    { lastRunAt }: EntryRuns,
    { startedAt = Infinity, reportedAt, isRunning, entries }: BeatReport,
  ): boolean {
    const wasDue = (at: number): boolean =>
      at > lastRunAt && this.#checkDue({ entry, since: lastRunAt, checkAt: at }, at).isDue;
    if (startedAt <= lastRunAt) return false;
    // An entry of that name is this one, another region's, or another version. Only the last leaves it overdue for long.
    if (entries.some(({ name }) => name === entry.name)) return wasDue(reportedAt - DEPLOY_MS);
    // A beat that has only just come back from the same deploy or downtime has replaced nothing either.
    if (Math.abs(this.#now() - startedAt) < DEPLOY_MS && (isRunning || wasDue(startedAt))) return false;
    return wasDue(isRunning ? this.#now() : reportedAt);
  }

  /** Returns true if this beat is to send the run. Otherwise another beat has it, or Redis is unavailable. */
  async #claim(planned: PlannedEntry, run: Run, now: number): Promise<boolean> {
    const { entry, since } = planned;
    // After the clock was set back, this beat's own last run is later than `since` too. It must not count as another beat's.
    const hasRun = ({ lastRunAt, totalRunCount }: EntryRuns): boolean =>
      totalRunCount > 0 && lastRunAt > since && lastRunAt !== entry.lastRunAt;
    const isSending = ({ pending }: StoredEntry): boolean =>
      pending !== undefined &&
      pending.taskId !== run.taskId &&
      pending.at > since &&
      !isPastDeadline(entry.schedule, pending.at, now, this.#context);
    let copy: StoredEntry | undefined;
    try {
      copy = await this.#shared.claim(entry, run, (each) => hasRun(each) || isSending(each));
    } catch (error) {
      this.#sender.logOutage(error);
      this.#postpone(planned, RETRY_SECONDS * 1000);
      return false;
    }
    if (copy === undefined) return true;
    this.#sender.logRecovery();
    this.#sender.end(run);
    this.#isUnsaved = true;
    if (hasRun(copy) || copy.pending === undefined) {
      this.#pending.delete(entry.name);
      this.#replan(this.#withRuns(entry, copy), now);
    } else {
      this.#pending.set(entry.name, copy.pending);
      this.#postpone(planned, TAKEOVER_MS);
    }
    return false;
  }

  #postpone(planned: PlannedEntry, ms: number): void {
    this.#plan.set(planned.entry.name, { ...planned, checkAt: this.#now() + ms });
  }

  /** Returns the entry with another last run. That run settles a change of its crontab. */
  #withRuns(entry: Entry, { lastRunAt, totalRunCount }: EntryRuns): Entry {
    const change = this.#changes.get(entry.name);
    if (change !== undefined && change.at > lastRunAt) this.#changes.set(entry.name, { ...change, wasDue: false });
    else this.#changes.delete(entry.name);
    return { ...entry, lastRunAt, totalRunCount };
  }

  /** Returns the pending run of a due entry, or begins one. Gives up a pending run that is no longer wanted. */
  #runToSend({ name, schedule }: Entry, isDue: boolean, now: number): Run | undefined {
    const pending = this.#pending.get(name);
    const isStale = pending?.isInherited === true && isPastDeadline(schedule, pending.at, now, this.#context);
    const run = isDue ? ((isStale ? undefined : pending) ?? this.#sender.begin(now)) : undefined;
    if (run === undefined) this.#pending.delete(name);
    else this.#pending.set(name, run);
    this.#isUnsaved ||= run !== pending;
    return run;
  }

  /**
   * Checks whether an entry is due. If its schedule (which may be user code) throws, the error is logged and the other
   * entries still run. Differs from Celery, whose beat exits.
   */
  #checkDue({ entry: { name, schedule }, since }: PlannedEntry, now: number): Due {
    try {
      const due = afterChange(schedule, this.#changes.get(name)).isDue(since, now, this.#context);
      const { isDue, nextSeconds } = refusePromise(due, 'isDue');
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

  async #send(planned: PlannedEntry, run: Run, now: number): Promise<void> {
    const { entry, checkAt } = planned;
    if (!(await this.#sender.send(entry, run))) {
      this.#postpone(planned, RETRY_SECONDS * 1000);
      return;
    }
    this.#pending.delete(entry.name);
    // An inherited run keeps its time, so that it does not stand in for a run that became due while no beat was running.
    const lastRunAt = run.isInherited ? Math.min(run.at, now) : now;
    const ran = this.#withRuns(entry, { lastRunAt, totalRunCount: entry.totalRunCount + 1 });
    this.#plan.set(entry.name, { entry: ran, since: lastRunAt, checkAt: run.isInherited ? now : checkAt });
    this.#isUnsaved = true;
    this.#sentSinceWrite += 1;
    const { beatSyncEvery } = this.#app.config;
    const isSyncDue = beatSyncEvery > 0 && this.#sentSinceWrite >= beatSyncEvery;
    // The next tick normally writes the file, but there is none if beat was closed during this send.
    if (isSyncDue || this.#isClosed) this.#write();
    // After a failure the run stays pending in Redis. Another beat may repeat its send, which the broker ignores.
    await this.#shared.count(ran, run).catch((error: unknown) => this.#sender.logOutage(error));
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
    this.#isProvisional = stored === null || stored.isProvisional === true;
    const runs = stored?.zone === zone ? stored.runs : undefined;
    const initialRuns: StoredEntry = { lastRunAt: this.#openedAt, totalRunCount: 0 };
    return definitions.map((definition) => {
      const known = runs?.get(definition.name) ?? initialRuns;
      const { lastRunAt, totalRunCount, pending } = known;
      const change = changeOf(known, definition.schedule, this.#openedAt, this.#context);
      if (change !== undefined) this.#changes.set(definition.name, change);
      if (pending !== undefined) this.#pending.set(definition.name, pending);
      return { ...definition, lastRunAt, totalRunCount };
    });
  }

  #handleClockJump(jump: number, now: number): void {
    const seconds = (Math.abs(jump) / 1000).toFixed(1);
    this.#app.logger.info(`beat: the clock went ${jump < 0 ? 'back' : 'forward'} by ${seconds} seconds`);
    const openedAt = this.#openedAt + jump;
    for (const { entry } of this.#plan.values()) {
      const isNew = entry.totalRunCount === 0 && entry.lastRunAt === this.#openedAt;
      this.#replan(isNew ? { ...entry, lastRunAt: openedAt } : entry, now);
    }
    this.#openedAt = openedAt;
    this.#syncAt = -Infinity;
    this.#file.save(this.#snapshot());
  }

  #replan(entry: Entry, now: number): void {
    // After the clock was set back, the entry must not wait until the time of its change comes again.
    const change = this.#changes.get(entry.name);
    if (change !== undefined && change.at > now) this.#changes.set(entry.name, { ...change, at: now });
    // A user-defined schedule may throw. Do not log that here: `#checkDue` calls the same schedule next and logs its error.
    const since = tryOr(() => scheduleBaseTime(entry.schedule, entry.lastRunAt, now, this.#context), entry.lastRunAt);
    this.#plan.set(entry.name, { entry, since, checkAt: now });
  }

  #write(): void {
    if (!this.#isUnsaved || !this.#file.save(this.#snapshot())) return;
    this.#isUnsaved = false;
    this.#sentSinceWrite = 0;
  }

  #snapshot(): StoredRuns {
    const runs = this.entries.map(({ name, lastRunAt, totalRunCount, schedule: own }): [string, StoredEntry] => {
      // The JSON of a user-defined schedule need not say when it is due.
      const schedule = own instanceof Crontab || own instanceof Interval ? own : undefined;
      const [pending, change] = [this.#pending.get(name), this.#changes.get(name)];
      return [name, { lastRunAt, totalRunCount, pending, schedule, change }];
    });
    return { zone: this.#context.zone, runs: new Map(runs), isProvisional: this.#isProvisional || undefined };
  }
}
