/**
 * Persists the last run time of each entry across restarts. Counterpart: the shelve database of PersistentScheduler,
 * celery/beat.py, 5.6.3.
 *
 * Differs from Celery: we use our own JSON format, because Celery's file contains pickles, which can execute code.
 */
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileErrorReason } from '../util/system/file-errors.ts';
import { decodeText } from '../config/read-text.ts';
import { ConfigError } from '../errors.ts';
import type { Logger } from '../log.ts';
import { isSpecial, replaceFile } from '../util/system/replace-file.ts';
import { jsonOrNull } from '../util/values/json-text.ts';
import { tryOr } from '../util/values/try-or.ts';
import type { EntryRuns } from './entry.ts';
import { isTime, readRun, type Run } from './run.ts';
import { afterChange, isChangedCrontab, readChange, type ScheduleChange } from './schedule-change.ts';
import { readSchedule } from './schedules/read-schedule.ts';
import type { Schedule, ScheduleContext } from './schedules/schedule.ts';
import { isPlainObject } from '../util/values/objects.ts';

export interface StoredEntry extends EntryRuns {
  /** The run that beat has begun to send. It is not counted in the other fields yet. */
  readonly pending?: Run | undefined;
  /** The entry's schedule when the file was written. Only crontabs and intervals are stored. */
  readonly schedule?: Schedule | undefined;
  readonly change?: ScheduleChange | undefined;
}

export interface StoredRuns {
  /** The time zone that the schedules used when the file was written. */
  readonly zone: string;
  readonly runs: ReadonlyMap<string, StoredEntry>;
  /** True if the file was missing, and Redis has not been reachable since to stand in for it. */
  readonly isProvisional?: boolean | undefined;
}

/** Returns the change that applies to a stored entry whose schedule is now `schedule`: a new one, or the stored one. */
export function changeOf(
  { schedule: previous, change, lastRunAt }: StoredEntry,
  schedule: Schedule,
  now: number,
  context: ScheduleContext,
): ScheduleChange | undefined {
  if (previous === undefined || !isChangedCrontab(previous, schedule)) return change;
  return { at: now, wasDue: afterChange(previous, change).isDue(lastRunAt, now, context).isDue };
}

const FORMAT = 'celeriac-beat';

export class RunsFile {
  readonly #path: string;
  readonly #logger: Logger;
  #written = '';
  #hasFailed = false;
  #isShared = false;

  constructor(path: string, logger: Logger) {
    // Make the path absolute now. Beat may run inside a worker, where a task could change the working directory and a
    // relative path would then point to another file.
    this.#path = resolve(path);
    this.#logger = logger;
  }

  /**
   * Returns the stored runs, or null if there are none. A damaged file is renamed and treated as missing.
   *
   * @throws ConfigError if the file cannot be read or belongs to another program, such as Python's beat.
   */
  read(): StoredRuns | null {
    let bytes: Buffer;
    try {
      bytes = readFileSync(this.#path);
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') {
        this.#warnOfPythonFile();
        return null;
      }
      throw new ConfigError(`beat: cannot read ${this.#path}: ${fileErrorReason(cause)}`, { cause });
    }
    if (bytes.length === 0) {
      // An empty file is not an error: an operator may have created it in advance to set its permissions, or a power
      // failure may have truncated it.
      this.#logger.warn(`beat: ${this.#path} is empty, and is treated as missing`);
      return null;
    }
    if (isPythonDbm(bytes)) {
      throw new ConfigError(
        `beat: ${this.#path} is the schedule of Python's beat, which celeriac does not read: stop that beat and remove` +
          ' the file, or name another one (-s, beat_schedule_filename)',
      );
    }
    const text = decodeText(bytes);
    const stored = typeof text === 'string' ? parse(text) : null;
    if (stored !== null) return stored;
    // The file could not be parsed. If it lacks the text "celeriac-beat", which all our files contain, it belongs to
    // another program and must not be renamed or overwritten. A file of only NUL bytes is the exception: a power
    // failure can do that to our own file, so it counts as damaged.
    if (!bytes.includes(FORMAT) && bytes.some((byte) => byte !== 0)) {
      throw new ConfigError(
        `beat: ${this.#path} is not a beat schedule file and was left unchanged: choose another file for the last runs` +
          ' (-s, beat_schedule_filename)',
      );
    }
    this.#renameDamaged();
    return null;
  }

  /** Writes the file for the first time. @throws ConfigError if it is not writable, so that beat fails at startup. */
  create(stored: StoredRuns): void {
    try {
      this.#write(stored);
    } catch (cause) {
      throw new ConfigError(
        `beat: cannot write ${this.#path} (-s, beat_schedule_filename): ${fileErrorReason(cause)}`,
        { cause },
      );
    }
  }

  /**
   * Writes the file. Returns false on failure, so that the caller can retry later. Never throws, because a full disk
   * must not stop tasks from being sent.
   */
  save(stored: StoredRuns): boolean {
    try {
      this.#write(stored);
      this.#hasFailed = false;
      return true;
    } catch (error) {
      if (!this.#hasFailed) this.#logger.error(`beat: cannot write ${this.#path}`, { error });
      this.#hasFailed = true;
      return false;
    }
  }

  #write({ runs, ...header }: StoredRuns): void {
    const entries = [...runs].map(
      ([name, { schedule, ...rest }]) => [name, { ...rest, lastSchedule: schedule }] as const,
    );
    const text = JSON.stringify({ format: FORMAT, version: 1, ...header, entries: Object.fromEntries(entries) });
    if (text === this.#written) return;
    this.#warnIfShared();
    replaceFile(this.#path, text);
    this.#written = text;
  }

  /**
   * Warns if another process has written to the file. A beat with other entries erases the last runs of this one.
   */
  #warnIfShared(): void {
    if (this.#written === '' || this.#isShared || !existsSync(this.#path) || isSpecial(this.#path)) return;
    this.#isShared = readFileSync(this.#path, 'utf8') !== this.#written;
    if (!this.#isShared) return;
    this.#logger.warn(`beat: another beat writes to ${this.#path}, too. Give each its own file (-s)`);
  }

  /**
   * Warns if a schedule file of Python's beat exists next to ours. Python's dbm module may add an extension to the file
   * name, so both files can coexist.
   */
  #warnOfPythonFile(): void {
    const pythonFile = ['.db', '.dat'].map((extension) => `${this.#path}${extension}`).find((path) => existsSync(path));
    if (pythonFile === undefined) return;
    this.#logger.warn(
      `beat: ${pythonFile} is the schedule of Python's beat, which celeriac does not read: all schedules start over. If that` +
        ' beat still runs, everything is sent twice',
    );
  }

  #renameDamaged(): void {
    let backupPath = `${this.#path}.damaged`;
    for (let number = 1; existsSync(backupPath); number++) backupPath = `${this.#path}.damaged-${number}`;
    try {
      renameSync(this.#path, backupPath);
    } catch (cause) {
      throw new ConfigError(`beat: ${this.#path} is damaged, and cannot be moved: ${fileErrorReason(cause)}`, {
        cause,
      });
    }
    this.#logger.error(`beat: ${this.#path} is damaged and was moved to ${backupPath}`);
  }
}

/**
 * Returns true if the file was written by Python's dbm.sqlite3 or dbm.gnu. Files of dbm.gnu start with one of several
 * magic numbers.
 */
function isPythonDbm(bytes: Buffer): boolean {
  if (bytes.length < 4) return false;
  const isGnu = [bytes.readUInt32LE(), bytes.readUInt32BE()].some(
    (first) => first >= 0x13579acd && first <= 0x13579ad1,
  );
  return isGnu || bytes.toString('latin1', 0, 15) === 'SQLite format 3';
}

/**
 * Reads the stored runs from outside the beat process. Returns null if the file cannot be read, for example because
 * beat runs on another machine.
 */
export function peekRuns(path: string): StoredRuns['runs'] | null {
  return tryOr(() => parse(readFileSync(path, 'utf8')), null)?.runs ?? null;
}

function parse(text: string): StoredRuns | null {
  const data = jsonOrNull(text);
  if (!isPlainObject(data) || data['format'] !== FORMAT || typeof data['zone'] !== 'string') return null;
  if (!isPlainObject(data['entries'])) return null;
  const runs = new Map<string, StoredEntry>();
  for (const [name, value] of Object.entries(data['entries'])) {
    const stored = readStoredEntry(value);
    if (stored !== undefined) runs.set(name, stored);
  }
  return { zone: data['zone'], runs, isProvisional: data['isProvisional'] === true || undefined };
}

/** Reads an entry that was stored as JSON. Returns undefined if it is invalid. */
export function readStoredEntry(value: unknown): StoredEntry | undefined {
  if (!isPlainObject(value)) return undefined;
  // Format 6 has `schedule`.
  const { lastRunAt, totalRunCount, pending, schedule, lastSchedule = schedule, change } = value;
  if (!isTime(lastRunAt) || typeof totalRunCount !== 'number' || !Number.isInteger(totalRunCount)) return undefined;
  return {
    lastRunAt,
    totalRunCount,
    pending: readRun(pending),
    schedule: tryOr(() => readSchedule(lastSchedule, 'schedule'), undefined),
    change: readChange(change),
  };
}
