/** Lets operators run, enable and disable periodic tasks from outside the beat process. */
import type { CoreApp } from '../client/app.ts';
import { isGiven } from '../config/config.ts';
import { InputError, RedisReplyError, ValidationError } from '../errors.ts';
import { readEntries } from './entries.ts';
import type { EntryDefinition } from './entry.ts';
import { CoreRedBeat } from './redbeat/redbeat.ts';
import { publishEntry } from './send.ts';

/** Callback that throws if the caller is not allowed to run the given task. */
type TaskCheck = (taskName: string) => void;

/** True if the app defines periodic tasks, other than the built-in cleanup. */
export function hasOwnEntries({ config, periodicTasks }: CoreApp): boolean {
  return Object.keys(config.beatSchedule).length + periodicTasks.entries.size > 0;
}

/** True if the app's own beat keeps its entries in redbeat. */
export function runsRedBeat({ config }: CoreApp): boolean {
  return config.beatScheduler.startsWith('redbeat');
}

/** True if the settings say that redbeat is used. Then they also say which lock it uses. */
export function namesRedBeat(app: CoreApp): boolean {
  // `celeriac adopt` writes the prefix instead of `beat_scheduler`, which would let our beat send Python's entries.
  return runsRedBeat(app) || isGiven(app.config, 'redbeat_key_prefix');
}

/** True if the app's beat or another one, such as that of a Python project on the same broker, uses redbeat. */
export async function usesRedBeat(app: CoreApp): Promise<boolean> {
  if (runsRedBeat(app) || (namesRedBeat(app) && !hasOwnEntries(app))) return true;
  try {
    return (await withRedBeat(app, (redbeat) => redbeat.dueTimes(1))).length > 0;
  } catch (error) {
    // The ACL of an app that does not use redbeat may forbid its keys.
    if (error instanceof RedisReplyError) return false;
    throw error;
  }
}

/** Sends the task of an entry immediately. @returns the task id, or null if there is no such entry. */
export async function runEntryNow(app: CoreApp, name: string, check: TaskCheck): Promise<string | null> {
  const entry = await findEntry(app, name);
  if (entry === null && Object.hasOwn(app.config.celeriacPythonBeatSchedule, name))
    throw new InputError(`${name} is an entry of Python's beat, whose arguments are not known here: send its task`);
  if (entry === null) return null;
  check(entry.task);
  return publishEntry(app, entry).catch((error: unknown) => {
    if (!(error instanceof TypeError || error instanceof ValidationError)) throw error;
    throw new InputError(`the entry ${name} cannot be sent: ${error.message}. Correct its arguments or options`);
  });
}

/** Enables or disables a redbeat entry. @returns false if there is no such entry. */
export async function setEntryEnabled(
  app: CoreApp,
  name: string,
  isEnabled: boolean,
  check: TaskCheck,
): Promise<boolean> {
  const refusal = 'only entries of redbeat can be enabled and disabled: see beat_scheduler';
  if (!(await usesRedBeat(app))) throw new InputError(refusal);
  const isFound = await withRedBeat(app, async (redbeat) => {
    if (!isEnabled) return redbeat.disable(name);
    check((await redbeat.load(name).catch(() => null))?.task ?? '');
    return redbeat.enable(name);
  });
  if (!isFound && entryInSettings(app, name) !== null) throw new InputError(refusal);
  return isFound;
}

async function findEntry(app: CoreApp, name: string): Promise<EntryDefinition | null> {
  const own = entryInSettings(app, name);
  return own === null && (await usesRedBeat(app)) ? withRedBeat(app, (redbeat) => redbeat.load(name)) : own;
}

/** Returns null if the app's beat uses redbeat, where its entries may have been changed. */
function entryInSettings(app: CoreApp, name: string): EntryDefinition | null {
  return runsRedBeat(app) ? null : (readEntries(app).find((entry) => entry.name === name) ?? null);
}

export async function withRedBeat<T>(app: CoreApp, use: (redbeat: CoreRedBeat) => Promise<T>): Promise<T> {
  const redbeat = new CoreRedBeat(app);
  try {
    return await use(redbeat);
  } finally {
    await redbeat.close();
  }
}
