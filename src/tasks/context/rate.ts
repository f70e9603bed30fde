/**
 * A parsed rate such as `'10/m'`. Counterpart: rate of celery/utils/time.py, 5.7.0. Accepts the same input, except for
 * negative and infinite rates.
 */
import { normalizeRate } from '../../config/env-values.ts';
import { ConfigError } from '../../errors.ts';
import { describe } from '../../protocol/values/encodable.ts';

export interface Rate {
  /** Number of events allowed per `seconds` seconds. */
  readonly count: number;
  readonly seconds: number;
  /** The normalized rate string, always with a unit: 10 becomes `10/s`. */
  readonly text: string;
}

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600 };

export const RATE_DESCRIPTION = "a number per second, or a string such as '10/s', '10/m' or '10/h'";

/** Parses a rate, or returns undefined if it is invalid. 0 is a valid rate. */
export function readRate(rate: unknown): Rate | undefined {
  const given = typeof rate === 'number' ? String(rate) : rate;
  if (typeof given !== 'string') return undefined;
  const [, written, unit] =
    /^\s*\+?((?:\d+(?:_\d+)*(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?)\s*(?:\/([smh]?))?$/u.exec(given) ?? [];
  if (written === undefined) return undefined;
  const digits = written.replaceAll('_', '');
  const count = Number(digits);
  const letter = unit || 's'; // `10/` means 10 per second
  return Number.isFinite(count)
    ? { count, seconds: SECONDS[letter] as number, text: `${digits}/${letter}` }
    : undefined;
}

/** Returns a suggested correction to append to an error message, such as `; write 10/m`, or an empty string. */
export function rateHint(rate: unknown): string {
  const suggestion = typeof rate === 'string' ? normalizeRate(rate) : undefined;
  return suggestion === undefined || suggestion === rate ? '' : `; write ${suggestion}`;
}

/** Returns the end of the error message for an invalid rate: `must be ..., not "10/min"; write 10/m`. */
export function invalidRateMessage(rate: unknown): string {
  const shown =
    typeof rate === 'string' ? JSON.stringify(rate.slice(0, 80)) : typeof rate === 'number' ? rate : describe(rate);
  return `must be ${RATE_DESCRIPTION}, not ${shown}${rateHint(rate)}`;
}

/**
 * Converts a rate limit to task starts per second. Returns 0, meaning no limit, for 0, null and the empty string.
 *
 * @throws ConfigError if the rate is invalid.
 */
export function parseRate(limit: unknown): number {
  if (limit === null || limit === undefined || limit === '') return 0;
  const rate = readRate(limit);
  if (rate === undefined) throw new ConfigError(`a rate limit ${invalidRateMessage(limit)}`);
  return rate.count / rate.seconds;
}
