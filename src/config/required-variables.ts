/** Checks `celeriac_required_variables`, where `celeriac adopt` lists the settings that it leaves to the environment. */
import { ConfigError } from '../errors.ts';
import { fallbackFor, hasOwnSource, type Config } from './config.ts';
import { environmentVariable, SETTING_NAMES, type SettingName } from './table.ts';

const settingOf = (variable: string): SettingName | undefined =>
  SETTING_NAMES.find((name) => environmentVariable(name) === variable);

/** Returns the variables that are not set, unless the app or the command line gives their setting. */
export function unsetVariables(config: Config): string[] {
  return config.celeriacRequiredVariables.filter((variable) => {
    const name = settingOf(variable);
    return !process.env[variable] && (name === undefined || !hasOwnSource(config, name));
  });
}

/**
 * Keeps a worker from running with a default in place of Python's value. Without its result backend, it would consume
 * Python's calls and drop their results.
 *
 * @throws ConfigError if a required setting has no source, not even REDIS_URL.
 */
export function assertRequiredSettings(config: Config): void {
  const missing = unsetVariables(config).filter(
    (variable) => settingOf(variable) !== undefined && fallbackFor(config, variable) === undefined,
  );
  if (missing.length === 0) return;
  throw new ConfigError(
    `this worker lacks settings of the Python app. Set ${missing.join(' and ')} to Python's value, or remove the name from celeriac_required_variables if no task here needs it`,
  );
}
