/** Writes JSON with all digits of Python's long integers, which `JSON.stringify` refuses. */
import { randomUUID } from 'node:crypto';

/** @param options.suffix - follows each bigint, such as the `n` of JavaScript */
export function exactJson(value: unknown, { indent = 0, suffix = '' } = {}): string {
  const marker = randomUUID();
  const text = JSON.stringify(
    value,
    (_key, item: unknown) => (typeof item === 'bigint' ? `${marker}${item}` : item),
    indent,
  );
  return text.replaceAll(new RegExp(`"${marker}(-?\\d+)"`, 'gu'), `$1${suffix}`);
}
