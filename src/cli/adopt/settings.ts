/**
 * Converts the settings and task decorator options of a Python app to settings.json. Settings that cannot be converted
 * are collected in `findings`, for the report to the user.
 */
import { isDeepStrictEqual } from 'node:util';
import { Routes } from '../../client/routes.ts';
import { checkSetting, isDefault } from '../../config/check.ts';
import { concurrency, readLenient, type Options } from '../../config/kinds.ts';
import type { Row } from '../../config/row.ts';
import { camelCase, environmentVariable, SETTINGS, type SettingName } from '../../config/table.ts';
import { ConfigError } from '../../errors.ts';
import { resolveTaskOptions } from '../../tasks/options/table.ts';
import { inCamelCase, isSharedOption } from '../../tasks/python-tasks.ts';
import { maskSecrets } from '../../util/values/masked-url.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { pythonObjectsIn, type Finding, type PythonApp, type PythonTask } from './python-app.ts';
import { examineServers } from './servers.ts';
import { effectiveSettings, uncallableTasks } from './versions.ts';
import { TASK_OPTIONS } from '../../app/app.ts';

export interface Adoption {
  readonly name: string;
  readonly celery: string;
  /** The content of settings.json. */
  readonly settings: Options;
  /** The settings that contain a password, keyed by environment variable name. The values are masked. */
  readonly variables: Options;
  /** How many tasks a Python worker runs at once, unless its command line says otherwise. */
  readonly concurrency: number | 'cores';
  /** The package to install for the result database. */
  readonly driver: string | undefined;
  /** True if the worker has a result backend, which `task.checkpoint` needs. */
  readonly hasBackend: boolean;
  /** The app's tasks, with only the options that celeriac accepts. */
  readonly tasks: readonly PythonTask[];
  readonly needs: PythonApp['needs'];
  readonly findings: readonly Finding[];
}

/**
 * The `worker_` settings that also apply to celeriac workers. The other `worker_` settings configure the size and
 * layout of Python's process pool, and their values would be wrong for celeriac's pools.
 */
const PORTABLE_WORKER_SETTINGS =
  /^worker_(?:send_task_events|enable_remote_control|direct|disable_rate_limits|deduplicate_successful_tasks|(?:task_)?log_(?:format|datefmt))$/u;

/**
 * Settings that are not reported here: Python's module lists, the concurrency (concurrency.ts), and options that Python
 * has put into a backend's URL.
 */
const IGNORED_SETTINGS =
  /^(?:imports|include|worker_concurrency|cache_backend.*|database_(?:engine_.*|short_lived_sessions))$/u;

/**
 * Settings that are never treated as secrets. Their keys are task and queue names, which can look like secrets
 * (`users.reset_password`), `security_key` is only a file path, and `redbeat_lock_key` a name.
 */
const NON_SECRET_SETTINGS = /^(?:task_.*|celeriac_(?:queue_limits|python_.*)|security_key|redbeat_lock_key)$/u;

const SECRET = { __python__: 'its default looks like a secret, and is left out' };

/** The settings without which the two sides would not find each other's messages or results. */
const ESSENTIAL_SETTINGS =
  /^(?:broker_(?:\w*url|use_ssl|transport_options)|result_backend(?:_transport_options)?|redis_backend_use_ssl|(?:result_)?accept_content|(?:task|result)_(?:serializer|compression)|task_queues|celeriac_django_\w+_url)$/u;

/** The fields of a route without which a task would go to another queue. */
const DESTINATION_FIELDS = /^(?:queue|exchange|routing_key)$/u;

export function adopt(app: PythonApp): Adoption {
  const findings = app.findings.map((finding) => (isSerializerInUse(finding, app) ? asBlocker(finding) : finding));
  const converted = convertSettings(effectiveSettings(app, findings), findings);
  const settings: Record<string, unknown> = {};
  const variables: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(converted)) {
    if (NON_SECRET_SETTINGS.test(name) || !hasSecret(value, name)) settings[name] = value;
    else variables[environmentVariable(name as SettingName)] = maskSecrets(value, name);
  }
  if (Object.keys(variables).length > 0) settings['celeriac_required_variables'] = Object.keys(variables);
  const { driver, hasBackend, findings: serverFindings } = examineServers(converted);
  // If Python has already said why celeriac cannot use the backend, the error of its settings adds nothing.
  const isExplained = findings.some(({ kind }) => kind === 'table' || kind === 'tenant' || kind === 'store');
  findings.push(...serverFindings.filter(({ kind }) => kind !== 'results' || !isExplained));

  const tasks = app.tasks.map((task) => ({
    ...task,
    // Replace parameter defaults that look like secrets with a placeholder. Python reports evaluated values, so for
    // `def task(api_key=settings.API_KEY)` the actual key would end up in the generated TypeScript files.
    parameters: task.parameters.map((each) =>
      hasSecret(each.default, each.name) ? { ...each, default: SECRET } : each,
    ),
    options: validOptions(task.name, task.options, findings),
  }));
  findings.push(...callFindings(converted, tasks), ...uncallableTasks(app));
  const shared = tasks.flatMap(({ name, options }): [string, Options][] => {
    const entries = Object.entries(options).filter(([option]) => isSharedOption(camelCase(option), TASK_OPTIONS));
    return entries.length === 0 ? [] : [[name, Object.fromEntries(entries)]];
  });
  if (shared.length > 0) settings['celeriac_python_tasks'] = Object.fromEntries(shared);
  return {
    name: app.name,
    celery: app.celery,
    settings,
    variables,
    concurrency: pythonConcurrency(app.settings),
    driver,
    hasBackend,
    tasks,
    needs: app.needs,
    findings,
  };
}

/** Returns the settings that celeriac can use, sorted by name and with their passwords. Adds the others to `findings`. */
export function convertSettings(settings: Options, findings: Finding[]): Options {
  const sorted = Object.entries(settings).toSorted(([a], [b]) => (a < b ? -1 : 1));
  const converted = sorted.map(([name, given]) => [name, convertSetting(name, given, findings)] as const);
  return Object.fromEntries(converted.filter(([, value]) => value !== undefined));
}

/** Returns true if Python's callers send the task's arguments as a pickle. */
export function isPickled({ options }: PythonTask, settings: Options): boolean {
  return (options['serializer'] ?? settings['task_serializer']) === 'pickle';
}

/** Returns the notes on settings that are carried over, but that limit which calls work or what they return. */
function callFindings(settings: Options, tasks: readonly PythonTask[]): Finding[] {
  const findings: Finding[] = [];
  const pickled = tasks.filter((task) => isPickled(task, settings)).map(({ name }) => name);
  if (settings['task_serializer'] === 'pickle')
    findings.push({ kind: 'pickle', subject: 'task_serializer', details: [] });
  else if (pickled.length > 0) findings.push({ kind: 'pickle', subject: "serializer='pickle'", details: pickled });
  if (Boolean(settings['task_ignore_result']) && settings['result_backend'] !== undefined)
    findings.push({ kind: 'ignored', subject: 'task_ignore_result', details: [] });
  return findings;
}

function isSerializerInUse({ kind, subject, details }: Finding, { settings }: PythonApp): boolean {
  const used = ['task_serializer', 'result_serializer', 'accept_content', 'result_accept_content'].flatMap(
    (name) => settings[name],
  );
  // The JSON of an app that has replaced that serializer is most likely still JSON.
  return (
    kind === 'serializer' &&
    subject !== 'json' &&
    [subject, ...details].some((name) => name !== 'application/json' && used.includes(name))
  );
}

const asBlocker = (finding: Finding): Finding => ({ ...finding, isBlocker: true });

/** Returns true if the value contains a secret. An empty password, as in `redis://:@localhost`, does not count. */
function hasSecret(given: unknown, name: string): boolean {
  const value = typeof given === 'string' ? given.replace(/(\/\/[^:@/]*):@/u, '$1@') : given;
  return value !== '' && !isDeepStrictEqual(maskSecrets(value, name), value);
}

/** Returns the value to write to settings.json, or undefined if the setting is omitted. */
function convertSetting(name: string, given: unknown, findings: Finding[]): unknown {
  const omit = (kind: Finding['kind'], ...details: string[]): void => {
    const finding = { kind, subject: name, details };
    findings.push(ESSENTIAL_SETTINGS.test(name) ? asBlocker(finding) : finding);
  };
  const row = (SETTINGS as Readonly<Record<string, Row<unknown> | undefined>>)[name];
  if (IGNORED_SETTINGS.test(name) || row?.isInert === true) return undefined;
  if (row === undefined) omit('setting', 'celeriac has no such setting');
  else if (name.startsWith('beat_')) omit('beat');
  else if (name.startsWith('worker_') && !PORTABLE_WORKER_SETTINGS.test(name)) omit('workers');
  else if (name === 'task_always_eager') omit('eager');
  else if (name === 'task_routes') return staticRoutes(given, findings);
  else if (name === 'task_annotations') return staticAnnotations(given, findings);
  else if (!isDefault(name as SettingName, given)) {
    const value = withoutObjects(given, (object, key) => omit('setting', `${key}${object} is a Python object`));
    const problem =
      value === undefined ? undefined : validationError(() => checkSetting(name as SettingName, value, 'it', []));
    if (problem === undefined) return value;
    omit('setting', problem);
  }
  return undefined;
}

/**
 * Removes the entries of a dict that contain Python objects. Returns undefined for any other value that contains one.
 */
function withoutObjects(value: unknown, onObject: (object: string, key: string) => void): unknown {
  const isPlain = (item: unknown, key: string): boolean => {
    const objects = pythonObjectsIn(item);
    for (const object of objects) onObject(object, key);
    return objects.length === 0;
  };
  if (!isObjectNotArray(value) || '__python__' in value) return isPlain(value, '') ? value : undefined;
  return Object.fromEntries(Object.entries(value).filter(([key, item]) => isPlain(item, `${key}: `)));
}

/**
 * Returns the routing tables of `task_routes` in their original order, without router functions and regular
 * expressions.
 */
function staticRoutes(setting: unknown, findings: Finding[]): unknown {
  const isPair = (value: unknown): boolean => Array.isArray(value) && value.length === 2 && !Array.isArray(value[0]);
  const routers = Array.isArray(setting) && !isPair(setting[0]) ? (setting as unknown[]) : [setting];
  const tables = routers.flatMap((router) => {
    const isTable = Array.isArray(router) || (isObjectNotArray(router) && !('__python__' in router));
    if (!isTable) {
      findings.push({ kind: 'router', subject: pythonObjectsIn(router)[0] ?? String(router), details: [] });
      return [];
    }
    const pairs = (Array.isArray(router) ? router : Object.entries(router)) as [unknown, unknown][];
    const routes = pairs.flatMap(([pattern, given]): [string, unknown][] => {
      const route =
        typeof pattern === 'string' && isObjectNotArray(given) ? knownFields(pattern, given, findings) : given;
      const problem = typeof pattern === 'string' ? validationError(() => new Routes({ [pattern]: route })) : '';
      if (problem === undefined) return [[pattern as string, route]];
      findings.push({
        kind: 'router',
        subject: pythonObjectsIn(pattern)[0] ?? String(pattern),
        details: problem ? [problem] : [],
      });
      return [];
    });
    return routes.length === 0 ? [] : [Object.fromEntries(routes)];
  });
  return tables.length > 1 ? tables : tables[0];
}

/** Removes the fields of a route that celeriac does not accept. Celery accepts any option of `apply_async` there. */
function knownFields(pattern: string, given: Options, findings: Finding[]): Options {
  // Not a dict but a Python object, which the caller reports.
  if ('__python__' in given) return given;
  // If the destination is a kombu Queue object, use the queue's name.
  const { queue } = given;
  const route = isObjectNotArray(queue) && 'name' in queue ? { ...given, queue: queue['name'] } : given;
  const known = Object.entries(route).filter(([field, value]) => {
    if (validationError(() => new Routes({ [pattern]: { [field]: value } })) === undefined) return true;
    const finding: Finding = { kind: 'route', subject: pattern, details: [field] };
    findings.push(DESTINATION_FIELDS.test(field) ? asBlocker(finding) : finding);
    return false;
  });
  return Object.fromEntries(known);
}

function staticAnnotations(setting: unknown, findings: Finding[]): unknown {
  const tables = [setting].flat().flatMap((table) => {
    if (!isObjectNotArray(table) || '__python__' in table) {
      const object = pythonObjectsIn(table)[0] ?? String(table);
      findings.push({ kind: 'setting', subject: 'task_annotations', details: [`${object} is a Python object`] });
      return [];
    }
    const entries = Object.entries(table).map(([name, options]) => [
      name,
      validOptions(name, options as Options, findings),
    ]);
    return [Object.fromEntries(entries) as Options];
  });
  return tables.length > 1 ? tables : tables[0];
}

function validOptions(task: string, options: Options, findings: Finding[]): Options {
  const valid = Object.entries(options).filter(([option, value]) => {
    const isValid =
      validationError(() => resolveTaskOptions(task, inCamelCase({ [option]: value }), TASK_OPTIONS)) === undefined;
    if (!isValid) findings.push({ kind: 'option', subject: option, details: [task] });
    return isValid;
  });
  return Object.fromEntries(valid);
}

function validationError(check: () => unknown): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    if (error instanceof ConfigError) return error.message;
    throw error;
  }
}

/** Returns how many tasks a Python worker with these settings runs at once. */
function pythonConcurrency(settings: Adoption['settings']): number | 'cores' {
  if (/\bsolo\b/u.test(JSON.stringify(settings['worker_pool'] ?? ''))) return 1;
  return readLenient(concurrency, settings['worker_concurrency'] ?? null) ?? 'cores';
}
