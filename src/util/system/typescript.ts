/**
 * Loads user modules that are written in TypeScript. Node.js strips their types, unless a package.json in or above the
 * module's folder names tsx. A copy of tsx that is merely installed is not used, because tsx renames parameters and can
 * compile fields differently, so a task would depend on the machine that runs it.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { tryOr } from '../values/try-or.ts';

const isTypeScript = (file: string): boolean => /\.[mc]?ts$/u.test(file);

/** True if this Node.js process runs TypeScript without a loader. `--no-strip-types` turns that off. */
const isNative = Boolean(process.features.typescript);

/**
 * Returns true if `import` can load the file. JavaScript always works, and TypeScript needs native support or tsx in
 * the project.
 */
export const canImport = (file: string): boolean => isNative || !isTypeScript(file) || find('tsx', file) !== null;

/** Prepares a file for `import` by loading tsx if needed. Loading tsx twice, or after `--import tsx`, has no effect. */
export async function prepareImport(file: string): Promise<void> {
  const loader = isTypeScript(file) ? find('tsx', file) : null;
  if (loader !== null) await import(pathToFileURL(loader).href);
}

/**
 * Prepares a file for `require` by loading tsx if needed. Without a loader, `require` would parse TypeScript as
 * JavaScript. Returns true if the file can be loaded.
 */
export function prepareRequire(file: string): boolean {
  const require = createRequire(file);
  // oxlint-disable-next-line typescript/no-deprecated -- loaders of TypeScript still tell that way that they are there
  if (!isTypeScript(file) || (!isNative && '.ts' in require.extensions)) return true;
  const loader = find('tsx/cjs', file);
  if (loader === null) return isNative;
  require(loader);
  return true;
}

const INSTALL =
  'install tsx in the project, so that its package.json names it (see "TypeScript" in docs/run/deploying.md)';

/** Advice for the user when Node.js cannot load any TypeScript file. */
export const TYPESCRIPT_ADVICE = `this Node.js does not run TypeScript by itself; ${INSTALL}, or compile the module first`;

/** The errors of Node.js for TypeScript that tsx runs, each with the way to do without tsx. */
const LIMITS: readonly (readonly [error: RegExp, remedy: string])[] = [
  [
    /^ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX|^SyntaxError: Invalid or unexpected token$/u,
    'Node.js only strips types. Use no enums, namespaces, parameter properties or decorators',
  ],
  [
    /Cannot use import statement outside|Unexpected token 'export'$|is not defined in ES module scope/u,
    'Node.js does not compile import and export to CommonJS. Write ES modules, with "type": "module" in package.json',
  ],
  [/does not provide an export named|Named export '.*' not found/u, 'If that is a type, import it with "import type"'],
  [
    /^ERR_UNSUPPORTED_DIR_IMPORT|Cannot find module '(?:[./]|\w:)[^']*(?<!\.[mc]?ts)'/u,
    'Node.js imports a file only by its own name. Write that, as in "./tasks.ts"',
  ],
];

/** Returns a line of advice if `file` has failed to load with an error that tsx can prevent, and otherwise ''. */
export function adviceOn(error: Error, file: string): string {
  if (!isTypeScript(file) || find('tsx', file) !== null) return '';
  const text = `${(error as NodeJS.ErrnoException).code ?? error.name}: ${error.message}`;
  if (!isNative) return text.startsWith('ERR_UNKNOWN_FILE_EXTENSION') ? `\n${TYPESCRIPT_ADVICE}` : '';
  const remedy = LIMITS.find(([pattern]) => pattern.test(text))?.[1];
  if (remedy !== undefined) return `\n${remedy}, or ${INSTALL}.`;
  // An alias fails like a package that is not installed.
  const mayBeAlias =
    /^(?:ERR_)?(?:MODULE_NOT_FOUND|INVALID_MODULE_SPECIFIER|PACKAGE_IMPORT_NOT_DEFINED): [^'"]*['"](?![./]|\w:)/u.test(
      text,
    ) && readAbove(dirname(file), 'tsconfig.json').some((config) => /"(?:paths|baseUrl|extends)"/u.test(config));
  return mayBeAlias ? `\nIf that is an alias from tsconfig.json, import the file by its path, or ${INSTALL}.` : '';
}

/** Returns true if a package.json in or above the folder has tsx among its dependencies of any kind. */
export const namesTsx = (folder: string): boolean =>
  readAbove(folder, 'package.json').some((text) =>
    /"(?:d|devD|optionalD|peerD)ependencies"\s*:\s*\{[^}]*"tsx"\s*:/u.test(text),
  );

/** Returns the texts of the files with this name in and above a folder. */
function readAbove(folder: string, name: string): string[] {
  const above = folder === dirname(folder) ? [] : readAbove(dirname(folder), name);
  return tryOr(() => [readFileSync(join(folder, name), 'utf8'), ...above], above);
}

/** Resolves tsx from the module, so that the project's own version applies. */
function find(loader: string, file: string): string | null {
  return tryOr(() => (namesTsx(dirname(file)) ? createRequire(file).resolve(loader) : null), null);
}
