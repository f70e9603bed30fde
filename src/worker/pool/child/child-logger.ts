/**
 * The logger used in a pool's child process or thread. It forwards each line to the worker, which writes all lines to
 * one log in order.
 */
import {
  errorNameAndMessage,
  errorText,
  fieldsToJson,
  readMessage,
  readFields,
  taskFieldsIn,
  withoutClashes,
} from '../../../log/normalize-args.ts';
import { SEVERITY, type LogMethod } from '../../../log/levels.ts';
import type { LogFields, Logger } from '../../../log.ts';
import { FRAME, type Frame } from '../wire/frames.ts';

export interface ChildLoggerOptions {
  readonly send: (frame: Frame) => void;
  readonly levels: readonly LogMethod[];
  readonly taskLevels: readonly LogMethod[];
}

export class ChildLogger implements Logger {
  readonly #options: ChildLoggerOptions;
  readonly #fields: LogFields;
  readonly #levels: readonly LogMethod[];
  readonly #isTask: boolean;

  constructor(options: ChildLoggerOptions, fields: LogFields = {}) {
    this.#options = options;
    this.#fields = fields;
    this.#isTask = typeof fields.task_name === 'string' && typeof fields.task_id === 'string';
    this.#levels = this.#isTask ? options.taskLevels : options.levels;
  }

  // These are properties, so that they work unbound, as in `.catch(task.logger.error)`.
  readonly debug = (message: string, fields?: LogFields): void => this.#write('debug', message, fields);
  readonly info = (message: string, fields?: LogFields): void => this.#write('info', message, fields);
  readonly warn = (message: string, fields?: LogFields): void => this.#write('warn', message, fields);
  readonly error = (message: string, fields?: LogFields): void => this.#write('error', message, fields);
  readonly critical = (message: string, fields?: LogFields): void => this.#write('critical', message, fields);

  child(fields: LogFields): Logger {
    return new ChildLogger(this.#options, { ...this.#fields, ...readFields('', fields) });
  }

  isEnabled(level: LogMethod): boolean {
    return this.#levels.includes(level);
  }

  #write(level: LogMethod, message: unknown, given: unknown): void {
    if (!this.isEnabled(level)) return;
    const head: ChildLine = [level, readMessage(message), this.#isTask];
    const added = withoutClashes(readFields(message, given), taskFieldsIn(this.#fields));
    const { error, ...rest } = { ...this.#fields, ...added };
    const fields = error === undefined ? rest : { ...rest, error: [...errorNameAndMessage(error), errorText(error)] };
    this.#options.send({ kind: FRAME.log, seq: 0, head: JSON.stringify(head), body: fieldsToJson(fields) });
  }
}

/**
 * A log line sent from a child to the worker. `isTask` is true if a task logged it, in which case it is printed with
 * the task's name and id.
 */
export type ChildLine = readonly [level: LogMethod, message: string, isTask: boolean];

/** Returns the log levels that are enabled for a logger. */
export function enabledLevels(logger: Logger): LogMethod[] {
  return (Object.keys(SEVERITY) as LogMethod[]).filter((level) => logger.isEnabled(level));
}
