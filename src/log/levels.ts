/** Celery's log levels, with the names and numbers of Python's `logging` module. */

import { ConfigError } from '../errors.ts';

/** A log level name, as accepted by `-l` (case-insensitive). */
export type LogLevel = 'debug' | 'info' | 'warning' | 'error' | 'critical' | 'fatal';

/** The names of a Logger's logging methods. */
export type LogMethod = 'debug' | 'info' | 'warn' | 'error' | 'critical';

/** Python's numeric log levels. A higher number is more severe. */
export const SEVERITY: Readonly<Record<LogMethod, number>> = { debug: 10, info: 20, warn: 30, error: 40, critical: 50 };

/** Level names as printed by `%(levelname)s`. */
export const LEVEL_NAMES: Readonly<Record<LogMethod, string>> = {
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARNING',
  error: 'ERROR',
  critical: 'CRITICAL',
};

const BY_NAME: ReadonlyMap<string, number> = new Map([
  ['DEBUG', 10],
  ['INFO', 20],
  ['WARN', 30],
  ['WARNING', 30],
  ['ERROR', 40],
  ['CRITICAL', 50],
  ['FATAL', 50],
]);

/** Converts a level name to its number. Numbers are returned unchanged. @throws ConfigError if the name is unknown. */
export function severityOf(level: string | number): number {
  if (typeof level === 'number') return level;
  const severity = BY_NAME.get(level.toUpperCase());
  if (severity === undefined) {
    throw new ConfigError(`unknown log level "${level}" (known: DEBUG, INFO, WARNING, ERROR, CRITICAL, FATAL)`);
  }
  return severity;
}
