/** The row that declares a task option, and the validators from which rows are built. */
import { ConfigError } from '../../errors.ts';
import { nearestOption } from '../../util/values/nearest.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { KeyNames } from '../arguments/argument-key.ts';
import type { TaskOptions } from './options.ts';

/** A validator for an option's value, with a description of the expected value for error messages. */
export interface Validator {
  readonly expected: string;
  readonly fits: (value: unknown) => boolean;
  /** Returns a hint to append to the error message. */
  readonly hintFor?: (value: unknown) => string;
  /** The validators of the fields, if the value is an object. */
  readonly fields?: Readonly<Record<string, Validator>>;
  /** The field that the object must have. */
  readonly required?: string;
  /** Validates an item, if the value is a list. */
  readonly fitsItem?: (item: unknown) => boolean;
}

export interface OptionRow<Value = unknown> extends Validator {
  /** Without a default, an omitted option stays undefined, and its user falls back to a setting or a constant. */
  readonly default?: Value;
  /** Names that users expect for the option, and that are too different from it to be found by their spelling. */
  readonly synonyms?: readonly string[];
  /** The option is the default of the send option with the same name. `celeriac_python_tasks` accepts it. */
  readonly isSent?: true;
  /** `celeriac_python_tasks` accepts the option, although it is not sent. */
  readonly isForPythonTasks?: true;
  /** `task_annotations` cannot change the option, because it is applied when the task is registered. */
  readonly isFixed?: true;
  /** The annotation `*` does not set it for built-in `celery.*` tasks, which lack key arguments and must not be delayed. */
  readonly skipsBuiltins?: true;
  /** Further checks, also across options. Runs if the option is set, after all validators. @throws ConfigError */
  readonly check?: (where: string, options: TaskOptions) => void;
  /** Returns the option's `by`, which must name arguments of the task. */
  readonly by?: (options: TaskOptions) => KeyNames | undefined;
  /** A task with parameters must give `by`, because one key for all calls would drop calls that differ. */
  readonly needsBy?: true;
}

export type OptionRows = { readonly [Name in keyof TaskOptions]?: OptionRow<TaskOptions[Name]> };

export const isSeconds = (value: unknown): value is number =>
  typeof value === 'number' && Number.isFinite(value) && value >= 0;
export const listOf = (expected: string, fitsItem: (item: unknown) => boolean): Validator => ({
  expected,
  fits: Array.isArray,
  fitsItem,
});

export const flag: Validator = { expected: 'true or false', fits: (value) => typeof value === 'boolean' };
export const name: Validator = { expected: 'a name', fits: (value) => typeof value === 'string' && value !== '' };
export const seconds: Validator = { expected: 'a number of seconds', fits: isSeconds };
export const limit: Validator = {
  expected: 'a number of seconds above 0',
  fits: (value) => isSeconds(value) && value > 0,
};
export const hook: Validator = { expected: 'a function', fits: (value) => typeof value === 'function' };
export const count: Validator = {
  expected: 'a whole number from 1',
  fits: (value) => Number.isInteger(value) && limit.fits(value),
};
export const text: Validator = { expected: 'a string', fits: (value) => typeof value === 'string' };

/** Throws a ConfigError that names the wrong value, field or item. `path` is an option's name, or `option.field`. */
export function checkValue(taskName: string, path: string, value: unknown, validator: Validator): void {
  const { expected, fits, hintFor, fields, required, fitsItem } = validator;
  const invalid = (found: string): ConfigError =>
    new ConfigError(`task "${taskName}": the option ${path} must be ${expected}, not ${found}`);
  if (!fits(value)) throw invalid(`${describe(value)}${hintFor?.(value) ?? ''}`);
  if (fitsItem !== undefined && Array.isArray(value)) {
    const wrong = value.filter((item) => !fitsItem(item));
    if (wrong.length > 0) throw invalid(`a list that contains ${describe(wrong[0])}`);
  }
  if (fields === undefined || !isObjectNotArray(value)) return;
  checkOptionNames(`task "${taskName}": ${path}`, value, Object.keys(fields));
  for (const [field, fieldValidator] of Object.entries(fields)) {
    if (value[field] !== undefined || field === required)
      checkValue(taskName, `${path}.${field}`, value[field], fieldValidator);
  }
}

export function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value);
  if (typeof value === 'number' || typeof value === 'boolean' || value === null || value === undefined)
    return String(value);
  if (Array.isArray(value)) return 'a list';
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid Date' : 'a Date';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

/** @throws ConfigError that names the first unknown option, and the known one that was probably meant. */
export function checkOptionNames(where: string, options: object, known: readonly string[]): void {
  for (const option of Object.keys(options)) {
    if (known.includes(option)) continue;
    const nearest = nearestOption(option, known);
    const hint = nearest === null ? `known are ${known.join(', ')}` : `did you mean "${nearest}"?`;
    throw new ConfigError(`${where}: unknown option "${option}" (${hint})`);
  }
}
