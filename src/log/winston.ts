/**
 * A logger of winston's in the place of celeriac's own: lines go to its transports, in its formats, where its levels let them
 * through. Known by its methods, so that winston itself is the user's and never loaded from here.
 */
import type { Logger } from '../log.ts';
import { methodsOver } from './adapter.ts';
import type { LogMethod } from './levels.ts';

export interface WinstonLogger {
  readonly levels: Readonly<Record<string, number>>;
  log(entry: { readonly level: string; readonly message: string }): unknown;
  child(fields: object): WinstonLogger;
  isLevelEnabled(level: string): boolean;
}

/** What levels are called in winston's own sets, `npm`, `syslog` and `cli`, and in many others; the first that is there. */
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
    ...methodsOver((method, message, fields, error) => {
      // Winston's formats print a `stack`, and an error among the fields as {}.
      const thrown = error instanceof Error ? { stack: error.stack } : error === undefined ? {} : { error };
      // One object: given a text and fields, winston glues a field named `message` to the text.
      winston.log({ ...fields, ...thrown, level: levelOf(method), message });
    }),
    child: (fields) => fromWinston(winston.child(fields)),
    isEnabled: (method) => winston.isLevelEnabled(levelOf(method)),
  };
}
