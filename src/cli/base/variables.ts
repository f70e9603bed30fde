/**
 * Options from the environment, as click gives them to Celery (auto_envvar_prefix): CELERY_WORKER_QUEUES is `worker -Q`. An
 * empty variable counts as not set. What stands on the command line comes first.
 */
import { InvalidArgumentError, type Command, type Option } from 'commander';
import { flag } from '../../config/kinds.ts';
import { withBareNames } from '../../config/environment.ts';
import { isServiceLink } from '../../config/service-links.ts';
import { variableText } from '../../config/env-values.ts';

/**
 * Global options with other variables, the first that is set counts. CELERY_RESULT_BACKEND is read as a setting. Celery:
 * celery/bin/celery.py.
 */
const GLOBALS: Readonly<Record<string, readonly string[]>> = {
  broker: ['BROKER_URL', 'CELERY_BROKER'],
  resultBackend: ['RESULT_BACKEND'],
  config: ['CONFIG_MODULE', 'CELERY_CONFIG'],
  envFile: [],
  color: ['NO_COLOR', 'CELERY_NO_COLOR'],
};

/** The variables of an option of `command`: CELERY_APP, CELERY_WORKER_LOGLEVEL, CELERY_LIST_BINDINGS_JSON. */
export function variablesOf(command: Command, option: Option): readonly string[] {
  const own = command.parent === null ? GLOBALS[option.attributeName()] : undefined;
  if (own !== undefined) return own;
  const path: string[] = [];
  for (let at = command; at.parent !== null; at = at.parent) path.unshift(at.name());
  const long = (option.long ?? '').replace(/^--/, '');
  return [['celery', ...path, long].join('_').replaceAll('-', '_').toUpperCase()];
}

/**
 * Takes the blanks around values away, and fills in what the command line left open, also by an empty value, such as
 * `--pidfile=`. A value that can't be read is a usage error that names the variable.
 */
export function readVariables(command: Command, env: NodeJS.ProcessEnv = process.env): void {
  const given = withBareNames(env);
  for (const option of command.options) {
    const name = option.attributeName();
    const source = command.getOptionValueSource(name);
    if (source !== undefined && source !== 'default') {
      const typed: unknown = command.getOptionValue(name);
      const value = typeof typed === 'string' ? typed.trim() : typed;
      if (value !== typed) command.setOptionValueWithSource(name, value, source);
      if (value !== '') continue;
      command.setOptionValueWithSource(name, option.defaultValue, 'default');
    }
    const texts = variablesOf(command, option).map(
      (variable) => [variable, textOf(option, given[variable] ?? '')] as const,
    );
    const [variable, text] = texts.find(([named, value]) => value !== '' && !isServiceLink(named, value)) ?? [];
    if (variable === undefined || text === undefined) continue;
    command.setOptionValueWithSource(name, valueOf(command, option, variable, text), 'env');
  }
}

/** Names of files, queues and hosts are kept whole: only what is read as something else can have a comment behind it. */
function textOf(option: Option, text: string): string {
  const isName = !option.isBoolean() && (option.parseArg === undefined || /queue/iu.test(option.attributeName()));
  return isName ? variableText(text, true) : variableText(text);
}

function valueOf(command: Command, option: Option, variable: string, text: string): unknown {
  // no-color.org: any value.
  if (option.negate) return false;
  if (option.isBoolean()) {
    const value = flag.fromText(text);
    if (typeof value === 'boolean') return value;
    command.error(`error: the variable ${variable} must be ${flag.expected}, not "${text}"`);
  }
  // What the types of commander take for a function that answers nothing.
  const parse = option.parseArg as ((text: string, previous: unknown) => unknown) | undefined;
  if (parse === undefined) return text;
  try {
    return parse(text, undefined);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    command.error(`error: the variable ${variable} has the value '${text}', which is invalid. ${error.message}`);
  }
}
