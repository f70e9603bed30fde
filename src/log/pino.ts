/** Adapts a pino logger to celeriac's Logger interface. winston.ts does the same for winston. */
import type { Logger } from '../log.ts';
import { createLogMethods, hasMethods } from './adapter.ts';
import { DESCRIBED_ERROR, readFields, taskFieldsIn, withoutClashes } from './normalize-args.ts';
import type { LogMethod } from './levels.ts';

type PinoMethod = (fields: object, message: string) => void;

/** The methods of a pino logger that celeriac calls. Any pino logger has them. */
export interface PinoLogger {
  /** Receives Celery's level DEBUG. */
  readonly debug: PinoMethod;
  /** Receives Celery's level INFO. */
  readonly info: PinoMethod;
  /** Receives Celery's level WARNING. */
  readonly warn: PinoMethod;
  /** Receives Celery's level ERROR. */
  readonly error: PinoMethod;
  /** Receives Celery's level CRITICAL. */
  readonly fatal: PinoMethod;
  /** Returns a logger that adds these fields, such as a task's id, to each line. */
  child(fields: object): PinoLogger;
  /** Returns true if lines of this level are written. */
  isLevelEnabled(level: string): boolean;
  /** Writes buffered lines. celeriac calls it before the process ends. */
  flush?(done: (error?: Error) => void): void;
}

/** The names that pino writes itself. Its option `messageKey` is often set to `message`. */
const OWN_NAMES = ['level', 'time', 'pid', 'hostname', 'msg', 'message'];

export function isPino(value: unknown): value is PinoLogger {
  return hasMethods(value, ['debug', 'info', 'warn', 'error', 'fatal', 'child', 'isLevelEnabled']);
}

export function fromPino(pino: PinoLogger, own = OWN_NAMES): Logger {
  const levelOf = (method: LogMethod): Exclude<LogMethod, 'critical'> | 'fatal' =>
    method === 'critical' ? 'fatal' : method;
  return {
    // Pass the error under the name `err`, because that is the field for which pino logs an error's type and stack.
    ...createLogMethods((method, message, fields, error) => {
      const { [DESCRIBED_ERROR]: described, ...others } = withoutClashes(fields, own) as {
        readonly [DESCRIBED_ERROR]?: Error;
      };
      const err = error ?? described;
      pino[levelOf(method)](err === undefined ? others : { ...others, err }, message);
    }),
    child: (fields) =>
      fromPino(pino.child(withoutClashes(readFields('', fields), own)), [...own, ...taskFieldsIn(fields)]),
    isEnabled: (method) => pino.isLevelEnabled(levelOf(method)),
  };
}
