/** Validates the options of a task call, whether they come from a direct call, a signature or a beat schedule entry. */
import { numberIn, quantityIn } from '../config/env-values.ts';
import { EncodeError } from '../errors.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { parseIso8601 } from './values/iso8601.ts';
import { saferepr } from './values/saferepr.ts';
import { dateIsoformat } from './values/typed-values.ts';

interface Kind {
  readonly expected: string;
  readonly fits: (value: unknown) => boolean;
}

const isNumber = (value: unknown): boolean => typeof value === 'number' && !Number.isNaN(value);
const isMoment = (value: unknown): boolean =>
  value instanceof Date ? dateIsoformat(value) !== null : typeof value === 'string' && parseIso8601(value) !== null;

const NUMBER: Kind = { expected: 'a number', fits: isNumber };
const SECONDS: Kind = { expected: 'a number of seconds', fits: isNumber };
const TEXT: Kind = { expected: 'a string', fits: (value) => typeof value === 'string' };

/** Expected type of each option that is validated here. All other options are validated by the code that uses them. */
const KINDS = {
  countdown: SECONDS,
  eta: { expected: 'a Date, or a time in ISO 8601', fits: isMoment },
  expires: {
    expected: 'a number of seconds, a Date, or a time in ISO 8601',
    fits: (value) => isNumber(value) || isMoment(value),
  },
  timeLimit: SECONDS,
  softTimeLimit: SECONDS,
  priority: NUMBER,
  retries: NUMBER,
  queue: TEXT,
  exchange: TEXT,
  routingKey: TEXT,
  headers: { expected: 'an object', fits: isObjectNotArray },
} as const satisfies Readonly<Record<string, Kind>>;

export type CheckedOption = keyof typeof KINDS;
const CHECKED = Object.keys(KINDS) as CheckedOption[];

/**
 * Validates the options and returns them with numeric strings converted to numbers, because Python workers cannot do
 * arithmetic on strings.
 *
 * @throws EncodeError if an option has a value that no worker could read.
 */
export function checkedOptions<Options extends object>(options: Options): Options {
  let checked = options;
  for (const name of CHECKED) {
    const given = (options as Readonly<Record<string, unknown>>)[name];
    if (given === undefined || given === null) continue;
    const value = checkedOption(name, given);
    if (value !== given) checked = { ...checked, [name]: value };
  }
  return checked;
}

function checkedOption(name: CheckedOption, given: unknown): unknown {
  const { fits, expected }: Kind = KINDS[name];
  if (fits(given)) return given;
  const unit = expected.startsWith(SECONDS.expected) ? 'seconds' : undefined;
  const number = typeof given === 'string' ? (quantityIn(given, unit) ?? numberIn(given)) : given;
  if (fits(number)) return number;
  const shown = typeof given === 'string' ? JSON.stringify(given.slice(0, 80)) : saferepr(given);
  throw new EncodeError(`option ${name} must be ${expected}, not ${shown}`);
}
