/** Formats numbers, durations and times for display. */

export const count = (value: number): string => value.toLocaleString('en');

export const pluralize = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? '' : 's'}`;

export function duration(seconds: number | null): string {
  if (seconds === null) return '–';
  if (seconds < 0.9995) return `${Number((seconds * 1000).toPrecision(seconds < 0.01 ? 2 : 3))} ms`;
  if (seconds < 90) return `${Number(seconds.toFixed(seconds < 10 ? 1 : 0))} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} d`;
}

export const percent = (share: number): string => `${Number((share * 100).toPrecision(share < 0.1 ? 2 : 3))}%`;

/** Formats a rate per minute, the unit of all rates in the console. */
export function rate(perSecond: number): string {
  const value = perSecond * 60;
  return `${count(Number(value.toPrecision(value < 100 ? 2 : 3)))}/min`;
}

/** Uses powers of 1024, as Redis does. */
export function bytes(value: number): string {
  const [scaled, unit] = value < 2 ** 30 ? [value / 2 ** 20, 'MiB'] : [value / 2 ** 30, 'GiB'];
  return `${Number(scaled.toFixed(scaled < 10 ? 1 : 0))} ${unit}`;
}

export const secondsSince = (time: string): number => Math.round((Date.now() - Date.parse(time)) / 1000);

export function relative(time: string): string {
  const seconds = secondsSince(time);
  if (Math.abs(seconds) < 2) return 'now';
  return seconds > 0 ? `${duration(seconds)} ago` : `in ${duration(-seconds)}`;
}

/** Formats a local time as `Mar 5 14:07:09`. Another year is named. Charts leave out the parts that they do not need. */
export function absolute(time: string | number, { hasDay = true, hasSeconds = true } = {}): string {
  const date = new Date(time);
  const [, month, , year] = date.toDateString().split(' ');
  const day = `${month} ${date.getDate()} ${date.getFullYear() === new Date().getFullYear() ? '' : `${year} `}`;
  return (hasDay ? day : '') + date.toTimeString().slice(0, hasSeconds ? 8 : 5);
}

/** Shortens a UUID to its first 8 characters for use in tables. Other ids are returned unchanged. */
export const shortId = (id: string): string => (/^[\da-f]{8}-[\da-f-]{27}$/u.test(id) ? id.slice(0, 8) : id);

const MAX_VALUE_LENGTH = 1000;

/** Formats a value as JSON for display. Each key of an object gets its own line, and long values are truncated. */
export function formatValue(value: unknown): string {
  const truncate = (item: unknown): string => {
    const text = JSON.stringify(item);
    return text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}…` : text;
  };
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return truncate(value);
  return (
    Object.entries(value)
      .map(([key, item]) => `${key}: ${truncate(item)}`)
      .join('\n') || '{}'
  );
}
