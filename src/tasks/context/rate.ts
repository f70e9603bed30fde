/**
 * How often something may happen: `'10/m'`. Counterpart: rate of celery/utils/time.py, 5.7.0, with all that it takes but
 * what is negative or has no end.
 */
import { rateIn } from '../../config/env-values.ts';
import { ConfigError } from '../../errors.ts';
import { describe } from '../../protocol/values/encodable.ts';

export interface Rate {
  /** So many times in so many seconds. */
  readonly count: number;
  readonly seconds: number;
  /** With its unit: `10/s` for 10. */
  readonly text: string;
}

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600 };

export const A_RATE = "a number a second, or a text such as '10/s', '10/m' or '10/h'";

/** Undefined for what is no rate; 0 is one. */
export function readRate(rate: unknown): Rate | undefined {
  const given = typeof rate === 'number' ? String(rate) : rate;
  if (typeof given !== 'string') return undefined;
  const [, written, unit] =
    /^\s*\+?((?:\d+(?:_\d+)*(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?)\s*(?:\/([smh]?))?$/u.exec(given) ?? [];
  if (written === undefined) return undefined;
  const digits = written.replaceAll('_', '');
  const count = Number(digits);
  const letter = unit || 's'; // `10/` is 10 a second
  return Number.isFinite(count)
    ? { count, seconds: SECONDS[letter] as number, text: `${digits}/${letter}` }
    : undefined;
}

/** What a text was probably meant to be; to be put behind an error. */
export function adviceOnRate(rate: unknown): string {
  const meant = typeof rate === 'string' ? rateIn(rate) : undefined;
  return meant === undefined || meant === rate ? '' : `; write ${meant}`;
}

/** What an error says behind the name of a rate that is none: `must be ..., not "10/min"; write 10/m`. */
export function wrongRate(rate: unknown): string {
  const shown =
    typeof rate === 'string' ? JSON.stringify(rate.slice(0, 80)) : typeof rate === 'number' ? rate : describe(rate);
  return `must be ${A_RATE}, not ${shown}${adviceOnRate(rate)}`;
}

/**
 * Starts per second of a rate limit. 0 means no limit, and so do null and the empty text.
 *
 * @throws ConfigError when it is no rate.
 */
export function parseRate(limit: unknown): number {
  if (limit === null || limit === undefined || limit === '') return 0;
  const rate = readRate(limit);
  if (rate === undefined) throw new ConfigError(`a rate limit ${wrongRate(limit)}`);
  return rate.count / rate.seconds;
}
