/** What the adapters of other packages' loggers have in common. */
import type { LogFields, Logger } from '../log.ts';
import { readFields, readMessage } from './normalize-args.ts';
import type { LogMethod } from './levels.ts';

type Write = (method: LogMethod, message: string, fields: object, error: unknown) => void;

/** The methods by level: whatever a program gives them, `write` gets a text, and the error apart from the other fields. */
export function methodsOver(write: Write): Pick<Logger, LogMethod> {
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
