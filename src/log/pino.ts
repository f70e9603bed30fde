/** Adapts a pino logger to celeriac's Logger interface. winston.ts does the same for winston. */
import type { Logger } from '../log.ts';
import { createLogMethods } from './adapter.ts';
import { DESCRIBED_ERROR } from './normalize-args.ts';
import type { LogMethod } from './levels.ts';

type PinoMethod = (fields: object, message: string) => void;

export interface PinoLogger {
  readonly debug: PinoMethod;
  readonly info: PinoMethod;
  readonly warn: PinoMethod;
  readonly error: PinoMethod;
  readonly fatal: PinoMethod;
  child(fields: object): PinoLogger;
  isLevelEnabled(level: string): boolean;
  flush?(done: (error?: Error) => void): void;
}

const METHODS = ['debug', 'info', 'warn', 'error', 'fatal', 'child', 'isLevelEnabled'] as const;

export function isPino(value: unknown): value is PinoLogger {
  if (typeof value !== 'object' || value === null) return false;
  return METHODS.every((method) => typeof (value as Record<string, unknown>)[method] === 'function');
}

export function fromPino(pino: PinoLogger): Logger {
  const levelOf = (method: LogMethod): Exclude<LogMethod, 'critical'> | 'fatal' =>
    method === 'critical' ? 'fatal' : method;
  return {
    // Pass the error under the name `err`, because that is the field for which pino logs an error's type and stack.
    ...createLogMethods((method, message, fields, error) => {
      const { [DESCRIBED_ERROR]: described, ...others } = fields as { readonly [DESCRIBED_ERROR]?: Error };
      const err = error ?? described;
      pino[levelOf(method)](err === undefined ? others : { ...others, err }, message);
    }),
    child: (fields) => fromPino(pino.child(fields)),
    isEnabled: (method) => pino.isLevelEnabled(levelOf(method)),
  };
}
