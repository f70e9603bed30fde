/** Code shared by the adapters for third-party loggers (winston and pino). */
import type { LogFields, Logger } from '../log.ts';
import { readFields, readMessage } from './normalize-args.ts';
import type { LogMethod } from './levels.ts';

type Write = (method: LogMethod, message: string, fields: LogFields, error: unknown) => void;

/**
 * Creates one log method per level. Each method normalizes its arguments and calls `write` with a string message, the
 * fields, and the error as a separate argument.
 */
export function createLogMethods(write: Write): Pick<Logger, LogMethod> {
  const methodOf =
    (method: LogMethod) =>
    (message: unknown, fields?: LogFields): void => {
      const { error, ...others } = readFields(message, fields);
      write(method, readMessage(message), others, error);
    };
  return {
    debug: methodOf('debug'),
    info: methodOf('info'),
    warn: methodOf('warn'),
    error: methodOf('error'),
    critical: methodOf('critical'),
  };
}

export function hasMethods(value: unknown, names: readonly string[]): value is Readonly<Record<string, unknown>> {
  return (
    typeof value === 'object' && value !== null && names.every((name) => typeof Reflect.get(value, name) === 'function')
  );
}
