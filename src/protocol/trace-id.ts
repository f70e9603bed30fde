/** Extracts the trace id from W3C Trace Context or Sentry headers. */

const FORMATS = [
  ['traceparent', /^[\da-f]{2}-([\da-f]{32})-/u],
  ['sentry-trace', /^([\da-f]{32})-/u],
] as const;

/** Returns the trace id, or undefined if the headers contain none. */
export function traceIdOf(headers: Readonly<Record<string, unknown>>): string | undefined {
  for (const [name, format] of FORMATS) {
    const value = headers[name];
    const id = typeof value === 'string' ? format.exec(value)?.[1] : undefined;
    if (id !== undefined) return id;
  }
  return undefined;
}
