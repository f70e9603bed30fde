/**
 * Loads settings for `app.configFromObject` from an object, a JSON or YAML file, or a JavaScript or TypeScript module.
 * Counterpart: config_from_object of celery/app/base.py and detect_settings of celery/app/utils.py, 5.6.3. As in
 * Celery, loading is synchronous, so modules with top-level await are not supported.
 */
import { existsSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, extname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';
import { duplicateKey, parseLenientJson } from '../config/lenient-json.ts';
import { readText } from '../config/read-text.ts';
import { recordSource } from '../config/sources.ts';
import { camelCase, SETTING_NAMES } from '../config/table.ts';
import { ConfigError } from '../errors.ts';
import { loadYaml } from '../protocol/serializers/yaml.ts';
import { resolvePlain } from '../protocol/serializers/yaml-scalar.ts';
import { yaml } from '../util/packages.cjs';
import { rejectUtf16 } from '../util/system/file-errors.ts';
import { recordFile } from '../util/system/loaded-files.ts';
import { adviceOn, prepareRequire, TYPESCRIPT_ADVICE } from '../util/system/typescript.ts';
import { isObjectNotArray, propertyOf } from '../util/values/objects.ts';
import { tryOr } from '../util/values/try-or.ts';

/** Options of `app.configFromObject()`. */
export interface LoadOptions {
  /**
   * Reads only the names with this prefix, and strips the prefix. With `CELERY`, `CELERY_TASK_ACKS_LATE` sets
   * task_acks_late, and names without the prefix are ignored, except for Django's `TIME_ZONE`. An uppercase namespace
   * requires uppercase names.
   *
   * @defaultValue none, so all names are read as settings
   */
  readonly namespace?: string;
  /**
   * The directory from which relative paths and packages are resolved. A file that is not in the given directory is
   * looked for beside the nearest package.json above it, so that `import.meta.dirname` also works in a build's folder.
   *
   * @defaultValue the working directory
   */
  readonly cwd?: string;
}

const EXTENSIONS = ['.mjs', '.js', '.cjs', '.ts', '.mts', '.cts', '.json', '.yaml', '.yml'];
const KNOWN: ReadonlySet<string> = new Set(SETTING_NAMES.flatMap((name) => [name, camelCase(name)]));

/**
 * Loads settings without validating them.
 *
 * @param source - an object, a `file:` URL, or a path or package name with an optional `:exportName` suffix.
 * @throws ConfigError if the source does not exist or cannot be read.
 */
export function loadSettings(source: unknown, options: LoadOptions = {}): Readonly<Record<string, unknown>> {
  const { namespace = '', cwd } = options;
  const isPath = typeof source === 'string' || source instanceof URL;
  const warnings: string[] = [];
  const found = isPath ? load(String(source), folderOf(String(source), cwd), warnings) : source;
  if (!isObjectNotArray(found)) {
    const what = isPath ? `the settings in ${String(source)}` : 'configFromObject: settings';
    const given = Array.isArray(found) ? 'a list' : typeof found === 'string' ? 'a text' : String(found);
    const advice = /^\w+ *=/u.test(String(found)) ? '; write "name: value", with a colon' : '';
    throw new ConfigError(`${what} must be an object, not ${given}${advice}`);
  }
  const settings = Object.entries(found);
  const read = Object.fromEntries(namespace === '' ? settings.filter(isSetting) : inNamespace(settings, namespace));
  if (Object.keys(read).length === 0 && [found, propertyOf(found, 'default')].some(hidesSettings))
    throw new ConfigError(
      `the settings${isPath ? ` in ${String(source)}` : ''} must be a plain object, not a function, promise, Map or list`,
    );
  recordSource(read, { name: isPath ? String(source) : undefined, warnings, hasNamespace: namespace !== '' });
  return read;
}

/** Returns true for a value whose content is not in its properties, so that it would look like empty settings. */
function hidesSettings(value: unknown): boolean {
  return typeof value === 'function' || Array.isArray(value) || types.isPromise(value) || types.isMap(value);
}

/**
 * Filters out module exports that are not settings: the default export, functions, classes, and names that start with
 * an underscore.
 */
function isSetting([name, value]: readonly [string, unknown]): boolean {
  if (KNOWN.has(name)) return true;
  return name !== 'default' && !name.startsWith('_') && typeof value !== 'function';
}

/**
 * Names that Celery also reads outside its `CELERY` namespace: the old CELERYD_ and CELERYBEAT_ names, and Django's
 * time zone.
 */
const OUTSIDE_NAMESPACE = /^(?:CELERYD_|CELERYBEAT_|TIME_ZONE$)/u;

/**
 * Selects the names in the namespace and strips its prefix. An uppercase name keeps the prefix if the rest is not a
 * known setting, because it may be an old name such as CELERY_DEFAULT_QUEUE or belong to another package.
 */
function inNamespace(settings: readonly (readonly [string, unknown])[], namespace: string): [string, unknown][] {
  const prefix = `${namespace}_`;
  const isUpper = namespace === namespace.toUpperCase();
  return settings.flatMap(([name, value]): [string, unknown][] => {
    if (!name.startsWith(prefix)) return namespace === 'CELERY' && OUTSIDE_NAMESPACE.test(name) ? [[name, value]] : [];
    const rest = name.slice(prefix.length);
    const bare = isUpper ? rest.toLowerCase() : rest;
    return [[isUpper && !KNOWN.has(bare) ? name : bare, value]];
  });
}

/** Returns the directory from which a source is resolved. See {@link LoadOptions.cwd}. */
function folderOf(spec: string, cwd: string | undefined): string {
  if (cwd === undefined) return process.cwd();
  if (locate(spec, cwd) !== null) return cwd;
  // Next.js replaces `__dirname` with a made-up folder or with one of its build, and runs in the project's folder.
  if (process.env.NEXT_RUNTIME !== undefined && locate(spec, process.cwd()) !== null) return process.cwd();
  for (let folder = resolve(cwd); folder !== dirname(folder); folder = dirname(folder))
    if (existsSync(join(folder, 'package.json'))) return locate(spec, folder) === null ? cwd : folder;
  return cwd;
}

function load(spec: string, cwd: string, warnings: string[]): unknown {
  const whole = locate(spec, cwd);
  if (whole !== null) return read(whole, warnings);
  const [, module = spec, attribute = ''] = /^(.{2,}):([\w$.]+)$/su.exec(spec) ?? [];
  const file = attribute === '' ? null : locate(module, cwd);
  if (file === null) {
    const advice = /\.(?:ya?ml|json)$/u.test(spec)
      ? '. If this program is a bundle, the file is not in it: copy it beside the bundle, or list it in outputFileTracingIncludes of Next.js (docs/write/web-apps.md)'
      : '';
    throw new ConfigError(
      `there is no settings module "${spec}" in ${cwd} (a path, also without its extension, or a package)${advice}`,
    );
  }
  const found = attribute.split('.').reduce<unknown>(propertyOf, read(file, warnings));
  if (found === undefined) throw new ConfigError(`the settings module ${file} has no export "${attribute}"`);
  return found;
}

function locate(spec: string, cwd: string): string | null {
  let path: string;
  try {
    path = spec.startsWith('file:') ? fileURLToPath(spec) : resolve(cwd, spec);
  } catch (cause) {
    throw new ConfigError(`${spec} is not the address of a file`, { cause });
  }
  const paths = [path, ...EXTENSIONS.map((extension) => path + extension)];
  // Celery users write module names with dots, so for `proj.celeryconfig` also try `proj/celeryconfig` with each
  // supported extension.
  if (/^\w+(?:\.\w+)+$/u.test(spec)) {
    paths.push(...EXTENSIONS.map((extension) => resolve(cwd, spec.replaceAll('.', '/') + extension)));
  }
  const found = paths.find((candidate) => statSync(candidate, { throwIfNoEntry: false })?.isFile());
  if (found !== undefined) return found;
  if (isAbsolute(spec) || /^(?:\.{1,2}(?:[/\\]|$)|file:)/u.test(spec)) return null;
  const resolved = tryOr(() => requireFrom(cwd).resolve(spec), '');
  return isAbsolute(resolved) ? resolved : null;
}

function requireFrom(directory: string): NodeJS.Require {
  return createRequire(join(directory, 'celeriac-loads-from-here.js'));
}

/** Error messages for common settings file types that this loader does not support, by extension. */
const UNSUPPORTED_FILES: Readonly<Record<string, string>> = {
  '.py': 'is Python, which celeriac does not run; write the settings as JSON, YAML or a module',
  '.toml': 'is TOML, which celeriac does not read; write the settings as JSON, YAML or a module',
  '.ini': 'is not a settings file for celeriac; write the settings as JSON, YAML or a module',
  '.env': 'has environment variables: give it to celeriac --env-file, or let your shell or container read it',
};

function read(file: string, warnings: string[]): unknown {
  recordFile(file);
  // `extname` returns an empty string for a file named just `.env`. Use the name as its extension, so that it gets the
  // `.env` error message from UNSUPPORTED_FILES.
  const extension = (extname(file) || /\.env$/iu.exec(file)?.[0] || '').toLowerCase();
  if (Object.hasOwn(UNSUPPORTED_FILES, extension)) throw new ConfigError(`${file} ${UNSUPPORTED_FILES[extension]}`);
  try {
    if (['.json', '.yaml', '.yml'].includes(extension)) {
      const text = readText(file);
      if (text.trim() === '') throw new ConfigError(`the settings file ${file} is empty`);
      return extension === '.json'
        ? parseLenientJson(text, (warning) => warnings.push(warning))
        : parseYaml(text, warnings);
    }
    if (!/^(?:\.[cm]?[jt]sx?)?$/u.test(extension)) {
      throw new ConfigError(`${file} is not a settings file: celeriac reads JSON, YAML, JavaScript and TypeScript`);
    }
    return flatten(requireModule(file));
  } catch (cause) {
    if (cause instanceof ConfigError) throw cause;
    throw new ConfigError(`cannot read the settings in ${file}: ${describeLoadError(file, cause)}`, { cause });
  }
}

function parseYaml(text: string, warnings: string[]): unknown {
  // Text from web pages has non-breaking spaces. YAML reads them as letters, so an indented key would move to the top.
  const line = text.split('\n').findIndex((each) => /^[ -]*\u00A0|^[^"'#]*:\u00A0/u.test(each));
  if (line !== -1) throw new SyntaxError(`line ${line + 1} has a non-breaking space; replace it with a plain space`);
  // The value is null if the whole file is commented out.
  const settings = loadYaml(text, (key, at) => warnings.push(duplicateKey(key, at))) ?? {};
  refuseTimesOfDay(text);
  return settings;
}

/** PyYAML reads `10:30` in base 60, so `schedule: 10:30` would send its task every 630 seconds. */
function refuseTimesOfDay(text: string): void {
  yaml().visit(yaml().parseDocument(text, { schema: 'failsafe' }), {
    Scalar(_key, { type, tag, source = '', range }) {
      if (type !== 'PLAIN' || tag !== undefined || !source.includes(':')) return;
      if (!['int', 'float'].includes(resolvePlain(source))) return;
      const line = text.slice(0, range?.[0]).split('\n').length;
      throw new SyntaxError(
        `line ${line} has digits with a colon, which YAML reads as a number in base 60; add quotes`,
      );
    },
  });
}

function requireModule(file: string): unknown {
  if (!prepareRequire(file)) throw new ConfigError(`cannot read the settings in ${file}: ${TYPESCRIPT_ADVICE}`);
  rejectUtf16(file);
  return requireFrom(process.cwd())(file) as unknown;
}

function describeLoadError(file: string, cause: unknown): string {
  if (propertyOf(cause, 'code') === 'ERR_REQUIRE_ASYNC_MODULE') {
    return 'it (or what it imports) has a top-level await, but settings are loaded synchronously';
  }
  return cause instanceof Error ? `${cause.name}: ${cause.message}${adviceOn(cause, file)}` : String(cause);
}

/** Merges a module's named exports with the properties of its default export. */
function flatten(module: unknown): unknown {
  const inner = propertyOf(module, 'default');
  if (!isObjectNotArray(inner)) return module;
  return { ...inner, ...(module as object) };
}
