/**
 * Keeps a copy of each entry's last run in Redis, for the file scheduler. The copy stops a second beat from sending a
 * run, and stands in for a missing schedule file. Celery has no counterpart.
 *
 * A beat claims a run by writing it into the copy as pending, sends it, and then counts it there. If the beat dies in
 * between, another one repeats the send, which the broker recognizes by its mark (run.ts).
 */
import { inspect } from 'node:util';
import type { BrokerKeys } from '../broker/base/keys.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import type { CoreApp } from '../client/app.ts';
import { zoneOf } from '../config/zone.ts';
import { isOutage } from '../redis/base/classify-error.ts';
import { flag } from '../redis/scripting/reply.ts';
import { defineScript } from '../redis/scripting/script.ts';
import { digestOf } from '../tasks/arguments/key-text.ts';
import { errorMessage } from '../util/values/error-message.ts';
import { jsonOrNull } from '../util/values/json-text.ts';
import { withSortedKeys } from '../util/values/sorted-keys.ts';
import type { Entry, EntryDefinition, EntryRuns } from './entry.ts';
import { readReports, type BeatReport } from './reports.ts';
import type { Run } from './run.ts';
import { readStoredEntry, type StoredEntry } from './runs-file.ts';

/** A copy expires when no beat has had its entry for this long, so an entry that comes back later starts over. */
const KEEP_SECONDS = 7 * 86_400;

const REPLACE = defineScript({
  file: 'beat/lua/replace-entry.lua',
  call: (key: string, expected: string, value: string) => ({ keys: [key], args: [expected, value, KEEP_SECONDS] }),
  reply: flag,
});

/** Each method rejects only in an outage. If Redis refuses access, it acts as if there were no other beat. */
export class SharedRuns {
  readonly #app: CoreApp;
  /** The key of each entry, by name. */
  readonly #keys = new Map<string, string>();
  #brokerKeys: BrokerKeys | undefined;
  #hasWarned = false;

  constructor(app: CoreApp) {
    this.#app = app;
  }

  /**
   * Renews an entry's copy, and brings it up to date. Returns the copy if it has stayed as it was.
   *
   * @param isStale - given if the entry's runs are only a default, because the schedule file was missing. They then
   * replace only a copy for which it is true.
   */
  sync(entry: Entry, isStale?: (copy: EntryRuns) => boolean): Promise<EntryRuns | undefined> {
    const isOutdated = (copy: StoredEntry): boolean =>
      isStale?.(copy) ?? (isNewer(entry, copy) && (copy.pending?.at ?? 0) <= entry.lastRunAt);
    return this.#update(entry, (copy) => (copy === undefined || isOutdated(copy) ? runsOf(entry) : undefined));
  }

  /** Returns the latest report of any beat of this app. */
  async lastReport(): Promise<BeatReport | undefined> {
    if (this.#app.config.taskAlwaysEager) return undefined;
    try {
      return (await readReports(this.#app)).find(({ appName }) => appName === this.#app.name);
    } catch (error) {
      if (isOutage(error)) throw error;
      return undefined;
    }
  }

  /** Claims a run for this beat. Returns the copy instead if `isTaken` finds another beat's run in it. */
  claim(entry: Entry, run: Run, isTaken: (copy: StoredEntry) => boolean): Promise<StoredEntry | undefined> {
    return this.#update(entry, (copy) =>
      copy !== undefined && isTaken(copy) ? undefined : { ...runsOf(entry), pending: run },
    );
  }

  /** Counts a run that was sent, unless another beat has gone on while this one was stalled. */
  async count(entry: Entry, run: Run): Promise<void> {
    await this.#update(entry, (copy) =>
      copy === undefined || copy.pending?.taskId === run.taskId ? runsOf(entry) : undefined,
    );
  }

  /** Replaces the copy atomically with the result of `change`. If that is undefined, renews the copy and returns it. */
  async #update(
    entry: Entry,
    change: (copy: StoredEntry | undefined) => StoredEntry | undefined,
  ): Promise<StoredEntry | undefined> {
    // Eager tasks run in this process, which needs no broker then.
    if (this.#app.config.taskAlwaysEager) return undefined;
    try {
      const [redis, key] = [this.#app.broker, this.#keyOf(entry)];
      for (;;) {
        const text = (await redis.command('GETEX', key, 'EX', KEEP_SECONDS)) as string | null;
        const copy = readStoredEntry(jsonOrNull(text));
        const changed = change(copy);
        if (changed === undefined) return copy;
        if (await REPLACE.run(redis, key, text ?? '', JSON.stringify(changed))) return undefined;
      }
    } catch (error) {
      if (isOutage(error)) throw error;
      if (!this.#hasWarned) {
        this.#app.logger.warn(
          `beat: cannot keep the last runs in Redis, so a second beat would send each task again. Allow scripts, GETEX and the keys ${brokerSettings(this.#app.config, 'write').keys.beatEntry('*')}: ${errorMessage(error)}`,
        );
      }
      this.#hasWarned = true;
      return undefined;
    }
  }

  #keyOf(entry: Entry): string {
    const keys = (this.#brokerKeys ??= brokerSettings(this.#app.config, 'write').keys);
    return this.#keys.getOrInsertComputed(entry.name, () => keys.beatEntry(identityOf(this.#app, entry)));
  }
}

function runsOf({ lastRunAt, totalRunCount }: EntryRuns): EntryRuns {
  return { lastRunAt, totalRunCount };
}

/** Compares two states of an entry. A run outranks the time at which a beat first saw the entry. */
function isNewer(one: EntryRuns, other: EntryRuns): boolean {
  const hasRun = one.totalRunCount > 0;
  return hasRun === other.totalRunCount > 0 ? one.lastRunAt > other.lastRunAt : hasRun;
}

/**
 * Returns a digest that is equal for the same entry of two beats. One program may run for several regions or tenants
 * on one Redis, so everything counts that makes another call of it.
 */
function identityOf(app: CoreApp, entry: EntryDefinition): string {
  const { name, task, schedule, args, kwargs, options } = entry;
  const values = (given: object): unknown[] => Object.entries(withSortedKeys(given) as object).map(textOf);
  const call = [task, values(args), values(kwargs), values(options.headers ?? {}), destinationOf(app, entry)];
  return digestOf([app.name, name, call, textOf(['schedule', schedule.toJSON()]), zoneOf(app.config)]).slice(1);
}

function textOf([name, value]: [string, unknown]): string[] {
  // A function gives another value for each run, so its source stands for it.
  if (typeof value === 'function') return [name, String(value)];
  try {
    return [name, digestOf(value)];
  } catch {
    // Another serializer than JSON may be able to send it.
    return [name, inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null })];
  }
}

function destinationOf(app: CoreApp, { task, args, kwargs, options }: EntryDefinition): string[] {
  try {
    const definition = app.registry.find(task);
    const call = { ...(definition && app.sendOptionsOf(definition)), ...options, args, kwargs };
    const { exchange, routingKey } = app.sender.destinationOf(task, app.sender.routed(task, call));
    return [exchange, routingKey];
  } catch {
    // The send logs the error of an invalid route.
    return [];
  }
}
