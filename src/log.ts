/**
 * celeriac's logger. Counterparts: celery/app/log.py and celery/utils/log.py, 5.6.3.
 *
 * A call below the log level costs one comparison. Callers check `isEnabled` before they build an expensive message.
 */

import { lineStyle, supportsColor, type Templates } from './log/format.ts';
import { IS_BUILT_IN, readMessage, readFields, taskFieldsIn, withoutClashes } from './log/normalize-args.ts';
import { SEVERITY, severityOf, type LogLevel, type LogMethod } from './log/levels.ts';
import { BoundedStderr } from './log/bounded-stderr.ts';
import { WatchedFile } from './log/watched-file.ts';
import { LogWriter, type Output } from './log/writer.ts';

export { type LogLevel, type LogMethod } from './log/levels.ts';
export { JSON_ONLY } from './log/normalize-args.ts';
export { HIDDEN, logLines as sentences } from './log/celery-log-lines.ts';

/**
 * Structured fields, printed after the log message. An Error in the `error` field is printed with its stack on the
 * following lines.
 */
export type LogFields = Readonly<Record<string, unknown>>;

/**
 * A logger. celeriac's built-in loggers also accept an error as either argument: `logger.error(error)` or
 * `logger.error('x', error)`.
 */
export interface Logger {
  /** Logs details that help to find a fault. */
  debug(message: string, fields?: LogFields): void;
  /** Logs a normal event. */
  info(message: string, fields?: LogFields): void;
  /** Logs something unexpected that does not stop the work. */
  warn(message: string, fields?: LogFields): void;
  /** Logs a failure of one operation. */
  error(message: string, fields?: LogFields): void;
  /** Logs a failure after which the process may not be able to continue. */
  critical(message: string, fields?: LogFields): void;
  /**
   * Returns a logger that adds these fields to every line. If they include `task_name` and `task_id`, it uses the task
   * log format.
   */
  child(fields: LogFields): Logger;
  /** Returns true if this level is logged. Check it before building an expensive message. */
  isEnabled(level: LogMethod): boolean;
}

/** The logger returned by `createLogger`. The caller is responsible for closing it. */
export interface RootLogger extends Logger {
  /** Changes the minimum level to log, given as a name or as a Python level number. */
  setLevel(level: LogLevel | number): void;
  /** Flushes pending lines and closes the log file. Idempotent. */
  close(): Promise<void>;
}

/** Options of `createLogger`: the level, the destination and the format. */
export interface LogOptions extends Templates {
  /** Minimum level to log: a Celery level name (case-insensitive) or a Python level number. @defaultValue 'warning' */
  readonly level?: LogLevel | Uppercase<LogLevel> | number;
  /**
   * Minimum level for task loggers, which have the fields `task_name` and `task_id`.
   * @defaultValue the value of `level`
   */
  readonly taskLevel?: string | number;
  /** Path of a log file to append to. @defaultValue stderr, as in Celery */
  readonly file?: string;
  /** Rotates the log file before it exceeds this size in bytes. @defaultValue 0 (no rotation) */
  readonly maxBytes?: number;
  /** Number of rotated files to keep, at least 1. `file.1` is the newest. @defaultValue 5 */
  readonly backupCount?: number;
  /**
   * Set to false to disable colors. Otherwise colors are used if the output is a terminal, NO_COLOR is not set, TERM is
   * not `dumb`, and the format is not JSON.
   * @defaultValue true
   */
  readonly color?: boolean;
  /** The value of `%(processName)s` in log formats. @defaultValue 'MainProcess' */
  readonly processName?: string;
  /** A stream to write to instead of stderr. */
  readonly stream?: NodeJS.WritableStream & { readonly isTTY?: boolean };
}

/**
 * Creates a logger.
 *
 * @throws ConfigError if the level is unknown, a format contains a misspelled name, or the file is not writable.
 */
export function createLogger(options: LogOptions = {}): RootLogger {
  return new CeleriacRootLogger(options);
}

/**
 * Key of a log field that names the process where a line originated. It is set when another process writes the line,
 * such as the worker for a pool child. It supplies the line's process name and pid, and is not printed as a field.
 */
export const PROCESS = Symbol('celeriac.process');

export interface LogProcess {
  /** The value of `%(processName)s` in log formats. */
  readonly name: string;
  /** The value of `%(process)s` in log formats. */
  readonly pid: number;
}

/** The output shared by a logger and all its child loggers. */
class Sink {
  threshold: number;
  /** Minimum numeric level of the lines that tasks log, or null to use `threshold` for them too. */
  readonly taskThreshold: number | null;
  readonly #processName: string;
  readonly #output: Output;
  readonly #writer: LogWriter;
  /** Number of lines dropped because the output buffer was full. */
  #dropped = 0;
  #closed: Promise<void> | undefined;

  constructor(options: LogOptions) {
    this.threshold = severityOf(options.level ?? 'warning');
    this.taskThreshold = options.taskLevel === undefined ? null : severityOf(options.taskLevel);
    this.#processName = options.processName ?? 'MainProcess';
    const { file, stream = process.stderr } = options;
    const style = lineStyle(options, file === undefined && options.color !== false && supportsColor(stream));
    this.#output = file === undefined ? new BoundedStderr(stream) : new WatchedFile(file, options);
    this.#writer = new LogWriter(style, this.#output);
  }

  /**
   * Writes a line. After `close()`, lines are silently dropped, so that logging during shutdown cannot crash the
   * process.
   */
  write(level: LogMethod, message: string, fields: LogFields, isTask: boolean): void {
    if (this.#closed !== undefined) return;
    if (!this.#output.hasRoom) {
      this.#dropped += 1;
      return;
    }
    if (this.#dropped > 0) this.#reportDropped();
    this.#put(level, message, fields, isTask);
  }

  #put(level: LogMethod, message: string, fields: LogFields, isTask: boolean): void {
    const origin = (fields as { readonly [PROCESS]?: LogProcess })[PROCESS];
    const processName = origin?.name ?? this.#processName;
    const pid = origin?.pid ?? process.pid;
    this.#writer.write({ timeMs: Date.now(), level, message, fields, processName, pid, isTask });
  }

  close(): Promise<void> {
    if (this.#dropped > 0) this.#reportDropped();
    this.#closed ??= this.#output.finish();
    return this.#closed;
  }

  #reportDropped(): void {
    const count = this.#dropped;
    this.#dropped = 0;
    this.#put('warn', `${count} log lines were dropped because the log reader stalled`, {}, false);
  }
}

const NONE: LogFields = {};

class CeleriacLogger implements Logger {
  readonly [IS_BUILT_IN] = true;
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

  // These are properties, so that they work unbound, as in `.catch(task.logger.error)`.
  readonly debug = (message: string, fields: LogFields = NONE): void => {
    if (SEVERITY.debug >= this.#threshold) this.#write('debug', message, fields);
  };

  readonly info = (message: string, fields: LogFields = NONE): void => {
    if (SEVERITY.info >= this.#threshold) this.#write('info', message, fields);
  };

  readonly warn = (message: string, fields: LogFields = NONE): void => {
    if (SEVERITY.warn >= this.#threshold) this.#write('warn', message, fields);
  };

  readonly error = (message: string, fields: LogFields = NONE): void => {
    if (SEVERITY.error >= this.#threshold) this.#write('error', message, fields);
  };

  readonly critical = (message: string, fields: LogFields = NONE): void => {
    if (SEVERITY.critical >= this.#threshold) this.#write('critical', message, fields);
  };

  child(fields: LogFields): Logger {
    return new CeleriacLogger(this.sink, { ...this.#fields, ...readFields('', fields) });
  }

  isEnabled(level: LogMethod): boolean {
    return SEVERITY[level] >= this.#threshold;
  }

  get #threshold(): number {
    return (this.#isTask ? this.sink.taskThreshold : null) ?? this.sink.threshold;
  }

  /** The arguments are typed `unknown` because JavaScript callers can pass any value. */
  #write(level: LogMethod, message: unknown, rawFields: unknown): void {
    const fields = readFields(message, rawFields);
    const all = this.#hasFields ? { ...this.#fields, ...withoutClashes(fields, taskFieldsIn(this.#fields)) } : fields;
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
