/**
 * Lets operators list, run, enable and disable periodic tasks from outside the beat process. The entries come from
 * redbeat or from the app's settings.
 */
import type { Celeriac } from '../client/app.ts';
import { InputError } from '../errors.ts';
import { readEntries } from './entries.ts';
import { scheduleContext } from './context.ts';
import { RedBeat } from './redbeat/redbeat.ts';
import { peekRuns } from './runs-file.ts';
import { publishEntry } from './send.ts';
import type { EntryDefinition } from './entry.ts';

export interface EntryOverview {
  readonly name: string;
  /** The task name, or null if the entry uses a format that only Python can read. */
  readonly task: string | null;
  readonly schedule: string;
  readonly isEnabled: boolean;
  readonly isInRedis: boolean;
  /** Time of the last run in Unix milliseconds, or null if none is known. */
  readonly lastRunAt: number | null;
  readonly nextRunAt: number | null;
}

/** Callback that throws if the caller is not allowed to run the given task. */
type TaskCheck = (taskName: string) => void;

const MAX_ENTRIES = 1000;

const usesRedBeat = ({ config }: Celeriac): boolean => config.beatScheduler.startsWith('redbeat');

/** Lists the periodic tasks. With redbeat, returns only the 1,000 entries that are due first. */
export async function listEntries(app: Celeriac): Promise<EntryOverview[]> {
  if (usesRedBeat(app)) return withRedBeat(app, fromRedis);
  const runs = peekRuns(app.config.beatScheduleFilename);
  const now = Date.now();
  return readEntries(app).map(({ name, task, schedule }) => {
    const { lastRunAt = now, totalRunCount = 0 } = runs?.get(name) ?? {};
    const { isDue, nextSeconds } = schedule.isDue(lastRunAt, now, scheduleContext(app.config));
    // An interval counts from the last run, so its next run is unknown if beat's file is unreadable or lacks this
    // entry. Crontab and solar schedules run at fixed times, which are known without that file.
    const isKnown = runs?.has(name) === true || schedule.toJSON()['__type__'] !== 'interval';
    return {
      name,
      task,
      schedule: schedule.toString(),
      isEnabled: true,
      isInRedis: false,
      lastRunAt: totalRunCount === 0 ? null : lastRunAt,
      nextRunAt: isKnown ? now + (isDue ? 0 : Math.round(nextSeconds * 1000)) : null,
    };
  });
}

/** Sends the task of an entry immediately. @returns the task id, or null if there is no such entry. */
export async function runEntryNow(app: Celeriac, name: string, check: TaskCheck): Promise<string | null> {
  const entry = await findEntry(app, name);
  if (entry === null) return null;
  check(entry.task);
  return publishEntry(app, entry);
}

/** Enables or disables a redbeat entry. @returns false if there is no such entry. */
export async function setEntryEnabled(
  app: Celeriac,
  name: string,
  isEnabled: boolean,
  check: TaskCheck,
): Promise<boolean> {
  if (!usesRedBeat(app))
    throw new InputError('only entries of redbeat can be enabled and disabled: see beat_scheduler');
  return withRedBeat(app, async (redbeat) => {
    if (!isEnabled) return redbeat.disable(name);
    check((await redbeat.load(name).catch(() => null))?.task ?? '');
    return redbeat.enable(name);
  });
}

async function findEntry(app: Celeriac, name: string): Promise<EntryDefinition | null> {
  if (usesRedBeat(app)) return withRedBeat(app, (redbeat) => redbeat.load(name));
  return readEntries(app).find((entry) => entry.name === name) ?? null;
}

async function fromRedis(redbeat: RedBeat): Promise<EntryOverview[]> {
  const overviews = (await redbeat.dueTimes(MAX_ENTRIES)).map(async ({ name, dueAt }) => {
    const entry = await redbeat.load(name).catch(() => undefined);
    if (entry === null) return [];
    const {
      task = null,
      schedule = 'only Python can read it',
      enabled = true,
      lastRunAt = null,
      totalRunCount = 0,
    } = entry ?? {};
    return {
      name,
      task,
      schedule: schedule.toString(),
      isEnabled: enabled,
      isInRedis: true,
      lastRunAt: totalRunCount === 0 ? null : lastRunAt,
      nextRunAt: enabled && dueAt !== null ? Math.max(dueAt.getTime(), Date.now()) : null,
    };
  });
  return (await Promise.all(overviews)).flat().sort((a, b) => a.name.localeCompare(b.name));
}

async function withRedBeat<T>(app: Celeriac, use: (redbeat: RedBeat) => Promise<T>): Promise<T> {
  const redbeat = new RedBeat(app);
  try {
    return await use(redbeat);
  } finally {
    await redbeat.close();
  }
}
