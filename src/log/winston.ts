/**
 * Adapts a winston logger to celeriac's Logger interface. Its own transports, formats and levels apply. The logger is
 * detected by its methods, so this file never imports winston.
 */
import type { Logger } from '../log.ts';
import { createLogMethods } from './adapter.ts';
import type { LogMethod } from './levels.ts';

export interface WinstonLogger {
  readonly levels: Readonly<Record<string, number>>;
  log(entry: { readonly level: string; readonly message: string }): unknown;
  child(fields: object): WinstonLogger;
  isLevelEnabled(level: string): boolean;
}

/**
 * For each celeriac log level, the names that it may have in a winston logger. They cover winston's `npm`, `syslog` and
 * `cli` level sets and common custom ones. The first name that the logger defines is used.
 */
const NAMES: Readonly<Record<LogMethod, readonly string[]>> = {
  debug: ['debug'],
  info: ['info'],
  warn: ['warn', 'warning'],
  error: ['error'],
  critical: ['critical', 'crit', 'fatal', 'error'],
};

export function isWinston(value: unknown): value is WinstonLogger {
  if (typeof value !== 'object' || value === null) return false;
  const { levels, log, child, isLevelEnabled } = value as Record<string, unknown>;
  return typeof levels === 'object' && [log, child, isLevelEnabled].every((method) => typeof method === 'function');
}

export function fromWinston(winston: WinstonLogger): Logger {
  const levelOf = (method: LogMethod): string =>
    NAMES[method].find((name) => Object.hasOwn(winston.levels, name)) ?? method;
  return {
    ...createLogMethods((method, message, fields, error) => {
      // Pass an Error as its stack text in the field `stack`. winston's formats print that, but would print the Error
      // object itself as `{}`.
      const thrown = error instanceof Error ? { stack: error.stack } : error === undefined ? {} : { error };
      // Pass everything in one object. With `log(level, message, fields)`, winston would append a field named `message`
      // to the text of the log message.
      winston.log({ ...fields, ...thrown, level: levelOf(method), message });
    }),
    child: (fields) => fromWinston(winston.child(fields)),
    isEnabled: (method) => winston.isLevelEnabled(levelOf(method)),
  };
}
