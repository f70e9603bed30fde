/**
 * Adapts a winston logger to celeriac's Logger interface. Its own transports, formats and levels apply. The logger is
 * detected by its methods, so this file never imports winston.
 */
import type { Logger } from '../log.ts';
import { innerErrors } from '../util/values/inner-errors.ts';
import { createLogMethods, hasMethods } from './adapter.ts';
import type { LogMethod } from './levels.ts';
import { readFields, taskFieldsIn, withoutClashes } from './normalize-args.ts';

/** The members of a winston logger that celeriac uses. Any winston logger has them. */
export interface WinstonLogger {
  /** The logger's level names, from which celeriac picks those that match Celery's levels. */
  readonly levels: Readonly<Record<string, number>>;
  /** Writes one line. The entry also contains the line's fields. */
  log(entry: { readonly level: string; readonly message: string }): unknown;
  /** Returns a logger that adds these fields, such as a task's id, to each line. */
  child(fields: object): WinstonLogger;
  /** Returns true if lines of this level are written. */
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

const OWN_NAMES = ['level', 'message', 'timestamp'];

export function isWinston(value: unknown): value is WinstonLogger {
  return hasMethods(value, ['log', 'child', 'isLevelEnabled']) && typeof value['levels'] === 'object';
}

export function fromWinston(winston: WinstonLogger, own = OWN_NAMES): Logger {
  const levelOf = (method: LogMethod): string =>
    NAMES[method].find((name) => Object.hasOwn(winston.levels, name)) ?? method;
  return {
    ...createLogMethods((method, message, fields, error) => {
      // Pass an Error as its stack text in the field `stack`. winston's formats print that, but would print the Error
      // object itself as `{}`.
      const thrown =
        error instanceof Error
          ? { stack: error.stack && error.stack + innerErrors(error) }
          : error === undefined
            ? {}
            : { error };
      winston.log({ ...withoutClashes(fields, own), ...thrown, level: levelOf(method), message });
    }),
    child: (fields) =>
      fromWinston(winston.child(withoutClashes(readFields('', fields), own)), [...own, ...taskFieldsIn(fields)]),
    isEnabled: (method) => winston.isLevelEnabled(levelOf(method)),
  };
}
