/**
 * Detects changes to the files that the app has loaded since it was last started, for `--reload`. It polls them,
 * because they are few, and polling also works on mounted folders that report no events.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { modulesIn } from '../../tasks/loader.ts';
import { versionOf, type JournalEntry } from '../../util/system/loaded-files.ts';
import { watchTree } from './watch-tree.ts';

const SOURCE = /\.(?:[cm]?[jt]sx?|json|ya?ml)$/u;

export class FollowedFiles {
  readonly #journal: string;
  readonly #given: readonly JournalEntry[];
  #changedInProject: string | undefined;
  #unwatch: (() => void) | undefined;

  /**
   * @param journal - the file to which the app's processes append the paths that they load. The constructor empties it.
   * @param files - more files to watch, which need not exist.
   */
  constructor(journal: string, files: readonly string[]) {
    this.#journal = journal;
    this.#given = files.map((file) => ({ file, version: versionOf(file) }));
    writeFileSync(journal, '');
  }

  /** The first file that the app has loaded, or undefined if its module was not even found. */
  get appFile(): string | undefined {
    return this.#recorded().find((entry) => 'file' in entry)?.file;
  }

  /** Returns a file that has changed since it was loaded, or a new task module. */
  async findChange(): Promise<string | undefined> {
    for (const entry of [...this.#given, ...this.#recorded()]) {
      if ('file' in entry) {
        if (versionOf(entry.file) !== entry.version) return entry.file;
        continue;
      }
      const modules = await modulesIn(entry.folder).catch(() => []);
      const added = modules.find((module) => !entry.modules.includes(module));
      if (added !== undefined) return added;
    }
    return this.#changedInProject;
  }

  /**
   * Starts watching every source file of the project. Used after the app has failed, because the fix may be in a file
   * that was never loaded.
   */
  followProject(): void {
    const { appFile } = this;
    this.#unwatch ??= watchTree(appFile === undefined ? process.cwd() : projectOf(appFile), isProjectEntry, (path) => {
      if (SOURCE.test(path)) this.#changedInProject ??= path;
    });
  }

  close(): void {
    this.#unwatch?.();
  }

  #recorded(): JournalEntry[] {
    // The app's processes append one JSON line per loaded file to the journal. Drop the text after the last newline: it
    // is either empty or a line that is still being written.
    const lines = readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
    return [...new Set(lines)].map((line) => JSON.parse(line) as JournalEntry);
  }
}

/** Returns the nearest folder with a package.json, or else the file's own folder. */
function projectOf(file: string): string {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder)) {
    if (existsSync(join(folder, 'package.json'))) return folder;
  }
  return dirname(file);
}

/** Excludes packages, hidden files and Python's virtual environments. */
function isProjectEntry(path: string): boolean {
  const name = basename(path);
  return name !== 'node_modules' && !name.startsWith('.') && !existsSync(join(path, 'pyvenv.cfg'));
}
