/** A logger that an application can supply: a winston logger, a pino logger, or any object that implements `Logger`. */
import type { Logger } from '../log.ts';
import { createLogMethods, hasMethods } from './adapter.ts';
import { IS_BUILT_IN, readFields, taskFieldsIn, withoutClashes } from './normalize-args.ts';
import { fromPino, isPino, type PinoLogger } from './pino.ts';
import { fromWinston, isWinston, type WinstonLogger } from './winston.ts';

/** A logger that you can give to celeriac in place of its own. */
export type CustomLogger = Logger | WinstonLogger | PinoLogger;

export function adaptLogger(logger: CustomLogger): Logger {
  if (isWinston(logger)) return fromWinston(logger);
  return isPino(logger) ? fromPino(logger) : masking(logger);
}

/** The loggers of `createLogger` mask their lines themselves. */
function masking(logger: Logger, own: readonly string[] = []): Logger {
  if (IS_BUILT_IN in logger) return logger;
  return {
    ...createLogMethods((method, message, fields, error) =>
      logger[method](message, withoutClashes(error === undefined ? fields : { ...fields, error }, own)),
    ),
    child: (fields) => masking(logger.child(readFields('', fields)), [...own, ...taskFieldsIn(fields)]),
    isEnabled: (method) => logger.isEnabled(method),
  };
}

export function isCustomLogger(value: unknown): value is CustomLogger {
  const methods = ['debug', 'info', 'warn', 'error', 'critical', 'child', 'isEnabled'];
  return isWinston(value) || isPino(value) || hasMethods(value, methods);
}
