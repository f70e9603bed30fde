/** Validates the options of a task call, whether they come from a direct call, a signature or a beat schedule entry. */
import { parseNumber, parseQuantity } from '../config/env-values.ts';
import { EncodeError } from '../errors.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { parseIso8601 } from './values/iso8601.ts';
import { saferepr } from './values/saferepr.ts';
import { dateIsoformat } from './values/typed-values.ts';
import { withPlainTimes, type WithPlainTimes } from '../util/values/temporal.ts';

interface OptionType {
  readonly expected: string;
  readonly matches: (value: unknown) => boolean;
}

const isNumber = (value: unknown): boolean => typeof value === 'number' && !Number.isNaN(value);
const isTime = (value: unknown): boolean =>
  value instanceof Date ? dateIsoformat(value) !== null : typeof value === 'string' && parseIso8601(value) !== null;

const NUMBER: OptionType = { expected: 'a number', matches: isNumber };
const SECONDS: OptionType = { expected: 'a number of seconds', matches: isNumber };
const STRING: OptionType = { expected: 'a string', matches: (value) => typeof value === 'string' };

/** Expected type of each option that is validated here. All other options are validated by the code that uses them. */
const OPTION_TYPES = {
  countdown: SECONDS,
  eta: { expected: 'a Date, or a time in ISO 8601', matches: isTime },
  expires: {
    expected: 'a number of seconds, a Date, or a time in ISO 8601',
    matches: (value) => isNumber(value) || isTime(value),
  },
  timeLimit: SECONDS,
  softTimeLimit: SECONDS,
  priority: NUMBER,
  retries: NUMBER,
  queue: STRING,
  exchange: STRING,
  routingKey: STRING,
  headers: { expected: 'an object', matches: isObjectNotArray },
} as const satisfies Readonly<Record<string, OptionType>>;

export type CheckedOption = keyof typeof OPTION_TYPES;
const CHECKED = Object.keys(OPTION_TYPES) as CheckedOption[];

/**
 * Validates the options and returns them with Temporal values and numeric strings converted, because Python workers
 * cannot do arithmetic on strings.
 *
 * @throws EncodeError if an option has a value that no worker could read.
 */
export function checkedOptions<Options extends object>(options: Options): WithPlainTimes<Options> {
  let checked = withPlainTimes(options);
  for (const name of CHECKED) {
    const given = (checked as Readonly<Record<string, unknown>>)[name];
    if (given === undefined || given === null) continue;
    const value = checkedOption(name, given);
    if (value !== given) checked = { ...checked, [name]: value };
  }
  return checked;
}

/** ISO 8601 reads four digits as a year, and seven as a day of a year. They are refused if a date may be meant. */
function expiryOf(digits: string): number {
  const date = parseIso8601(digits);
  const seconds = Number(digits);
  if (date === null || date.epochMs < 0 || seconds % 3600 === 0) return seconds;
  throw new EncodeError(
    `option expires is the string "${digits}", which can be seconds or a date. Give a number or a Date`,
  );
}

function checkedOption(name: CheckedOption, given: unknown): unknown {
  const { matches, expected }: OptionType = OPTION_TYPES[name];
  if (name === 'expires' && typeof given === 'string' && /^\d{4}(?:\d{3})?$/u.test(given)) return expiryOf(given);
  if (matches(given)) return given;
  const unit = expected.startsWith(SECONDS.expected) ? 'seconds' : undefined;
  const number = typeof given === 'string' ? (parseQuantity(given, unit) ?? parseNumber(given)) : given;
  if (matches(number)) return number;
  const shown = typeof given === 'string' ? JSON.stringify(given.slice(0, 80)) : saferepr(given);
  throw new EncodeError(`option ${name} must be ${expected}, not ${shown}`);
}
