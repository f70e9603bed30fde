/** Loads the file given with `--env-file`, and warns about a `.env` file that was not loaded. */
import { join } from 'node:path';
import { fileErrorReason } from '../util/system/file-errors.ts';
import { ConfigError } from '../errors.ts';
import { withCommand } from '../util/values/command-advice.ts';
import { parseEnvText, type ParsedEnv } from './env-syntax.ts';
import type { Environment } from './environment.ts';
import { readText } from './read-text.ts';

/** Matches the names of the environment variables that celeriac reads. */
const CELERIAC_VARIABLE = /^(?:CELERY_|CELERIAC_|REDIS_(?:URL|BACKEND_URL|HOST)$|BROKER_URL$|RESULT_BACKEND$)/u;

/**
 * Copies the file's variables into `env`. As in Node.js, variables that are already set take precedence.
 * @returns a warning for each piece of the file that was not used
 * @throws ConfigError if the file cannot be read.
 */
export function loadEnvFile(file: string, env: Record<string, string | undefined>): string[] {
  const { variables, warnings } = parseEnvFile(file);
  for (const [name, value] of variables) env[name] ??= value;
  return warnings.map((warning) => `${file}, ${warning}`);
}

/**
 * Returns a function that rereads the env file and returns the new values for `env`, with undefined for a variable that
 * was removed from the file. Variables that the real environment had overridden are left out, so they keep their
 * precedence.
 *
 * @param env - the environment into which the file has been loaded.
 */
export function envFileReloader(file: string, env: Environment): () => Record<string, string | undefined> {
  const loaded = readEnvFile(file).flatMap(([name, value]) => (env[name] === value ? [name] : []));
  return () => ({
    ...Object.fromEntries(loaded.map((name) => [name, undefined])),
    ...Object.fromEntries(readEnvFile(file).filter(([name]) => loaded.includes(name) || env[name] === undefined)),
  });
}

/**
 * Returns a warning if the folder's `.env` file defines celeriac variables that are not set in `env`. The warning lists
 * their names, never their values.
 */
export function unloadedEnvFileWarnings(folder: string, env: Environment): string[] {
  let unset: string[];
  try {
    unset = readEnvFile(join(folder, '.env')).flatMap(([name]) =>
      CELERIAC_VARIABLE.test(name) && env[name] === undefined ? [name] : [],
    );
  } catch {
    // There is no readable `.env` file, so there is nothing to warn about. The user did not ask to load it, so this is
    // not an error.
    return [];
  }
  return unset.length === 0
    ? []
    : [
        withCommand(
          `.env sets ${unset.join(', ')}, but was not read; to use it, name it at the start`,
          '--env-file .env',
        ),
      ];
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
