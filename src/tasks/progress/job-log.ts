/**
 * What a task logs for its job: the last lines are kept in Redis, one JSON object each, and the worker's log has all of
 * them. Writing never holds up or fails the task: lines of one turn travel together, and a list that cannot be written is
 * told once.
 */
import type { KeyValue } from '../../backend/key-value.ts';
import { errorText, readFields, readMessage } from '../../log/normalize-args.ts';
import { dumps } from '../../protocol/serializers/json.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import { cutText } from '../../util/values/cut-text.ts';
import type { TaskLogger } from '../outcome/task-logger.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Longer ones are cut: a log is no place for data. */
const MOST_CHARACTERS = 8_192;

export interface JobLogOptions {
  readonly key: string;
  readonly keep: { readonly logLines: number; readonly logSeconds: number };
  readonly values: () => KeyValue | Promise<KeyValue>;
  readonly logger: TaskLogger;
}

export class JobLog implements TaskLogger {
  readonly #options: JobLogOptions;
  #waiting: string[] = [];
  #writing: Promise<void> | undefined;
  #isTold = false;

  constructor(options: JobLogOptions) {
    this.#options = options;
  }

  debug(message: unknown, fields?: unknown): void {
    this.#add('debug', message, fields);
  }

  info(message: unknown, fields?: unknown): void {
    this.#add('info', message, fields);
  }

  warn(message: unknown, fields?: unknown): void {
    this.#add('warn', message, fields);
  }

  error(message: unknown, fields?: unknown): void {
    this.#add('error', message, fields);
  }

  /** Settles when all lines so far are in Redis, or given up. */
  async written(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
  }

  #add(level: keyof TaskLogger, message: unknown, given: unknown): void {
    this.#options.logger[level](message, given);
    this.#waiting.push(line(level, readMessage(message), readFields(message, given)));
    const { logLines } = this.#options.keep;
    if (this.#waiting.length > logLines) this.#waiting.splice(0, this.#waiting.length - logLines);
    this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    // Whatever this turn still logs goes along.
    await Promise.resolve();
    const { key, keep, values, logger } = this.#options;
    while (this.#waiting.length > 0) {
      const lines = this.#waiting.splice(0);
      try {
        await (await values()).append(key, lines, keep.logLines, keep.logSeconds);
      } catch (error) {
        if (!this.#isTold) logger.warn(`the job's log ${key} is not written`, { error });
        this.#isTold = true;
      }
    }
    this.#writing = undefined;
  }
}

function line(level: string, message: string, { error, ...rest }: Fields): string {
  const fields = error === undefined ? rest : { ...rest, error: errorText(error) };
  const head = { timestamp: new Date().toISOString(), level: level.toUpperCase(), message: cut(message) };
  try {
    const text = dumps({ ...fields, ...head });
    if (text.length <= MOST_CHARACTERS * 2) return text;
  } catch {
    // No data: shown as Python would print it.
  }
  return dumps({ ...head, fields: cut(saferepr(fields)) });
}

function cut(text: string): string {
  return text.length <= MOST_CHARACTERS ? text : `${cutText(text, MOST_CHARACTERS)}...`;
}
