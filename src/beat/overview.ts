/**
 * Reports which periodic tasks exist, which are overdue, and whether a beat runs. Works outside the beat process. If
 * the state of a beat cannot be known, as with Python's default scheduler, it is reported as unknown.
 */
import type { CoreApp } from '../client/app.ts';
import { ConfigError } from '../errors.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { scheduleContext } from './context.ts';
import { readEntries, readEntry } from './entries.ts';
import { hasOwnEntries, namesRedBeat, runsRedBeat, usesRedBeat, withRedBeat } from './manage.ts';
import { kindOf } from './redbeat/record.ts';
import type { CoreRedBeat } from './redbeat/redbeat.ts';
import { readReports, type BeatReport } from './reports.ts';
import { changeOf, peekRuns, type StoredEntry } from './runs-file.ts';
import { afterChange } from './schedule-change.ts';
import type { EntryStatus } from './scheduler.ts';
import type { Schedule } from './schedules/schedule.ts';

export interface EntryOverview {
  readonly name: string;
  /** The task name, or null if the entry uses a format that only Python can read. */
  readonly task: string | null;
  readonly schedule: string;
  /** The origin of the entry: Redis, the settings of a celeriac app, or those of a Python app. */
  readonly source: 'redbeat' | 'settings' | 'python';
  readonly isEnabled: boolean;
  /** True if this process knows the entry's arguments, so that it can send its task. */
  readonly canRun: boolean;
  /** Time of the last run in Unix milliseconds, or null if none is known. */
  readonly lastRunAt: number | null;
  /** In the past if the entry is overdue. */
  readonly nextRunAt: number | null;
  /** Null unless the entry is overdue. An entry whose last run is unknown is never overdue. */
  readonly overdueSeconds: number | null;
}

export interface BeatStatus {
  readonly state: 'running' | 'stopped' | 'unknown';
  /** A sentence that says how the state is known, or why it is not. */
  readonly detail: string;
}

export interface ScheduleOverview {
  readonly entries: readonly EntryOverview[];
  readonly beat: BeatStatus;
}

const MAX_ENTRIES = 1000;

/**
 * Lists the periodic tasks. With redbeat, returns only the 1,000 entries that are due first.
 * @param overdueMs - the delay after which an entry is overdue
 */
export async function describeSchedule(app: CoreApp, overdueMs: number): Promise<ScheduleOverview> {
  const { entries, beat } = await fromSchedulers(app, overdueMs);
  const listed = new Set(entries.map(({ name }) => name));
  return { entries: [...entries, ...pythonEntries(app, overdueMs).filter(({ name }) => !listed.has(name))], beat };
}

/**
 * Lists a page of all periodic tasks whose name contains `search`. If they need several pages, the overdue ones come
 * first and the rest is sorted by name, so that an entry does not change its page with each run.
 */
export async function describeSchedulePage(
  app: CoreApp,
  overdueMs: number,
  {
    offset,
    limit,
    search = '',
  }: { readonly offset: number; readonly limit: number; readonly search?: string | undefined },
): Promise<ScheduleOverview & { readonly total: number; readonly known: readonly EntryOverview[] }> {
  const { entries, beat } = await describeSchedule(app, overdueMs);
  const known = new Map(entries.map((entry) => [entry.name, entry]));
  const stored = (await usesRedBeat(app)) ? await withRedBeat(app, (redbeat) => redbeat.dueTimes(0)) : [];
  const unread = new Map(stored.length > MAX_ENTRIES ? stored.map((due) => [due.name, due]) : []);
  const wanted = search.toLowerCase();
  const names = [...new Set([...known.keys(), ...unread.keys()])].filter((name) => name.toLowerCase().includes(wanted));
  const rankOf = (name: string): number => ((known.get(name)?.overdueSeconds ?? null) === null ? 1 : 0);
  if (names.length > limit) names.sort((a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b));
  const page = names.slice(offset, offset + limit);
  const missing = page.flatMap((name) => (known.has(name) ? [] : (unread.get(name) ?? [])));
  if (missing.length > 0) {
    const loaded = await withRedBeat(app, (redbeat) => loadEntries(redbeat, missing, overdueMs));
    for (const entry of loaded.entries) known.set(entry.name, entry);
  }
  return {
    entries: page.flatMap((name) => known.get(name) ?? []),
    beat,
    total: names.length,
    known: [...known.values()],
  };
}

/** During a migration, Python's beat may use redbeat while a celeriac beat sends the entries of its settings. */
async function fromSchedulers(app: CoreApp, overdueMs: number): Promise<ScheduleOverview> {
  if (!(await usesRedBeat(app))) return fromSettings(app, overdueMs);
  const stored = await withRedBeat(app, (redbeat) => fromRedBeat(app, redbeat, overdueMs));
  if (runsRedBeat(app)) return stored;
  const configured = await fromSettings(app, overdueMs);
  return hasOwnEntries(app) || configured.beat.state !== 'unknown' ? merge([configured, stored]) : stored;
}

/** Of entries with the same name, keeps the one that ran last. The state of the beats is that of the worst one. */
function merge(sources: readonly [ScheduleOverview, ScheduleOverview]): ScheduleOverview {
  const byName = new Map<string, EntryOverview>();
  for (const entry of sources.flatMap(({ entries }) => entries)) {
    const other = byName.get(entry.name);
    if (other === undefined || (entry.lastRunAt ?? 0) > (other.lastRunAt ?? 0)) byName.set(entry.name, entry);
  }
  const needed = sources.filter(({ entries }) =>
    entries.some((entry) => entry.isEnabled && byName.get(entry.name) === entry),
  );
  const beats = (needed.length > 0 ? needed : sources).map(({ beat }) => beat);
  const state = (['stopped', 'unknown'] as const).find((bad) => beats.some((beat) => beat.state === bad)) ?? 'running';
  return { entries: [...byName.values()], beat: { state, detail: beats.map(({ detail }) => detail).join(' ') } };
}

/** Also returns the names of the late entries that Python's redbeat cannot send. */
async function loadEntries(
  redbeat: CoreRedBeat,
  dueTimes: readonly { readonly name: string; readonly dueAt: Date | null }[],
  overdueMs: number,
): Promise<{ entries: EntryOverview[]; lateExtended: string[] }> {
  const lateExtended: string[] = [];
  const overviews = dueTimes.map(async ({ name, dueAt }): Promise<EntryOverview[]> => {
    const entry = await redbeat.load(name).catch(() => undefined);
    if (entry === null) return [];
    const { task = null, schedule = 'only Python can read it', enabled = true } = entry ?? {};
    const lastRunAt = entry === undefined || entry.totalRunCount === 0 ? null : entry.lastRunAt;
    const times = timesOf({ lastRunAt, dueAt: enabled ? (dueAt?.getTime() ?? null) : null }, overdueMs);
    const canRun = entry !== undefined;
    const isLate = enabled && dueAt !== null && Date.now() - dueAt.getTime() > overdueMs;
    if (isLate && canRun && kindOf(entry) === 'extended') lateExtended.push(name);
    return [{ name, task, schedule: schedule.toString(), source: 'redbeat', isEnabled: enabled, canRun, ...times }];
  });
  const entries = (await Promise.all(overviews)).flat().sort((a, b) => a.name.localeCompare(b.name));
  return { entries, lateExtended };
}

async function fromRedBeat(app: CoreApp, redbeat: CoreRedBeat, overdueMs: number): Promise<ScheduleOverview> {
  const { entries, lateExtended } = await loadEntries(redbeat, await redbeat.dueTimes(MAX_ENTRIES), overdueMs);
  const beat = statusOfLock(app, await redbeat.isLocked(), entries);
  const [late] = lateExtended;
  if (late === undefined || beat.state === 'stopped') return { entries, beat };
  const hint = `The entry ${late} is late: only the beat of an up-to-date celeriac sends a crontab with a time zone or "L".`;
  return { entries, beat: unknown(`${beat.detail} ${hint}`) };
}

function statusOfLock(app: CoreApp, isLocked: boolean | null, entries: readonly EntryOverview[]): BeatStatus {
  if (isLocked === null) return unknown('With redbeat_lock_key turned off, a beat leaves no sign of life in Redis.');
  const isOverdue = entries.some(({ overdueSeconds }) => overdueSeconds !== null);
  if (!isLocked && !isOverdue && !namesRedBeat(app))
    return unknown(
      "No beat holds redbeat's default lock, but no entry is overdue. The beat may have another redbeat_lock_key.",
    );
  if (!isLocked) return { state: 'stopped', detail: "No beat holds redbeat's lock." };
  // The lock outlives a beat that was killed, with Python's defaults by up to 25 minutes.
  return isOverdue
    ? unknown("A beat holds redbeat's lock, but entries are overdue. It may be stuck, or have been killed.")
    : { state: 'running', detail: "A beat holds redbeat's lock." };
}

async function fromSettings(app: CoreApp, overdueMs: number): Promise<ScheduleOverview> {
  const all = await readReports(app);
  // A manager that was started without an app shows the beats of all apps.
  const reports = hasOwnEntries(app) ? all.filter(({ appName }) => appName === app.name) : all;
  const reported = new Map(reports.flatMap(({ entries }) => entries).map((entry) => [entry.name, entry]));
  const runs = peekRuns(app.config.beatScheduleFilename);
  const own = readEntries(app).map(({ name, task, schedule }) => {
    const [local, remote] = [timesFromRuns(app, schedule, runs?.get(name)), reported.get(name)];
    const isCurrent = remote?.schedule === schedule.toString() && (remote.lastRunAt ?? 0) >= (local.lastRunAt ?? 0);
    reported.delete(name);
    return {
      name,
      task,
      schedule: schedule.toString(),
      canRun: true,
      ...timesOf(isCurrent ? remote : local, overdueMs),
    };
  });
  const others = [...reported.values()].map(({ name, task, schedule, ...times }) => ({
    ...{ name, task, schedule, canRun: false },
    ...timesOf(times, overdueMs),
  }));
  return {
    entries: [...own, ...others].map((entry) => ({ ...entry, source: 'settings', isEnabled: true })),
    beat: statusOfReports(reports),
  };
}

function statusOfReports(reports: readonly BeatReport[]): BeatStatus {
  if (reports.length === 0)
    return unknown("No celeriac beat has reported. A Python beat can be seen only if it uses redbeat's scheduler.");
  const stopped = reports.find(({ isRunning, entries }) => !isRunning && entries.length > 0);
  if (stopped !== undefined) {
    const since = new Date(stopped.reportedAt).toISOString();
    return { state: 'stopped', detail: `The beat of app ${stopped.appName} last reported at ${since}.` };
  }
  return reports.some(({ isRunning }) => isRunning)
    ? { state: 'running', detail: 'A celeriac beat has reported within the last minute.' }
    : unknown('No celeriac beat with periodic tasks has reported.');
}

const unknown = (detail: string): BeatStatus => ({ state: 'unknown', detail });

/** Returns the entries of `celeriac_python_beat_schedule`. Only Python's beat knows when they last ran. */
function pythonEntries(app: CoreApp, overdueMs: number): EntryOverview[] {
  return Object.entries(app.config.celeriacPythonBeatSchedule).map(([name, given]) => {
    const fields = isPlainObject(given) ? given : {};
    const task = textOrNull(fields['task']);
    const entry = { name, task, source: 'python', isEnabled: true, canRun: false } as const;
    try {
      const { schedule } = readEntry(name, { task, schedule: fields['schedule'], relative: fields['relative'] });
      return {
        ...entry,
        schedule: schedule.toString(),
        ...timesOf(timesFromRuns(app, schedule, undefined), overdueMs),
      };
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      const schedule = textOrNull(fields['schedule']) ?? 'only Python can read it';
      return { ...entry, schedule, ...timesOf({ lastRunAt: null, dueAt: null }, overdueMs) };
    }
  });
}

type Times = Pick<EntryStatus, 'lastRunAt' | 'dueAt'>;

/** @param runs - the entry's record in beat's file, if there is one */
function timesFromRuns({ config }: CoreApp, schedule: Schedule, runs: StoredEntry | undefined): Times {
  // An interval counts from the last run, so its next run is unknown without the record. Crontab and solar schedules
  // run at fixed times.
  if (runs === undefined && schedule.toJSON()['__type__'] === 'interval') return { lastRunAt: null, dueAt: null };
  const [now, context] = [Date.now(), scheduleContext(config)];
  const { lastRunAt = now, totalRunCount = 0 } = runs ?? {};
  const current = afterChange(schedule, runs && changeOf(runs, schedule, now, context));
  const from = current.isDue(lastRunAt, now, context).isDue ? lastRunAt : now;
  const { isDue, nextSeconds } = current.isDue(lastRunAt, from, context);
  return {
    lastRunAt: totalRunCount === 0 ? null : lastRunAt,
    dueAt: isDue ? now : from + Math.round(nextSeconds * 1000),
  };
}

function timesOf(
  { lastRunAt, dueAt }: Times,
  overdueMs: number,
): Pick<EntryOverview, 'lastRunAt' | 'nextRunAt' | 'overdueSeconds'> {
  const now = Date.now();
  if (dueAt === null) return { lastRunAt, nextRunAt: null, overdueSeconds: null };
  return lastRunAt !== null && now - dueAt > overdueMs
    ? { lastRunAt, nextRunAt: dueAt, overdueSeconds: Math.round((now - dueAt) / 1000) }
    : { lastRunAt, nextRunAt: Math.max(dueAt, now), overdueSeconds: null };
}
