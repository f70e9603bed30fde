/** The conditions of periodic tasks: not sent, or sent without success. */
import type { EntryOverview, ScheduleOverview } from '../../../beat/overview.ts';
import { pluralize } from '../../../util/values/pluralize.ts';
import { condition, extentOf, type Condition, type Count } from '../condition.ts';
import { outcomeOfEntry } from '../latest-outcomes.ts';
import type { Symptoms, TaskSymptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** The beats of celeriac send each run once, unless their entries differ or they may not share their last runs. */
const OTHER_BEAT =
  'stop any beat of Python. If several celeriac beats run, give them the same entries, and check their logs';
/** A Python beat that already waits tries the lock only every five minutes, so it must start after the deletion. */
const STALE_LOCK =
  'If a beat was killed, the next one waits for its lock: stop all beats, delete that key (by default redbeat::lock), and start them';

/** @param failing - the task names that have a condition of their own for their failures */
export function scheduleConditions(
  { schedule, tasks = [], beatStoppedSinceMs, nowMs }: Symptoms,
  failing: ReadonlySet<string | null>,
): Condition[] {
  if (schedule === undefined) return [];
  const enabled = schedule.entries.filter(({ isEnabled }) => isEnabled);
  const entriesOf = (name: string): EntryOverview[] => enabled.filter(({ task }) => task === name);
  return [
    ...unsent(schedule, beatStoppedSinceMs ?? null, nowMs),
    ...merged(tasks.flatMap((task) => duplicated(task, entriesOf(task.name), nowMs) ?? [])),
    ...tasks.flatMap((task) => (failing.has(task.name) ? [] : failed(task, entriesOf(task.name), schedule.entries))),
  ];
}

function unsent({ entries, beat }: ScheduleOverview, stoppedSinceMs: number | null, nowMs: number): Condition[] {
  const overdue = entries
    .filter(({ overdueSeconds }) => overdueSeconds !== null)
    .sort((a, b) => (b.overdueSeconds ?? 0) - (a.overdueSeconds ?? 0));
  const [first] = overdue;
  const all: Count = { text: `${overdue.length} periodic tasks`, count: overdue.length, list: 'schedules' };
  const extent = {
    sinceMs: first?.nextRunAt ?? stoppedSinceMs,
    affected: overdue.length,
    counts: overdue.length > 1 ? [all] : [],
  };
  const lateness = overdue.length > 1 ? `${all.text} are overdue` : first && latenessOf(first);
  if (beat.state === 'stopped' && entries.some(({ isEnabled }) => isEnabled)) {
    if (first === undefined && nowMs - (stoppedSinceMs ?? 0) < THRESHOLDS.beatRestartMs) return [];
    const hasTwoBeats = ['redbeat', 'settings'].every((source) => entries.some((entry) => entry.source === source));
    const cause = hasTwoBeats
      ? 'A beat has stopped, so its periodic tasks are not sent'
      : 'No beat is running, so no periodic task is sent';
    const summary = lateness === undefined ? cause : `${cause}. ${lateness}`;
    // These entries are known only from the beat's last report, which its next start replaces.
    const mayBeRemoved = entries.every(({ source, canRun }) => source === 'settings' && !canRun);
    const next = `start beat${mayBeRemoved ? '. If you have removed its periodic tasks, you can then stop it again' : ''}`;
    return [condition('no-beat', first === undefined ? 'warning' : 'critical', { ...extent, summary, next })];
  }
  if (first === undefined || lateness === undefined) return [];
  // A beat that is stuck, or that was killed and has left its lock behind, makes all of its entries late.
  const subject = overdue.length === 1 ? first.name : null;
  const mayBeLocked = overdue.some(({ source }) => source === 'redbeat');
  const next = `check beat's log, and restart it${mayBeLocked ? `. ${STALE_LOCK}` : ''}`;
  const details = { ...extent, subject, summary: lateness, next };
  return [condition('overdue-schedule', subject === null ? 'critical' : 'warning', details)];
}

function latenessOf({ name, overdueSeconds }: EntryOverview): string {
  const minutes = Math.floor((overdueSeconds ?? 0) / 60);
  const time = minutes < 120 ? pluralize(minutes, 'minute') : pluralize(Math.floor(minutes / 60), 'hour');
  return `The periodic task "${name}" is ${time} late`;
}

/** A message does not name its sender, so only calls that repeat with the entry's own period count as duplicates. */
function duplicated(
  { arrivals = [] }: TaskSymptoms,
  entries: readonly EntryOverview[],
  nowMs: number,
): Condition | null {
  const [entry] = entries;
  if (entries.length > 1 || entry?.lastRunAt == null || entry.nextRunAt === null) return null;
  // The entry gives only bounds of its period. Once it is due, its next run is the present until beat reports again.
  const gapMs = entry.nextRunAt - entry.lastRunAt;
  const [minMs, maxMs] = [
    gapMs - (entry.nextRunAt <= nowMs ? THRESHOLDS.beatReportMs : 0),
    gapMs + THRESHOLDS.dueRoundingMs,
  ];
  for (const copies of THRESHOLDS.duplicates) {
    const count = copies * THRESHOLDS.duplicatePeriods;
    const times = arrivals.slice(-count);
    if (times.length < count) break;
    const lastMs = times.at(-1) as number;
    const periodMs = (lastMs - (times[copies - 1] as number)) / (THRESHOLDS.duplicatePeriods - 1);
    const jitterMs = Math.min(THRESHOLDS.clockSkewMs, THRESHOLDS.jitterShare * periodMs);
    if (periodMs < minMs - jitterMs || periodMs > maxMs + jitterMs) continue;
    if (nowMs - lastMs > periodMs + THRESHOLDS.clockSkewMs) continue;
    const repeats = (lag: number, everyMs: number): boolean =>
      times.slice(lag).every((ms, at) => Math.abs(ms - (times[at] as number) - everyMs) <= jitterMs);
    // Evenly spaced calls come from one beat whose period was shorter, before a change or a gap in its crontab.
    if (!repeats(copies, periodMs) || repeats(1, periodMs / copies)) continue;
    return condition('duplicated-schedule', 'warning', {
      ...{ cost: 'surprises', subject: entry.name, sinceMs: times[0] ?? null },
      summary: `The periodic task "${entry.name}" is sent ${copies === 2 ? 'twice' : 'several times'} in each period`,
      next: OTHER_BEAT,
    });
  }
  return null;
}

/** Joins the duplicated entries into one row, because a second beat duplicates them all. */
function merged(all: Condition[]): Condition[] {
  if (all.length < 2) return all;
  const summary = 'Several periodic tasks are sent more than once in each period';
  const { sinceMs } = extentOf(all);
  return [condition('duplicated-schedule', 'warning', { cost: 'surprises', sinceMs, summary, next: OTHER_BEAT })];
}

/** @param entries - the enabled ones with this task */
function failed(task: TaskSymptoms, entries: readonly EntryOverview[], all: readonly EntryOverview[]): Condition[] {
  const { name, latest, runs } = task;
  const failure = (subject: string, sinceMs: number, summary: string): Condition =>
    condition('failed-schedule', 'warning', {
      ...{ cost: 'loses', subject, sinceMs, affected: 1, summary },
      next: 'remove the cause, and run it again',
    });
  const outcomes = entries.map((entry) => ({ entry: entry.name, run: outcomeOfEntry(entry, all, latest) }));
  const known = outcomes.flatMap(({ entry, run }) =>
    run !== null && (run.state === 'FAILURE' || run.state === 'LOST' || run.revokeReason === 'expired')
      ? failure(entry, run.atMs, `The latest run of ${name}, which the periodic task "${entry}" sends, did not succeed`)
      : [],
  );
  // If the runs do not name their entries, each entry may have sent one of the latest.
  const unknown = outcomes.flatMap(({ entry, run }) => (run === null ? entry : []));
  const [first] = unknown;
  const isUnnamed = entries.length > 1 && latest.some(({ periodicTask }) => periodicTask === undefined);
  const run = isUnnamed && runs.slice(-entries.length).findLast(({ outcome }) => outcome === 'failed');
  if (known.length > 0 || first === undefined || !run) return known;
  return [
    failure(first, run.atMs, `One of the latest runs of ${name}, which several periodic tasks send, did not succeed`),
  ];
}
