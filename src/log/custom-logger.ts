/** A logger that an application can supply: a winston logger, a pino logger, or any object that implements `Logger`. */
import type { Logger } from '../log.ts';
import { fromPino, isPino, type PinoLogger } from './pino.ts';
import { fromWinston, isWinston, type WinstonLogger } from './winston.ts';

export type UsersLogger = Logger | WinstonLogger | PinoLogger;

export function adoptLogger(given: UsersLogger): Logger {
  if (isWinston(given)) return fromWinston(given);
  return isPino(given) ? fromPino(given) : given;
}

export function isUsersLogger(value: unknown): value is UsersLogger {
  return isWinston(value) || isPino(value) || isLogger(value);
}

function isLogger(value: unknown): value is Logger {
  const methods = ['debug', 'info', 'warn', 'error', 'critical', 'child', 'isEnabled'];
  return (
    typeof value === 'object' &&
    value !== null &&
    methods.every((method) => typeof (value as Record<string, unknown>)[method] === 'function')
  );
}
