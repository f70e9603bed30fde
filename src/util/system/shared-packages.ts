/**
 * Finds the packages whose global state celeriac shares with the user's code, such as Sentry's client or prom-client's
 * default registry. A plain `import` would search from celeriac's own folder. If that is a link to a checkout, or lies
 * above the project as in the container image, it finds another copy than the app does, or none.
 *
 * Packages that only celeriac's internals use are imported as usual, in their pinned versions.
 */
import { realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { globalSingleton } from '../values/global-singleton.ts';

/** The folders of the user's modules in this process or thread, starting with that of the app. */
const appFolders = globalSingleton('appFolders', () => new Set<string>());

/** Adds the folder of a user's module to those from which packages such as Sentry are resolved. */
export function addAppModule(file: string): void {
  appFolders.add(dirname(realpathSync(file)));
}

/** Loads the first installed copy of a CommonJS package. Returns undefined if there is none. */
export function requireShared(name: string): unknown {
  for (const { require, path } of installedCopies(name)) return require(path);
  return undefined;
}

export interface SharedPackage<Exports> {
  readonly name: string;
  /** Returns true if the app uses this copy, such as the copy of Sentry's SDK on which it has called `init`. */
  readonly isInUse: (copy: Exports) => boolean;
  /** Imports the package by a literal name, so that a bundle which contains celeriac finds the copy inside it. */
  readonly bundled: () => Promise<Exports | undefined>;
}

/** Returns the first copy of a package that the app uses, or undefined if there is none. Never rejects. */
export async function importShared<Exports>(shared: SharedPackage<Exports>): Promise<Exports | undefined> {
  const installed = [...installedCopies(shared.name)].map((copy) => () => load(shared.name, copy) as Promise<Exports>);
  for (const loadCopy of [...installed, shared.bundled]) {
    try {
      const copy = await loadCopy();
      if (copy !== undefined && shared.isInUse(copy)) return copy;
    } catch {
      // Try the next copy. The app cannot be using one that fails to load.
    }
  }
  return undefined;
}

interface InstalledCopy {
  readonly require: NodeJS.Require;
  /** The file that `require` loads. */
  readonly path: string;
}

/** Yields each copy of a package once, in the order of preference. */
function* installedCopies(name: string): Generator<InstalledCopy> {
  // Get `createRequire` at runtime instead of importing it. If the app is bundled with webpack, calls to an imported
  // `createRequire` are rewritten, and would no longer resolve packages on disk.
  const { createRequire } = process.getBuiltinModule('module');
  // The files to resolve the package from, in order of preference. Each is a function, so that the loop below can catch
  // its failure and go on: a CommonJS bundle has no `import.meta`, and a REPL has no main script.
  const origins = [
    ...[...appFolders].map((folder) => () => join(folder, 'package.json')),
    // The main script. `appFolders` lists only modules that celeriac has loaded, so it may be empty in a program that
    // imports celeriac as a library.
    () => realpathSync(process.argv[1] as string),
    () => import.meta.url,
    () => join(process.cwd(), 'package.json'),
  ];
  const seen = new Set<string>();
  for (const origin of origins) {
    let copy: InstalledCopy;
    try {
      const require = createRequire(origin());
      copy = { require, path: require.resolve(name) };
    } catch {
      continue;
    }
    if (!seen.has(copy.path)) yield copy;
    seen.add(copy.path);
  }
}

/**
 * Loads a package with `require` if the app has already required it, and otherwise with `import`. A package such as
 * Sentry has a separate build for each, and loading the other build would double its start time and memory.
 */
async function load(name: string, { require, path }: InstalledCopy): Promise<unknown> {
  const file = path in require.cache ? path : (importEntry(name, require) ?? path);
  return file === path ? require(path) : import(pathToFileURL(file).href);
}

/**
 * Returns the file that `import` would load for a package, by reading its `exports`. `import.meta.resolve` is no help,
 * because it cannot resolve from another folder.
 */
function importEntry(name: string, require: NodeJS.Require): string | undefined {
  try {
    const manifest = require.resolve(`${name}/package.json`);
    const { exports } = require(manifest) as { readonly exports?: Readonly<Record<string, unknown>> };
    const target = importTarget(exports?.['.'] ?? exports);
    return target === null ? undefined : join(dirname(manifest), target);
  } catch {
    // The package's `exports` do not expose its package.json, so we cannot find its ESM file. The caller then uses
    // `require`.
    return undefined;
  }
}

/** Returns the file that a conditional export selects for `import` in Node.js. */
export function importTarget(target: unknown): string | null {
  if (typeof target === 'string') return target;
  if (typeof target !== 'object' || target === null) return null;
  for (const [condition, value] of Object.entries(target)) {
    if (['import', 'node', 'module-sync', 'default'].includes(condition)) {
      const found = importTarget(value);
      if (found !== null) return found;
    }
  }
  return null;
}
