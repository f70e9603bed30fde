/**
 * Serializes any stored value to JSON, for comparing values and measuring their size. BigInts are written as strings.
 */
export function jsonText(value: unknown): string {
  const text = JSON.stringify(value, (_key, item: unknown) => (typeof item === 'bigint' ? String(item) : item)) as
    | string
    | undefined;
  return text ?? '';
}

/** Parses stored JSON. Returns null if it is missing or invalid, as when another program has written the key. */
export function jsonOrNull(text: string | null | undefined): unknown {
  try {
    return JSON.parse(text ?? 'null');
  } catch {
    return null;
  }
}
