/** Texts as people type them, and as env files, containers and service units hand them on. */

/** Without the blanks, line ends and quotes around it: `docker run --env-file` keeps all of them. */
export function bareText(text: string): string {
  const trimmed = text.trim();
  return /^(["'])((?:(?!\1).)*)\1$/su.exec(trimmed)?.[2] ?? trimmed;
}

/**
 * What the value of a variable says. `docker run --env-file` and systemd keep a comment behind it, where a shell, Compose and
 * Node.js take it away.
 *
 * @param mayHaveHash - a `#` behind a blank may be part of it. In lists and dicts it may be too: who reads these knows.
 */
export function variableText(text: string, mayHaveHash = /^\s*[[{(]/u.test(text)): string {
  const quoted = /^(["'])((?:(?!\1).)*)\1\s*(?:#.*)?$/su.exec(text.trim())?.[2];
  return quoted ?? bareText(mayHaveHash ? text : text.replace(/(?:^|\s+)#.*$/gmu, ''));
}

/** A number; underscores between digits are Python's and YAML's. Anything else comes back as it is. */
export function numberIn(text: string): number | string {
  const value = text.trim() === '' ? NaN : Number(text.replace(/(?<=\d)_(?=\d)/g, ''));
  return Number.isNaN(value) ? text : value;
}

/** A number with its unit, `10m` or `200 MB`, or as a product, `60 * 60`; in `unit`. Undefined where it is none of these. */
export function quantityIn(text: string, unit?: string): number | undefined {
  if (/^\s*\d[\d_]*(?:\s*\*\s*\d[\d_]*)+\s*$/u.test(text)) {
    return text.split('*').reduce((product, factor) => product * Number(factor.replaceAll('_', '')), 1);
  }
  if (unit === 'seconds') return secondsIn(text);
  // A number alone is in `unit` already.
  return (unit === 'bytes' || unit === 'KiB') && /[a-z]/iu.test(text) ? sizeIn(text, unit) : undefined;
}

const UNITS: readonly (readonly [name: RegExp, seconds: number])[] = [
  [/^w(?:eeks?)?$/iu, 604_800],
  [/^d(?:ays?)?$/iu, 86_400],
  [/^h(?:rs?|ours?)?$/iu, 3600],
  [/^m(?:ins?|inutes?)?$/iu, 60],
  [/^s(?:ecs?|econds?)?$/iu, 1],
];

/** What `10m`, `1h30`, `2 hours`, `500 ms`, `1:30:00` or Python's `timedelta(hours=1)` are in seconds. */
export function secondsIn(text: string): number | undefined {
  const [, parts] = /^\s*(?:datetime\.)?timedelta\(([^()]*)\)\s*$/u.exec(text) ?? [];
  if (parts !== undefined) return secondsIn(parts.replace(/([a-z]+)\s*=\s*([\d.]+)\s*,?/gu, '$2 $1 '));
  const [, thousandths] = /^\s*(\d+(?:\.\d+)?)\s*(?:ms|milliseconds?)\s*$/iu.exec(text) ?? [];
  if (thousandths !== undefined) return Number(thousandths) / 1000;
  // With its days, as Python prints a timedelta: `4 days, 0:00:00`.
  const clock = /^\s*(?:(\d+) days?, )?(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)\s*$/u.exec(text);
  if (clock !== null) {
    const [, days = 0, hours = 0, minutes = 0, seconds = 0] = clock;
    return ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds);
  }
  let total = 0;
  let unit = -1;
  const rest = text.trim().replace(/(\d+(?:\.\d+)?)\s*([a-z]+|$)\s*/giu, (part, amount: string, name: string) => {
    // 1h30: a number at the end has the next unit.
    const next = name !== '' ? UNITS.findIndex(([known]) => known.test(name)) : unit === -1 ? -1 : unit + 1;
    if (next <= unit || next >= UNITS.length) return part;
    unit = next;
    total += Number(amount) * (UNITS[next]?.[1] ?? 0);
    return '';
  });
  return rest === '' && total > 0 ? total : undefined;
}

const RATE_UNITS: Readonly<Record<number, string>> = { 3600: 'h', 60: 'm', 1: 's' };

/** What `10/min` or `10 per hour` are as a rate; for advice, too. */
export function rateIn(text: string): string | undefined {
  const [, count, unit = ''] = /^\s*(\d+(?:\.\d+)?)\s*(?:\/|per\b|an?\b)\s*([a-z]+)\s*$/iu.exec(text) ?? [];
  const letter = RATE_UNITS[UNITS.find(([known]) => known.test(unit))?.[1] ?? 0];
  return letter && `${count}/${letter}`;
}

const BYTES: Readonly<Record<string, number>> = { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };

/** What `200MB`, `200Mi` or `1.5 GiB` are in bytes or KiB. */
export function sizeIn(text: string, unit: 'bytes' | 'KiB'): number | undefined {
  const [, amount, prefix = ''] = /^\s*(\d+(?:\.\d+)?)\s*([kmg]?)(?:i?b?|bytes)\s*$/iu.exec(text) ?? [];
  if (amount === undefined) return undefined;
  return Math.ceil((Number(amount) * (BYTES[prefix.toLowerCase()] ?? 1)) / (unit === 'KiB' ? 1024 : 1));
}

/** What to write instead of a value that can't be read, where that can be told; to be put behind an error. */
export function adviceOn(value: unknown, unit?: string): string {
  if (typeof value !== 'string') return '';
  const quantity = quantityIn(value, unit);
  if (quantity !== undefined) return `; write ${quantity}${unit === undefined ? '' : `, in ${unit}`}`;
  if (/\s#/u.test(value)) return '; put the comment on a line of its own';
  const [variable] = /\$(?:\{[^}]*\}|\([^)]*\))/u.exec(value) ?? [];
  if (variable !== undefined) return `; nothing has replaced ${variable} by its value, as a shell does`;
  return /^\s*[[{(]/u.test(value) || /[“”„‘’«»]/u.test(value) ? adviceOnJson(value) : '';
}

/** What in a text is Python's or JavaScript's, or what people type, where JSON has something else. */
export function adviceOnJson(text: string): string {
  const bare = text.replace(/"(?:[^"\\]|\\.)*"/gsu, '""');
  const found = JSON_ADVICE.find(([wrong]) => wrong.test(bare));
  return found === undefined ? '' : `; ${found[1]}`;
}

const JSON_ADVICE: readonly (readonly [wrong: RegExp, advice: string])[] = [
  [/[“”„‘’«»]/u, 'use straight quotes'],
  [/'/u, 'JSON has double quotes'],
  [/\b(?:True|False|None)\b/u, 'JSON has true, false and null'],
  [/,\s*[\]}]/u, 'JSON has no comma behind the last item'],
  [/[{,]\s*[a-z_][\w.*-]*\s*:/iu, 'JSON has names in double quotes'],
  [/\/\/|\/\*|#/u, 'JSON has no comments'],
  [/\(/u, 'JSON has lists in [ ]'],
];
