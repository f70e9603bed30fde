/**
 * Parses hand-written values from environment variables, including the quotes and comments that env files, containers
 * and systemd units leave in them.
 */

/** Strips surrounding whitespace, line breaks and quotes, all of which `docker run --env-file` leaves in a value. */
export function unquote(text: string): string {
  const trimmed = text.trim();
  return /^(["'])((?:(?!\1).)*)\1$/su.exec(trimmed)?.[2] ?? trimmed;
}

/**
 * Returns the value of an environment variable without quotes and without a trailing comment. Shells, Compose and
 * Node.js strip such comments, but `docker run --env-file` and systemd do not.
 *
 * @param mayHaveHash - true if a `#` after whitespace may be part of the value. Defaults to true for lists and dicts,
 * whose parser handles comments itself.
 */
export function cleanEnvValue(text: string, mayHaveHash = /^\s*[[{(]/u.test(text)): string {
  const quoted = /^(["'])((?:(?!\1).)*)\1\s*(?:#.*)?$/su.exec(text.trim())?.[2];
  return quoted ?? unquote(mayHaveHash ? text : text.replace(/(?:^|\s+)#.*$/gmu, ''));
}

/**
 * Parses a number, allowing underscores between digits as in Python and YAML. Returns the string unchanged if it is not
 * a number.
 */
export function parseNumber(text: string): number | string {
  const value = text.trim() === '' ? NaN : Number(text.replace(/(?<=\d)_(?=\d)/g, ''));
  return Number.isNaN(value) ? text : value;
}

/**
 * Parses a quantity such as `10m` or `200 MB`, or a product such as `60 * 60`, into a number in `unit`. Returns
 * undefined for any other string.
 */
export function parseQuantity(text: string, unit?: string): number | undefined {
  if (/^\s*\d[\d_]*(?:\s*\*\s*\d[\d_]*)+\s*$/u.test(text)) {
    return text.split('*').reduce((product, factor) => product * Number(factor.replaceAll('_', '')), 1);
  }
  if (unit === 'seconds') return parseDuration(text);
  // Parse a size only if it has a suffix, as in `200MB`. `parseByteSize` would read a plain number as bytes, although
  // for a KiB setting it means KiB.
  return (unit === 'bytes' || unit === 'KiB') && /[a-z]/iu.test(text) ? parseByteSize(text, unit) : undefined;
}

const UNITS: readonly (readonly [name: RegExp, seconds: number])[] = [
  [/^w(?:eeks?)?$/iu, 604_800],
  [/^d(?:ays?)?$/iu, 86_400],
  [/^h(?:rs?|ours?)?$/iu, 3600],
  [/^m(?:ins?|inutes?)?$/iu, 60],
  [/^s(?:ecs?|econds?)?$/iu, 1],
];

/**
 * Converts a duration such as `10m`, `1h30`, `2 hours`, `500 ms`, `1:30:00` or Python's `timedelta(hours=1)` to
 * seconds.
 */
export function parseDuration(text: string): number | undefined {
  const [, parts] = /^\s*(?:datetime\.)?timedelta\(([^()]*)\)\s*$/u.exec(text) ?? [];
  if (parts !== undefined) return parseDuration(parts.replace(/([a-z]+)\s*=\s*([\d.]+)\s*,?/gu, '$2 $1 '));
  const [, milliseconds] = /^\s*(\d+(?:\.\d+)?)\s*(?:ms|milliseconds?)\s*$/iu.exec(text) ?? [];
  if (milliseconds !== undefined) return Number(milliseconds) / 1000;
  // Match `H:MM:SS` with optional days, which is how Python prints a timedelta: `4 days, 0:00:00`.
  const clock = /^\s*(?:(\d+) days?, )?(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)\s*$/u.exec(text);
  if (clock !== null) {
    const [, days = 0, hours = 0, minutes = 0, seconds = 0] = clock;
    return ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds);
  }
  let total = 0;
  let unit = -1;
  const rest = text.trim().replace(/(\d+(?:\.\d+)?)\s*([a-z]+|$)\s*/giu, (part, amount: string, name: string) => {
    // A trailing number without a unit uses the next smaller unit, so `1h30` is 1 hour and 30 minutes.
    const next = name !== '' ? UNITS.findIndex(([known]) => known.test(name)) : unit === -1 ? -1 : unit + 1;
    if (next <= unit || next >= UNITS.length) return part;
    unit = next;
    total += Number(amount) * (UNITS[next]?.[1] ?? 0);
    return '';
  });
  return rest === '' && total > 0 ? total : undefined;
}

const RATE_UNITS: Readonly<Record<number, string>> = { 3600: 'h', 60: 'm', 1: 's' };

/** Converts a rate such as `10/min` or `10 per hour` to Celery's format (`10/m`, `10/h`). Also used for error hints. */
export function normalizeRate(text: string): string | undefined {
  const [, count, unit = ''] = /^\s*(\d+(?:\.\d+)?)\s*(?:\/|per\b|an?\b)\s*([a-z]+)\s*$/iu.exec(text) ?? [];
  const letter = RATE_UNITS[UNITS.find(([known]) => known.test(unit))?.[1] ?? 0];
  return letter && `${count}/${letter}`;
}

const BYTES: Readonly<Record<string, number>> = { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };

/** Converts a size such as `200MB`, `200Mi` or `1.5 GiB` to bytes or KiB. */
function parseByteSize(text: string, unit: 'bytes' | 'KiB'): number | undefined {
  const [, amount, prefix = ''] = /^\s*(\d+(?:\.\d+)?)\s*([kmg]?)(?:i?b?|bytes)\s*$/iu.exec(text) ?? [];
  if (amount === undefined) return undefined;
  return Math.ceil((Number(amount) * (BYTES[prefix.toLowerCase()] ?? 1)) / (unit === 'KiB' ? 1024 : 1));
}

/**
 * Returns a hint on how to fix an invalid value, to append to an error message. Returns an empty string if there is no
 * hint.
 */
export function valueHint(value: unknown, unit?: string): string {
  if (typeof value !== 'string') return '';
  const quantity = parseQuantity(value, unit);
  if (quantity !== undefined) return `; write ${quantity}${unit === undefined ? '' : `, in ${unit}`}`;
  if (/\s#/u.test(value)) return '; put the comment on a line of its own';
  const [variable] = /\$(?:\{[^}]*\}|\([^)]*\))/u.exec(value) ?? [];
  return variable === undefined ? '' : `; ${variable} was not expanded, as it would be by a shell`;
}
