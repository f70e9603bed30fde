/**
 * Reads settings from environment variables such as CELERY_TASK_ACKS_LATE=true. An unknown variable produces a warning
 * that suggests the closest valid name.
 */

import { isSecretName } from '../util/values/secret-names.ts';
import { checkSetting, isDefault, type Values } from './check.ts';
import { BY_OLD_NAME } from './old-names.ts';
import { isServiceLink } from './service-links.ts';
import { environmentVariable, SETTING_NAMES, SETTINGS, type Row, type SettingName } from './table.ts';
import { cleanEnvValue } from './env-values.ts';
import { UNSUPPORTED_SETTING, nearestSetting } from './unknown-names.ts';

/** CELERY_* variables that are not settings and need no warning. Celery's own commands and init scripts use them. */
const OTHER_VARIABLES = new Set(
  [
    ...[
      'APP',
      'BROKER',
      'LOADER',
      'CONFIG',
      'VERSION',
      'CONFIG_MODULE',
      'WORKDIR',
      'NO_COLOR',
      'QUIET',
      'SKIP_CHECKS',
      'BIN',
      'NODES',
      'RDBSIG',
    ],
    ...['LOG_LEVEL', 'LOG_FILE', 'LOG_REDIRECT', 'LOG_REDIRECT_LEVEL', 'CREATE_DIRS', 'CACHE_BACKEND', 'TRACE_APP'],
  ].map((name) => `CELERY_${name}`),
);
/**
 * Matches variables that set command-line options, such as CELERY_WORKER_LOGLEVEL for `worker --loglevel`. They are not
 * settings and need no warning. Prefixes such as CELERY_WORKER_ are also used by settings, so those options are listed
 * one by one: a wildcard would hide the warning about a mistyped setting.
 */
const OPTION_VARIABLES = new RegExp(
  `^CELERY_(?:${[
    'WORKER_(?:HOSTNAME|DETACH|STATEDB|LOGLEVEL|OPTIMIZATION|RELOAD|TASK_EVENTS|EVENTS|TIME_LIMIT|SOFT_TIME_LIMIT)',
    'WORKER_(?:(?:CHILD|QUEUE)_CONCURRENCY|PURGE|DISCARD|QUEUES|EXCLUDE_QUEUES|INCLUDE|WITHOUT_GOSSIP|WITHOUT_MINGLE)',
    'WORKER_(?:WITHOUT_HEARTBEAT|HEARTBEAT_INTERVAL|AUTOSCALE|BEAT|SCHEDULE|SCHEDULE_FILENAME|SCHEDULER)',
    'WORKER_(?:HEALTH_PORT|METRICS_PORT)',
    'BEAT_(?:DETACH|SCHEDULE|MAX_INTERVAL|HOSTNAME|LOGLEVEL|LOGFILE|PIDFILE|UID|GID|UMASK|EXECUTABLE)',
    'BEAT_(?:NO_ENABLE_)?REMOTE_CONTROL',
    'CONTROL_(?:TIMEOUT|DESTINATION|JSON|JSON_OBJECT|LIST)',
    'RESULT_(?:TASK|TRACEBACK|TIMEOUT|JSON)',
    '(?:EVENTS|INSPECT|STATUS|CALL|PURGE|LIST|REPORT|MIGRATE|GRAPH|SHELL|MULTI|FLOWER|UPGRADE)_[A-Z_]+',
    '(?:MANAGER|TASKS_(?:LIST|SHOW|RERUN)|INIT|DEV|JOBS|RECOVER|DEAD_LETTER|DOCTOR|PYTHON_STUB|ADOPT|WHY|QUEUES)_[A-Z_]+',
  ].join('|')})$`,
);

const BY_VARIABLE: ReadonlyMap<string, SettingName> = new Map(
  SETTING_NAMES.map((name) => [environmentVariable(name), name]),
);

export type Environment = Readonly<Record<string, string | undefined>>;

/** Trims the names of the variables. Node.js and Docker leave the byte order mark of an env file in the first name. */
export function withTrimmedNames(env: Environment): Environment {
  if (Object.keys(env).every((name) => name === name.trim())) return env;
  const trimmed: Record<string, string | undefined> = {};
  for (const [name, value] of Object.entries(env)) if (name !== name.trim()) trimmed[name.trim()] = value;
  for (const [name, value] of Object.entries(env)) if (name === name.trim()) trimmed[name] = value;
  return trimmed;
}

/**
 * Returns true if a `#` after whitespace may be part of the setting's value rather than a comment. This applies to
 * Redis key and queue names, file names, secrets and format strings.
 */
function mayHaveHash(name: SettingName): boolean {
  return isSecretName(name) || /queue|exchange|key|prefix|format|datefmt|file|state_db/u.test(name);
}

/**
 * Returns the settings given in environment variables.
 * @throws ConfigError that names the variable with an invalid value.
 */
export function readEnvironment(env: Environment, warnings: string[]): Values {
  const values: Values = new Map();
  for (const [variable, given] of Object.entries(env)) {
    if (given === undefined || !/^(?:CELERY|CELERIAC|CELERYD|CELERYBEAT)_/iu.test(variable)) continue;
    if (isServiceLink(variable, given)) continue;
    const name = BY_VARIABLE.get(variable);
    const text = name !== undefined && mayHaveHash(name) ? cleanEnvValue(given, true) : cleanEnvValue(given);
    // Treat an empty variable as unset, as Celery does. The exception is the prefix of jobs, where it means "no
    // prefix".
    if (text === '' && name === 'celeriac_job_prefix') values.set(name, text);
    if (text === '') continue;
    if (name === undefined) {
      const warning = unknownVariableWarning(variable);
      if (warning !== undefined) warnings.push(warning);
      continue;
    }
    if (isDefault(name, text)) continue;
    const { kind }: Row<unknown> = SETTINGS[name];
    const value = checkSetting(name, kind.fromText(text), variable, warnings);
    const mayBeComment = /\s#/u.test(text) && text === given.trim() && !isSecretName(name) && !/format/u.test(name);
    if (typeof value === 'string' && mayBeComment)
      warnings.push(
        `${variable} is "${value}": a trailing comment becomes part of the value, put it on a line of its own`,
      );
    values.set(name, value);
  }
  return values;
}

/**
 * Converts a variable name to the style of a setting name: CELERIAC_LEASE_SECOND becomes celeriac_lease_second, and
 * CELERY_ACKS_LATE becomes acks_late.
 */
function toSettingName(variable: string): string {
  return variable.toLowerCase().replace(/^celery_/u, '');
}

function unknownVariableWarning(variable: string): string | undefined {
  const old = BY_OLD_NAME.get(variable);
  // Celery's init scripts define their own variables with these prefixes, such as CELERYD_OPTS and CELERYBEAT_PID_FILE.
  // They are not mistakes, so warn only if the name is that of a pre-4.0 setting.
  if (old === undefined && /^CELERY(?:D|BEAT)_/iu.test(variable)) return undefined;
  if (OTHER_VARIABLES.has(variable) || OPTION_VARIABLES.test(variable)) return undefined;
  if (UNSUPPORTED_SETTING.test(toSettingName(variable))) {
    return `the variable ${variable} has no effect: celeriac connects using CELERY_BROKER_URL and CELERY_RESULT_BACKEND`;
  }
  // Catch the misspelling of CELERY_WORKER_LOGLEVEL as CELERY_WORKER_LOG_LEVEL, and likewise for LOGFILE and PIDFILE:
  // check whether the name is valid without its last underscore.
  const joined = variable.replace(/_(?=(?:LEVEL|FILE)$)/u, '');
  if (OPTION_VARIABLES.test(joined)) return `the variable ${variable} is ignored; did you mean ${joined}?`;
  // Catch names such as CELERIAC_WORKER_QUEUES. Only celeriac's own settings use the CELERIAC_ prefix. Options and
  // settings that come from Celery keep CELERY_, so suggest that name.
  const celeryVariable = variable.toUpperCase().replace(/^CELERIAC_/u, 'CELERY_');
  if (/^CELERY_(?:WORKER|BEAT)_/u.test(celeryVariable) && OPTION_VARIABLES.test(celeryVariable)) {
    return `the variable ${variable} is ignored; did you mean ${celeryVariable}?`;
  }
  const suggestion =
    old ??
    BY_VARIABLE.get(variable.toUpperCase()) ??
    BY_VARIABLE.get(celeryVariable) ??
    nearestSetting(toSettingName(variable));
  const hint = suggestion === undefined ? '' : `; did you mean ${environmentVariable(suggestion)}?`;
  return `the variable ${variable} is not a setting and is ignored${hint}`;
}
