/** Converts a camelCase name to snake_case: `versionId` becomes `version_id`. */
export function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/**
 * Returns a deep copy with all object keys in snake_case, for serialization. Do not use it on user data, whose keys
 * must not change. A field `scope` is left as it is, because its keys are the names of headers.
 */
export function snakeCaseKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(snakeCaseKeys);
  if (value instanceof Date) return value.toISOString();
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [snakeCase(key), key === 'scope' ? item : snakeCaseKeys(item)]),
  );
}
