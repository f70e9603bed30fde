/*
 * Reads what a test file consists of: itself, and the modules below test/ that it imports. Matching text is enough
 * here, and takes a fraction of a second for all files.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';

const RELATIVE_IMPORT = /\b(?:from |import ?\(?)'(\.\.?\/[^']+\.\w+)'/g;

/** Defines the functions that start Python. Most of its importers only start celeriac workers. */
const PROCESSES = inRoot('test', 'support', 'processes.ts');
const PYTHON_IMPORT = /import \{[^}]*python[^}]*\} from '[^']*\/processes\.ts'/i;

/** @type {Map<string, { text: string, imports: string[] }>} */
const modules = new Map();

/** @param {string} file */
export function readModule(file) {
  let module = modules.get(file);
  if (module === undefined) {
    const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
    const imports = [...text.matchAll(RELATIVE_IMPORT)].map(([, path = '']) => join(dirname(file), path));
    modules.set(file, (module = { text, imports }));
  }
  return module;
}

/**
 * Returns a test file and the modules below test/ that it imports, directly or not.
 * @param {string} file
 */
export function modulesOf(file) {
  const found = new Set([file]);
  // The loop also visits the files that it adds.
  for (const each of found) {
    for (const imported of readModule(each).imports) if (imported.startsWith(inRoot('test'))) found.add(imported);
  }
  return [...found];
}

/**
 * Returns the versions of Celery that these test files start.
 * @param {readonly string[]} files
 */
export function celeriesOf(files) {
  const textsOf = (/** @type {string} */ file) =>
    modulesOf(file).flatMap((module) => (module === PROCESSES ? [] : readModule(module).text));
  const withPython = files.filter(
    (file) => file.startsWith(inRoot('test', 'interop')) || textsOf(file).some((text) => PYTHON_IMPORT.test(text)),
  );
  return {
    current: withPython.length > 0,
    older: withPython.some((file) => textsOf(file).some((text) => text.includes("'5.6'"))),
  };
}
