/**
 * Tells a celeriac app from a module that only has its name, such as a to-do list. It reads the source,
 * because importing an unknown module could start a server, and fails before the project's packages are installed.
 */
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';

const CELERIAC = /celeriac/iu;
/** Signs of an app that comes from a package or a path alias, whose source is not read. */
const APP_SIGNS = [
  /\.(?:task|job)\s*[(<]/u,
  /\bexports?\b(?:[^;\n(]*|\s*=?\s*\{[^}]*)\b(?:app|celery)\b/u,
  /\bexport\s*(?:\*|\{[^}]*\})\s*from\s*['"][^.]/u,
];
const RELATIVE_IMPORT = /\b(?:from|import|require)\s*\(?\s*['"](\.[^'"]*)['"]/gu;
const ENDINGS = ['.ts', '.mts', '.cts', '.js', '.mjs', '.cjs'];

/** Returns false only if neither the module nor the project's files that it imports show any sign of an app. */
export function mayHaveApp(file: string): boolean {
  try {
    const code = readFileSync(file, 'utf8');
    return APP_SIGNS.some((sign) => sign.test(code)) || reachesCeleriac(file);
  } catch {
    // A file that cannot be read may have one.
    return true;
  }
}

function reachesCeleriac(start: string): boolean {
  const files = new Set([start]);
  for (const file of files) {
    const code = readFileSync(file, 'utf8');
    if (CELERIAC.test(code)) return true;
    for (const [, path = ''] of code.matchAll(RELATIVE_IMPORT))
      for (const imported of modulesAt(join(dirname(file), path))) files.add(imported);
  }
  return false;
}

/** An import may leave out the ending, name a folder, or name a TypeScript file by its compiled ending. */
function modulesAt(path: string): string[] {
  const stem = path.replace(/\.[cm]?[jt]s$/u, '');
  const stems =
    statSync(stem, { throwIfNoEntry: false })?.isDirectory() === true ? [stem, join(stem, 'index')] : [stem];
  return stems
    .flatMap((each) => ENDINGS.map((ending) => each + ending))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true);
}
