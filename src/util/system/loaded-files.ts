/**
 * Records the files that an app loads, so that `--reload` knows which ones to watch. The parent process that restarts
 * the worker passes the path of a journal file in an environment variable. The worker, its pool's processes and
 * threads, and every copy of celeriac append to that file. Without the variable nothing is recorded.
 */
import { appendFileSync, statSync } from 'node:fs';
import Module from 'node:module';
import { fileURLToPath } from 'node:url';

/**
 * The environment variable with the path of the file that lists the loaded files for `--reload`. It starts with an
 * underscore, because variables that start with `CELERIAC_` are read as settings.
 */
export const JOURNAL_VARIABLE = '_CELERIAC_RELOAD_JOURNAL';

/**
 * One line of the list of files that `--reload` watches: a file with its modification time and size (`version`) when it
 * was loaded, or a folder with the task modules found in it.
 */
export type JournalEntry =
  | { readonly file: string; readonly version: string }
  | { readonly folder: string; readonly modules: readonly string[] };

const journal = process.env[JOURNAL_VARIABLE];
const recorded = new Set<string>();

/** Returns a value that changes when the file is written, replaced, created or deleted. */
export function versionOf(file: string): string {
  try {
    const { mtimeMs, size } = statSync(file);
    return `${mtimeMs} ${size}`;
  } catch {
    return 'missing';
  }
}

/**
 * Adds a file that is about to be loaded to those that `--reload` watches. The first call also starts recording all
 * modules that this thread loads.
 */
export function recordFile(file: string): void {
  if (journal === undefined || recorded.has(file)) return;
  recorded.add(file);
  append({ file, version: versionOf(file) });
  if (recorded.size === 1) recordModules();
}

/** Adds a folder that was searched for task modules to those that `--reload` watches. */
export function recordFolder(folder: string, modules: readonly string[]): void {
  append({ folder, modules });
}

function append(entry: JournalEntry): void {
  try {
    if (journal !== undefined) appendFileSync(journal, `${JSON.stringify(entry)}\n`);
  } catch {
    // The write fails if the parent process that watches files for `--reload` has exited and deleted the journal's
    // folder. Nothing reads the journal anymore, so ignore the error.
  }
}

/** Starts recording every module that this thread imports or requires, except those of installed packages. */
function recordModules(): void {
  // Bun lacks this function.
  (Module as Partial<typeof Module>).registerHooks?.({
    resolve(specifier, context, next) {
      const found = next(specifier, context);
      const { url } = found;
      if (url.startsWith('file:') && !/\/(?:node_modules|\.yarn)\//u.test(url)) recordFile(fileURLToPath(url));
      return found;
    },
  });
}
