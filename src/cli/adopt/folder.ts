/**
 * Manages the output folder of `celeriac adopt`. The file adopt.lock stores two kinds of fingerprints: hashes of the
 * generated files, to detect later edits, and hashes of the Python app's settings and tasks, for `--check`.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { environmentVariable, type SettingName } from '../../config/table.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { CommandError, EX_CANTCREAT } from '../base/exit-codes.ts';
import type { Adoption } from './settings.ts';

type Fingerprints = Readonly<Record<string, string>>;

interface Lock {
  /** Absent if the file was written by a release that did not record `LATER_SUBJECTS`. */
  readonly version?: number;
  readonly files: Fingerprints;
  readonly python: Fingerprints;
}

const LOCK_FILE = 'adopt.lock';
const LOCK_VERSION = 2;

/** The subjects that a lock file without a version lacks. That does not mean that the Python app has changed. */
const LATER_SUBJECTS =
  /^the (?:list of blockers|setting (?:celeriac_(?:python_(?:queues|beat_schedule)|django_database_timezone|database_result_format)|redbeat_.*))$/u;

/** The findings that are compared. The others depend on the environment, or follow from the settings. */
const NOT_CARRIED_OVER = /^(?:backend|base|bootstep|errback|lock|serializer|signal|router|setting|option)$/u;
const BLOCKERS = /^(?:table|store|health)$/u;

export class AdoptedFolder {
  readonly #path: string;
  readonly #lock: Lock | null;

  constructor(path: string) {
    this.#path = path;
    this.#lock = this.#readLock();
  }

  /** Returns true if `adopt` has written to this folder. */
  static exists(path: string): boolean {
    return existsSync(join(path, LOCK_FILE));
  }

  /** The name of the module that exports the app, if there is one. */
  get appFile(): string | undefined {
    return ['tasks.ts', 'tasks.mjs', 'tasks.js'].find((file) => this.has(file));
  }

  has(name: string): boolean {
    return existsSync(join(this.#path, name));
  }

  /** Creates a file unless it exists. `adopt` never updates such a file afterwards. Returns a status line to print. */
  create(name: string, text: string): string {
    if (this.has(name)) return `kept    ${join(this.#path, name)}`;
    this.#write(name, text);
    return `written ${join(this.#path, name)}`;
  }

  /**
   * Updates the generated files. If the user has edited a file, it is kept and the new content is written to
   * `<name>.new`. Returns one status line per file.
   */
  update(files: Readonly<Record<string, string>>, adoption: Adoption): string[] {
    const lines = Object.entries(files).map(([name, text]) => this.#update(name, text));
    const written = Object.fromEntries(Object.entries(files).map(([name, text]) => [name, fingerprint(text)]));
    this.#write(
      LOCK_FILE,
      `${JSON.stringify({ version: LOCK_VERSION, files: written, python: appFingerprints(adoption) } satisfies Lock, null, 2)}\n`,
    );
    return lines;
  }

  /**
   * Lists the changes in the Python app since the last `adopt`. Also lists the generated files that are missing, or
   * that have a `<name>.new` version which the user has not merged yet.
   */
  differences(adoption: Adoption): string[] {
    if (this.#lock === null) return [`${join(this.#path, LOCK_FILE)} is missing: nothing was adopted into this folder`];
    const [before, now] = [this.#lock.python, appFingerprints(adoption)];
    const isOld = this.#lock.version === undefined;
    const changes = Object.keys({ ...before, ...now })
      .filter((subject) => before[subject] !== now[subject] && !(isOld && LATER_SUBJECTS.test(subject)))
      .map((subject) => `${subject} ${subject in before ? (subject in now ? 'has changed' : 'is gone') : 'is new'}`);
    const unfinished = Object.keys(this.#lock.files).flatMap((name) => {
      if (!this.has(name)) return [`${join(this.#path, name)} is missing`];
      return this.has(`${name}.new`) ? [`${join(this.#path, name)}.new is not merged yet`] : [];
    });
    return [...changes, ...unfinished];
  }

  #update(name: string, text: string): string {
    const path = join(this.#path, name);
    const [wanted, last] = [fingerprint(text), this.#lock?.files[name]];
    const found = this.has(name) ? fingerprint(readFileSync(path, 'utf8')) : undefined;
    if (found === undefined || found === wanted || found === last) {
      if (found !== wanted) this.#write(name, text);
      rmSync(`${path}.new`, { force: true });
      return `${found === wanted ? 'same   ' : 'written'} ${path}`;
    }
    if (wanted === last && !this.has(`${name}.new`)) return `kept    ${path}, which was edited`;
    this.#write(`${name}.new`, text);
    return `kept    ${path}, which was edited. Merge ${path}.new into it, then delete the .new file`;
  }

  #write(name: string, text: string): void {
    const path = join(this.#path, name);
    mkdirSync(dirname(path), { recursive: true });
    // Write to a temporary file and rename it, so that a crash cannot leave a partial file. The next `adopt` would see
    // that its hash differs from the one in adopt.lock, and would keep it as a file that the user has edited.
    writeFileSync(`${path}.tmp`, text);
    renameSync(`${path}.tmp`, path);
  }

  #readLock(): Lock | null {
    if (!this.has(LOCK_FILE)) return null;
    const path = join(this.#path, LOCK_FILE);
    const text = readFileSync(path, 'utf8');
    try {
      const lock: unknown = JSON.parse(text);
      if (isObjectNotArray(lock) && isObjectNotArray(lock['files']) && isObjectNotArray(lock['python'])) {
        return lock as unknown as Lock;
      }
    } catch {
      // The lock file is not valid JSON, most likely because of Git merge conflict markers. Fall through to the error
      // below.
    }
    throw new CommandError(
      EX_CANTCREAT,
      `Error: ${path} is damaged. Delete it and run adopt again, which will not overwrite any file`,
    );
  }
}

/** Returns a short hash of a file's content. Line endings are normalized first, because Git may have converted them. */
function fingerprint(text: string): string {
  return createHash('sha256').update(text.replaceAll('\r\n', '\n')).digest('hex').slice(0, 12);
}

/**
 * Returns hashes of the Python app's settings, its tasks, and its findings (features that cannot be migrated). URLs and
 * passwords are excluded, because they differ between development, CI and production. Of the result backend's URL, only
 * the scheme is included.
 */
function appFingerprints({ settings, variables, tasks, findings }: Adoption): Fingerprints {
  const given = Object.entries(settings).filter(
    ([name]) => !/^celeriac_(?:python_tasks|required_variables)$/u.test(name),
  );
  const byVariable = given.map(([name, value]) => [environmentVariable(name as SettingName), value] as const);
  const entries: (readonly [string, unknown])[] = [...byVariable, ...Object.entries(variables)]
    .filter(([variable]) => !/_(?:URL|PASSWORD)$/u.test(variable))
    .map(([variable, value]) => [
      `the setting ${variable.toLowerCase().replace(/^celery_/u, '')}`,
      variable === 'CELERY_RESULT_BACKEND' ? /^(?:redis|[^:]*)/u.exec(String(value))?.[0] : value,
    ]);
  for (const { doc: _, ...task } of tasks) entries.push([`the task ${task.name}`, task]);
  const listed = (kinds: RegExp): object[] =>
    findings.flatMap(({ kind, subject, details }) => (kinds.test(kind) ? [{ kind, subject, details }] : []));
  entries.push(['what cannot be carried over', listed(NOT_CARRIED_OVER)], ['the list of blockers', listed(BLOCKERS)]);
  return Object.fromEntries(entries.map(([subject, value]) => [subject, fingerprint(JSON.stringify(value))]));
}
