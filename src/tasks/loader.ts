/**
 * Finds and imports the module named by `-A`, and finds the app in it. All module interop is in this file: ESM,
 * CommonJS and transpiled CommonJS (`exports.default` under `module.exports`) all become one flat record of exports.
 * Counterpart: celery/app/utils.py, find_app (5.6.3).
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { extname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { rejectUtf16 } from '../util/system/file-errors.ts';
import { ConfigError } from '../errors.ts';
import { recordFile, recordFolder } from '../util/system/loaded-files.ts';
import { addAppModule, importTarget } from '../util/system/shared-packages.ts';
import { adviceOn, canImport, prepareImport } from '../util/system/typescript.ts';
import { propertyOf } from '../util/values/objects.ts';

/** Identifies app objects, including those created by another copy of celeriac. */
export const appMark: unique symbol = Symbol.for('celeriac.app');

export interface MarkedApp {
  /** The version of the app's copy, or null if that copy is bundled. The first major version has `true`. */
  readonly [appMark]: string | null | true;
}

export interface LoadedApp {
  readonly app: MarkedApp;
  /** The file that the app was loaded from. */
  readonly file: string;
}

/** Default paths of the app module, in search order. */
const DEFAULT_APP_PATHS = ['tasks', 'src/tasks'];

/**
 * Finds the app module when `-A` is not given. Uses `celeriac.app` in package.json (`"celeriac": { "app":
 * "./jobs/app.js" }`), or else the module `tasks` or `src/tasks`.
 *
 * @throws ConfigError if package.json is not valid JSON.
 */
export async function findApp(cwd: string): Promise<string | undefined> {
  const manifest = join(cwd, 'package.json');
  const text = await readFile(manifest, 'utf8').catch(() => '{}');
  let named: unknown;
  try {
    // Strip the byte order mark that some Windows editors add, as Node.js and npm do.
    named = propertyOf(propertyOf(JSON.parse(text.replace(/^\uFEFF/u, '')), 'celeriac'), 'app');
  } catch (cause) {
    rejectUtf16(manifest);
    throw new ConfigError(`${manifest} is not valid JSON: ${String(cause)}`, { cause });
  }
  if (typeof named === 'string') return named;
  // Take the first existing file that this process can import. `.ts` is listed first, so the source wins over its
  // compiled `.js` if TypeScript can be imported here.
  const names = DEFAULT_APP_PATHS.flatMap((path) => ['.ts', '.mts', '.mjs', '.js', '.cjs'].map((end) => path + end));
  const existing: string[] = [];
  for (const name of names) if (await isFile(join(cwd, name))) existing.push(name);
  const found = existing.find((name) => canImport(join(cwd, name))) ?? existing[0];
  return found === undefined ? undefined : `./${found}`;
}

function isApp(value: unknown): value is MarkedApp {
  return typeof value === 'object' && value !== null && appMark in value;
}

/**
 * Loads the app named by `-A`, which is a path or package such as `./tasks.mjs`, `tasks` or `my-package/sub`. If the
 * app is neither the `app` export nor the default export, its name follows a colon (`tasks:celery`) and may be a dotted
 * path.
 *
 * @param cwd - the directory from which relative paths and packages are resolved.
 * @throws ConfigError if the module is not found (listing the paths tried), fails to load, or has no app (listing its
 * exports).
 */
export async function loadApp(spec: string, cwd: string): Promise<LoadedApp> {
  const { module, attribute } = splitSpec(spec);
  const file = await locate(module, cwd);
  const exports = await importFile(file);
  if (attribute !== null) {
    const found = attribute.split('.').reduce<unknown>(propertyOf, exports);
    if (isApp(found)) return { app: found, file };
    throw new ConfigError(
      `-A ${spec}: the export "${attribute}" of ${file} is not a Celeriac app (${describeExports(exports)})`,
    );
  }
  const candidates = [exports['app'], exports['default'], exports['celery'], propertyOf(exports['default'], 'app')];
  const named = candidates.find(isApp);
  if (named !== undefined) return { app: named, file };
  // None of the usual export names is an app. As in Celery, accept one under any other name, but only if there is
  // exactly one; with several, the user must choose.
  const others = Object.entries(exports).filter(([, value]) => isApp(value));
  const [only] = others;
  if (only !== undefined && others.length === 1 && isApp(only[1])) return { app: only[1], file };
  if (others.length > 1) {
    const choices = others.map(([name]) => `${module}:${name}`).join(' or ');
    throw new ConfigError(`-A ${spec}: ${file} exports several apps; choose one with -A ${choices}`);
  }
  // The module exports no app, but it may export tasks, and each task has an `app` property. Use that app if they all
  // have the same one. Celery needs no such step, because in Python an app that a module imports is also an attribute
  // of that module.
  const owners = new Set(
    Object.values(exports)
      .map((value) => propertyOf(value, 'app'))
      .filter(isApp),
  );
  const [owner] = owners;
  if (owner !== undefined && owners.size === 1) return { app: owner, file };
  throw new ConfigError(
    `-A ${spec}: ${file} exports no Celeriac app named "app" or as default (${describeExports(exports)}). If it creates the app, export it: export const app = new Celeriac(...). Otherwise name the module that does, and let the worker load this one too, with -I ${module}`,
  );
}

/**
 * Imports a module for its side effects (registering tasks), for the `include` and `imports` settings.
 *
 * @param origin - the option or setting that names the module, used in error messages.
 * @returns the module's exports, with CommonJS exports flattened.
 * @throws ConfigError as {@link loadApp} does.
 */
export async function loadModule(module: string, cwd: string, origin = '-A'): Promise<Record<string, unknown>> {
  return importFile(await locate(module, cwd, origin));
}

/** Returns true if `module` is a Python-style name such as `shop.tasks` that matches no local file or package. */
export async function isAbsentDottedName(module: string, cwd: string): Promise<boolean> {
  if (!/^[\p{L}\p{N}_]+(?:\.[\p{L}\p{N}_]+)*$/u.test(module) || extensions.includes(extname(module))) return false;
  return (await search(module, cwd, [])) === undefined;
}

/**
 * Imports a module, or recursively all modules in a directory, for `autodiscoverTasks`. Skips tests, declaration files,
 * hidden files and names that start with `_`.
 *
 * @throws ConfigError as {@link loadApp} does, or if the directory contains no modules.
 */
export async function loadModules(path: string, cwd: string): Promise<void> {
  const folder = resolve(cwd, path.startsWith('file:') ? fileOf(path) : path);
  if (!(await isFolder(folder))) {
    await loadModule(path, cwd);
    return;
  }
  const files = (await modulesIn(folder)).sort();
  recordFolder(folder, files);
  if (files.length === 0) throw new ConfigError(`there are no modules in ${folder}, which is to be searched for tasks`);
  for (const file of files) await importFile(file);
}

/** Returns the modules that {@link loadModules} imports from a directory. */
export async function modulesIn(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  const found = entries.map(async (entry) => {
    const { name } = entry;
    if (/^[._]/u.test(name) || name === 'node_modules') return [];
    if (entry.isDirectory()) return modulesIn(join(folder, name));
    const isModule = extensions.includes(extname(name)) && !/\.(?:test|spec|d)\.[cm]?[jt]s$/u.test(name);
    return isModule ? [join(folder, name)] : [];
  });
  return (await Promise.all(found)).flat();
}

function describeExports(exports: Record<string, unknown>): string {
  const names = Object.keys(exports);
  return names.length === 0 ? 'it exports nothing' : `its exports: ${names.join(', ')}`;
}

/**
 * Splits `module:export` at the last colon. The colon of a drive letter (`C:\tasks.js`) or of `file://` is not a
 * separator.
 */
function splitSpec(spec: string): { module: string; attribute: string | null } {
  const [, module, attribute] = /^(.{2,}):([a-z$_\xaa-\uffff][\w$.\xaa-\uffff]*)$/is.exec(spec) ?? [];
  if (module !== undefined && attribute !== undefined) return { module, attribute };
  if (spec.trim() === '') throw new ConfigError('-A needs a path or a package name, such as -A ./tasks.mjs');
  return { module: spec, attribute: null };
}

const extensions = ['.mjs', '.js', '.cjs', '.ts', '.mts', '.cts'];

/**
 * Resolves a module name to a file. Tries the exact path, the path with an extension, a directory's index file, and a
 * package.
 */
async function locate(module: string, cwd: string, origin = '-A'): Promise<string> {
  const tried: string[] = [];
  const file = await search(module, cwd, tried);
  if (file === undefined)
    throw new ConfigError(`${origin} ${module}: there is no such module; tried ${tried.join(', ')}`);
  if (extname(file) !== '.py') return file;
  throw new ConfigError(
    `${origin} ${module}: this is Python, which celeriac does not run; name a module in JavaScript`,
  );
}

/** @param tried - receives the paths that were searched, for the error message. */
async function search(module: string, cwd: string, tried: string[]): Promise<string | undefined> {
  const path = module.startsWith('file:') ? fileOf(module) : resolve(cwd, module);
  const paths = [path, ...extensions.map((extension) => path + extension)];
  // Also accept a Python-style dotted path: `proj.tasks` means `proj/tasks`.
  if (/^\w+(?:\.\w+)+$/u.test(module) && !extensions.includes(extname(module))) {
    paths.push(...extensions.map((extension) => resolve(cwd, module.replaceAll('.', '/') + extension)));
  }
  for (const candidate of paths) {
    tried.push(candidate);
    if (await isFile(candidate)) return candidate;
  }
  // No single file matched, so try the name as a package or directory. `resolveWith` uses require.resolve, which finds
  // a package.json entry point or `index.js`, but no index file with another extension. Those are tried from `indexes`.
  const indexes = extensions.map((extension) => join(path, `index${extension}`));
  const isPath = isAbsolute(module) || /^(?:\.{0,2}[/\\]|\.{1,2}$|file:)/u.test(module);
  const asPackage = isPath ? path : module;
  const resolved = [await resolveWith(asPackage, cwd)];
  if (!isPath) resolved.push(await resolveWith(path, cwd));
  for (const candidate of [...resolved, ...indexes]) {
    if (candidate !== null && (await isFile(candidate))) return candidate;
  }
  tried.push(join(path, 'index.*'));
  if (!isPath) tried.push(`the package "${module}"`);
  return undefined;
}

function fileOf(url: string): string {
  try {
    return fileURLToPath(url);
  } catch (cause) {
    throw new ConfigError(`-A ${url}: not a valid file URL`, { cause });
  }
}

/**
 * Resolves a package as `require` in `cwd` would. That fails for a package with only `import` exports, so its `exports`
 * field is then read manually (without pattern support), because import.meta.resolve cannot resolve from another
 * directory.
 */
async function resolveWith(name: string, cwd: string): Promise<string | null> {
  const require = createRequire(join(cwd, 'celeriac-loads-from-here.js'));
  try {
    const found = require.resolve(name);
    return isAbsolute(found) ? found : null;
  } catch (error) {
    if (propertyOf(error, 'code') !== 'ERR_PACKAGE_PATH_NOT_EXPORTED') return null;
  }
  const [, packageName = name, subPath = ''] = /^((?:@[^/]+\/)?[^/]+)(\/.+)?$/su.exec(name) ?? [];
  for (const directory of require.resolve.paths(packageName) ?? []) {
    const packageDir = join(directory, packageName);
    const text = await readFile(join(packageDir, 'package.json'), 'utf8').catch(() => null);
    if (text === null) continue;
    const exports = propertyOf(JSON.parse(text), 'exports');
    const target = importTarget(
      subPath === '' ? (propertyOf(exports, '.') ?? exports) : propertyOf(exports, `.${subPath}`),
    );
    return target === null ? null : join(packageDir, target);
  }
  return null;
}

async function isFolder(path: string): Promise<boolean> {
  return (await stat(path).catch(() => null))?.isDirectory() ?? false;
}

async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => null))?.isFile() ?? false;
}

const thrownByModules = new WeakSet();

/** Searches the `cause` chain of `error` for the original error from loading a user's module. */
export function moduleLoadError(error: unknown): Error | undefined {
  for (let at = error; at instanceof Error; at = at.cause) if (thrownByModules.has(at)) return at;
  return undefined;
}

async function importFile(file: string): Promise<Record<string, unknown>> {
  let namespace: Record<string, unknown>;
  recordFile(file);
  try {
    addAppModule(file);
    await prepareImport(file);
    namespace = (await import(pathToFileURL(file).href)) as Record<string, unknown>;
  } catch (cause) {
    rejectUtf16(file);
    if (cause instanceof Error) thrownByModules.add(cause);
    throw new ConfigError(`cannot load ${file}: ${describeLoadError(file, cause)}`, { cause });
  }
  return flatten(namespace);
}

function describeLoadError(file: string, cause: unknown): string {
  if (!(cause instanceof Error)) return String(cause);
  return `${cause.name}: ${cause.message}${APP_NOT_READY.test(cause.message) ? `. ${CIRCLE_ADVICE}` : adviceOn(cause, file)}`;
}

/** The errors that an ES module and a CommonJS module throw if they use an app whose module is still loading. */
const APP_NOT_READY =
  /^Cannot access '.*' before initialization$|^Cannot read properties of undefined \(reading '(?:task|batch)'\)$|\.(?:task|batch) is not a function$/u;

export const CIRCLE_ADVICE =
  "If the app's module imports a task module that imports the app, remove that import and list the task module in the setting imports";

/**
 * Returns a module's exports as one flat record. CommonJS is imported as `{ default: module.exports }` plus the names
 * that Node.js detects statically. Transpiled CommonJS has a second `default` inside that.
 */
function flatten(namespace: Record<string, unknown>): Record<string, unknown> {
  const inner = namespace['default'];
  if (typeof inner !== 'object' || inner === null || isApp(inner)) return { ...namespace };
  const isTranspiled = propertyOf(inner, '__esModule') === true;
  const isCommonJs = 'module.exports' in namespace || isTranspiled;
  if (!isCommonJs && !looksLikeModule(inner)) return { ...namespace };
  const { __esModule: _flag, ...exports } = inner as Record<string, unknown>;
  return isTranspiled || 'default' in exports
    ? { ...namespace, ...exports }
    : { ...namespace, ...exports, default: inner };
}

/** A default export that contains an app is read like `module.exports`. */
function looksLikeModule(value: object): boolean {
  return Object.values(value).some(isApp);
}
