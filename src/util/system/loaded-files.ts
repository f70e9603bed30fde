/**
 * Records the files that an app loads, for `--reload`. The reloading process names a journal file in an environment
 * variable, so the worker, its pool's processes and threads, and every copy of celeriac append to the same journal.
 * Without the variable nothing is recorded.
 */
import { appendFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setInterval } from '../async/timers.ts';

/** Does not begin with `CELERIAC_`, because such variables are settings. */
export const JOURNAL_VARIABLE = '_CELERIAC_RELOAD_JOURNAL';

/** One line of the journal: a file with its version when it was loaded, or a folder with the modules found in it. */
export type JournalEntry =
  | { readonly file: string; readonly version: string }
  | { readonly folder: string; readonly modules: readonly string[] };

const CACHE_SCAN_MS = 250;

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

/** Records a file that is about to be loaded. After the first call, all modules of this thread are recorded too. */
export function recordFile(file: string): void {
  if (journal === undefined || recorded.has(file)) return;
  recorded.add(file);
  append({ file, version: versionOf(file) });
  if (recorded.size === 1) recordModules(file);
}

/** Records a folder that was searched for task modules. */
export function recordFolder(folder: string, modules: readonly string[]): void {
  append({ folder, modules });
}

function append(entry: JournalEntry): void {
  try {
    if (journal !== undefined) appendFileSync(journal, `${JSON.stringify(entry)}\n`);
  } catch {
    // The reloading process has exited and removed the journal's folder.
  }
}

/** Uses the inspector, which unlike loader hooks sees both `import` and `require` in every supported Node.js version. */
function recordModules(from: string): void {
  // The inspector does not report JSON modules. Both `import` and `require` put them in this cache.
  const { cache } = createRequire(from);
  const scanCache = (): void => {
    for (const file of Object.keys(cache)) recordModule(file);
  };
  setInterval(scanCache, CACHE_SCAN_MS).unref();
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => recordModule(params.url));
    session.on('Debugger.scriptFailedToParse', ({ params }) => recordModule(params.url));
    session.post('Debugger.enable');
    session.post('Debugger.setSkipAllPauses', { skip: true });
  } catch {
    // This runtime has no inspector. The cache and the files that celeriac loads itself are still recorded.
  }
}

function recordModule(location: string): void {
  if (/[/\\](?:node_modules|\.yarn)[/\\]/u.test(location)) return;
  const file = location.startsWith('file:///') ? fileURLToPath(location) : location;
  if (isAbsolute(file)) recordFile(file);
}
