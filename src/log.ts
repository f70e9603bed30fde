/**
 * What celeriac logs through. Counterparts: celery/app/log.py and celery/utils/log.py, 5.6.3. A call below the level
 * costs one comparison; text that is dear to make is made only after asking isEnabled.
 */

import { lineStyle, wantsColour, type Templates } from './log/format.ts';
import { readFields, readMessage } from './log/normalize-args.ts';
import { SEVERITY, severityOf, type LogLevel, type LogMethod } from './log/levels.ts';
import { PatientOutput } from './log/bounded-stderr.ts';
import { WatchedFile } from './log/watched-file.ts';
import { LogWriter, type Output } from './log/writer.ts';

export { type LogLevel, type LogMethod } from './log/levels.ts';
export { SAID } from './log/normalize-args.ts';
export { HIDDEN, sentences } from './log/celery-log-lines.ts';

/** Beside the text, and printed behind it; `error` (an Error) stands with its stack under the line. */
export type LogFields = Readonly<Record<string, unknown>>;

/**
 * Loggers of celeriac's own take what was thrown in either place, too: `logger.error(error)`, `logger.error('x', error)`.
 */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  critical(message: string, fields?: LogFields): void;
  /** A logger that adds these fields to each line; with `task_name` and `task_id` it writes in the format for tasks. */
  child(fields: LogFields): Logger;
  /** Whether lines of this level are written; ask before making a dear text. */
  isEnabled(level: LogMethod): boolean;
}

/** The logger createLogger makes, which its owner ends. */
export interface RootLogger extends Logger {
  setLevel(level: LogLevel | number): void;
  /** Writes what is pending and closes the log file. Idempotent. */
  close(): Promise<void>;
}

export interface LogOptions extends Templates {
  /** Lines below are dropped. Celery's names in any case, or Python's numbers. @defaultValue 'warning' */
  readonly level?: LogLevel | Uppercase<LogLevel> | number;
  /** The level of loggers of tasks, those with `task_name` and `task_id`. @defaultValue the level */
  readonly taskLevel?: string | number;
  /** A file to append to. @defaultValue the standard error, as Celery */
  readonly file?: string;
  /** Rotates the file before it grows beyond this size. @defaultValue 0: never */
  readonly maxBytes?: number;
  /** How many rotated files are kept: `file.1` is the newest. @defaultValue 5 */
  readonly backupCount?: number;
  /** false: never colours. Else on a terminal only, and never against NO_COLOR. @defaultValue true */
  readonly color?: boolean;
  /** %(processName)s. @defaultValue 'MainProcess' */
  readonly processName?: string;
  /** Instead of the standard error. */
  readonly stream?: NodeJS.WritableStream & { readonly isTTY?: boolean };
}

/** @throws ConfigError for an unknown level, an unknown name in a format, or a file that cannot be written. */
export function createLogger(options: LogOptions = {}): RootLogger {
  return new CeleriacRootLogger(options);
}

/** Among the fields of a logger: whose lines they are, where another process writes them for it. Never printed itself. */
export const PROCESS = Symbol('celeriac.process');

export interface LogProcess {
  /** %(processName)s. */
  readonly name: string;
  /** %(process)s. */
  readonly pid: number;
}

/** The writing end that a logger and all its children share. */
class Sink {
  threshold: number;
  /** Log level of task loggers; null: the same as `threshold`. */
  readonly taskThreshold: number | null;
  readonly #processName: string;
  readonly #output: Output;
  readonly #writer: LogWriter;
  /** Lines that found no room. */
  #lost = 0;
  #closed: Promise<void> | undefined;

  constructor(options: LogOptions) {
    this.threshold = severityOf(options.level ?? 'warning');
    this.taskThreshold = options.taskLevel === undefined ? null : severityOf(options.taskLevel);
    this.#processName = options.processName ?? 'MainProcess';
    const { file, stream = process.stderr } = options;
    const style = lineStyle(options, file === undefined && options.color !== false && wantsColour(stream));
    this.#output = file === undefined ? new PatientOutput(stream) : new WatchedFile(file, options);
    this.#writer = new LogWriter(style, this.#output);
  }

  /** Once closed, lines are dropped: what is told at the very end must not end the process in its own way. */
  write(level: LogMethod, message: string, fields: LogFields, isTask: boolean): void {
    if (this.#closed !== undefined) return;
    if (!this.#output.hasRoom) {
      this.#lost += 1;
      return;
    }
    if (this.#lost > 0) this.#tellOfLost();
    this.#put(level, message, fields, isTask);
  }

  #put(level: LogMethod, message: string, fields: LogFields, isTask: boolean): void {
    const by = (fields as { readonly [PROCESS]?: LogProcess })[PROCESS];
    const processName = by?.name ?? this.#processName;
    const pid = by?.pid ?? process.pid;
    this.#writer.write({ timeMs: Date.now(), level, message, fields, processName, pid, isTask });
  }

  close(): Promise<void> {
    if (this.#lost > 0) this.#tellOfLost();
    this.#closed ??= this.#output.finish();
    return this.#closed;
  }

  #tellOfLost(): void {
    const count = this.#lost;
    this.#lost = 0;
    this.#put('warn', `${count} lines of this log are lost: whoever reads it stood still`, {}, false);
  }
}

const NONE: LogFields = {};

class CeleriacLogger implements Logger {
  protected readonly sink: Sink;
  readonly #fields: LogFields;
  readonly #hasFields: boolean;
  readonly #isTask: boolean;

  constructor(sink: Sink, fields: LogFields) {
    this.sink = sink;
    this.#fields = fields;
    this.#hasFields = Reflect.ownKeys(fields).length > 0;
    this.#isTask = typeof fields.task_name === 'string' && typeof fields.task_id === 'string';
  }

  debug(message: string, fields: LogFields = NONE): void {
    if (SEVERITY.debug >= this.#threshold) this.#write('debug', message, fields);
  }

  info(message: string, fields: LogFields = NONE): void {
    if (SEVERITY.info >= this.#threshold) this.#write('info', message, fields);
  }

  warn(message: string, fields: LogFields = NONE): void {
    if (SEVERITY.warn >= this.#threshold) this.#write('warn', message, fields);
  }

  error(message: string, fields: LogFields = NONE): void {
    if (SEVERITY.error >= this.#threshold) this.#write('error', message, fields);
  }

  critical(message: string, fields: LogFields = NONE): void {
    if (SEVERITY.critical >= this.#threshold) this.#write('critical', message, fields);
  }

  child(fields: LogFields): Logger {
    return new CeleriacLogger(this.sink, { ...this.#fields, ...fields });
  }

  isEnabled(level: LogMethod): boolean {
    return SEVERITY[level] >= this.#threshold;
  }

  get #threshold(): number {
    return (this.#isTask ? this.sink.taskThreshold : null) ?? this.sink.threshold;
  }

  /** `message` and `given` may be anything: programs in JavaScript call this. */
  #write(level: LogMethod, message: unknown, given: unknown): void {
    const fields = readFields(message, given);
    const all = this.#hasFields ? { ...this.#fields, ...fields } : fields;
    this.sink.write(level, readMessage(message), all, this.#isTask);
  }
}

class CeleriacRootLogger extends CeleriacLogger implements RootLogger {
  constructor(options: LogOptions) {
    super(new Sink(options), NONE);
  }

  setLevel(level: LogLevel | number): void {
    this.sink.threshold = severityOf(level);
  }

  close(): Promise<void> {
    return this.sink.close();
  }
}
