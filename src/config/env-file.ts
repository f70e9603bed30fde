/** Loads the file given with `--env-file`, and warns about a `.env` file that was not loaded. */
import { join } from 'node:path';
import { fileErrorReason } from '../util/system/file-errors.ts';
import { ConfigError } from '../errors.ts';
import { withCommand } from '../util/values/command-advice.ts';
import { tryOr } from '../util/values/try-or.ts';
import { parseEnvText, type ParsedEnv } from './env-syntax.ts';
import type { Environment } from './environment.ts';
import { readText } from './read-text.ts';

/** Matches the names of the environment variables that show that a file is meant for celeriac. */
const CELERIAC_VARIABLE = /^(?:CELERY_|CELERIAC_|REDIS_(?:URL|BACKEND_URL|HOST)$|BROKER_URL$|RESULT_BACKEND$)/u;
/** Matches the other variables that celeriac reads, which a file may also set for another program. */
const SHARED_VARIABLE = new RegExp(
  `^(?:${[
    'REDIS_(?:PORT|DB|USERNAME|PASSWORD)',
    'PG(?:HOST|HOSTADDR|PORT|USER|PASSWORD|PASSFILE|DATABASE|OPTIONS|SSL[A-Z]+|SERVICE|SERVICEFILE|SYSCONFDIR|TZ)',
    'CONFIG_MODULE|REMAP_SIGTERM|AUTOSCALE_KEEPALIVE|SSL_CERT_(?:FILE|DIR)|NODE_EXTRA_CA_CERTS|TZ',
  ].join('|')})$`,
  'u',
);
/** Matches what python-dotenv expands, also in quotes: `${NAME}` and `${NAME:-default}`. */
const REFERENCE = /\$\{[^{}]+\}/u;

/**
 * Copies the file's variables into `env`. As in Node.js, variables that are already set take precedence.
 * @returns a warning for each piece of the file that was not used or not expanded
 * @throws ConfigError if the file cannot be read.
 */
export function loadEnvFile(file: string, env: Record<string, string | undefined>): string[] {
  const { variables, warnings } = parseEnvFile(file);
  for (const [name, value] of variables) env[name] ??= value;
  // Node.js reads `--env-file` too, so a variable that was set already may still be from the file.
  const used = [...variables].filter(([name]) => REFERENCE.test(env[name] ?? ''));
  return [...warnings.map((warning) => `${file}, ${warning}`), ...referenceWarnings(file, used)];
}

/** The warnings quote no part of a value, which may be a password. */
function referenceWarnings(file: string, variables: readonly [string, string][]): string[] {
  return variables
    .filter(([name, value]) => REFERENCE.test(value) && (CELERIAC_VARIABLE.test(name) || SHARED_VARIABLE.test(name)))
    .map(
      ([name]) =>
        `${file}: the value of ${name} has a \${...}, which celeriac does not expand; write the whole value, or set the variable in the environment`,
    );
}

/**
 * Returns a function that rereads the env file and returns the new values for `env`, with undefined for a variable that
 * was removed from the file. Variables that the real environment had overridden are left out, so they keep their
 * precedence.
 *
 * @param env - the environment into which the file has been loaded.
 * @param warn - called for each changed value that is not expanded.
 */
export function envFileReloader(
  file: string,
  env: Environment,
  warn: (warning: string) => void,
): () => Record<string, string | undefined> {
  const loaded = readEnvFile(file).flatMap(([name, value]) => (env[name] === value ? [name] : []));
  let previous = env;
  return () => {
    const used = readEnvFile(file).filter(([name]) => loaded.includes(name) || env[name] === undefined);
    const changed = used.filter(([name, value]) => value !== previous[name]);
    for (const warning of referenceWarnings(file, changed)) warn(warning);
    previous = Object.fromEntries(used);
    return { ...Object.fromEntries(loaded.map((name) => [name, undefined])), ...previous };
  };
}

/**
 * Returns a warning if the folder's `.env` file defines celeriac variables that are not set in `env`. The warning lists
 * their names, never their values.
 */
export function unloadedEnvFileWarnings(folder: string, env: Environment): string[] {
  // The user did not ask to load `.env`, so a missing or unreadable file is not an error.
  const variables = tryOr(() => readEnvFile(join(folder, '.env')), []);
  const unset = variables
    .map(([name]) => name)
    .filter((name) => CELERIAC_VARIABLE.test(name) && env[name] === undefined);
  if (unset.length === 0) return [];
  const advice = `.env sets ${unset.join(', ')}, but was not read; to use it, name it at the start`;
  return [withCommand(advice, '--env-file .env')];
}

function readEnvFile(file: string): [string, string][] {
  return [...parseEnvFile(file).variables];
}

function parseEnvFile(file: string): ParsedEnv {
  try {
    return parseEnvText(readText(file));
  } catch (cause) {
    if (cause instanceof ConfigError) throw cause;
    throw new ConfigError(`cannot read the variables in ${file}: ${fileErrorReason(cause)}`, { cause });
  }
}
