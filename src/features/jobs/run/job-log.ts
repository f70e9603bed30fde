/**
 * The log of a job. The most recent lines are stored in Redis as JSON objects, and all lines go to the worker's log.
 * Logging never blocks or fails the task: lines logged in the same tick are written together, and a write error is
 * logged only once.
 */
import type { KeyValue } from '../../../backend/key-value.ts';
import { errorText, readMessage, readFields, withoutClashes } from '../../../log/normalize-args.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import { saferepr } from '../../../protocol/values/saferepr.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import type { TaskLogger } from '../../../tasks/outcome/task-logger.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Maximum length of a log message in characters. Longer messages are truncated. */
const MAX_CHARACTERS = 8_192;

export interface JobLogOptions {
  readonly key: string;
  readonly keep: { readonly logLines: number; readonly logSeconds: number };
  readonly values: () => KeyValue | Promise<KeyValue>;
  readonly logger: TaskLogger;
  /** Returns true for a line that an earlier run has written. Its promises resolve in order, and never reject. */
  readonly isRepeated?: ((line: string) => boolean | Promise<boolean>) | undefined;
}

export class JobLog implements TaskLogger {
  readonly #options: JobLogOptions;
  #waiting: string[] = [];
  #writing: Promise<void> | undefined;
  #deciding: Promise<void> | undefined;
  #hasWarned = false;

  constructor(options: JobLogOptions) {
    this.#options = options;
  }

  // These are properties, so that they work unbound, as in `.catch(task.log.error)`.
  readonly debug = (message: unknown, fields?: unknown): void => this.#add('debug', message, fields);
  readonly info = (message: unknown, fields?: unknown): void => this.#add('info', message, fields);
  readonly warn = (message: unknown, fields?: unknown): void => this.#add('warn', message, fields);
  readonly error = (message: unknown, fields?: unknown): void => this.#add('error', message, fields);

  /** Resolves when all lines logged so far have been written to Redis or dropped after an error. */
  async written(): Promise<void> {
    await this.#deciding;
    while (this.#writing !== undefined) await this.#writing;
  }

  #add(level: keyof TaskLogger, message: unknown, given: unknown): void {
    const timestamp = new Date().toISOString();
    const text = line(timestamp, level, readMessage(message), readFields(message, given));
    const add = (isRepeated: boolean): void => {
      if (isRepeated) return;
      this.#options.logger[level](message, given);
      this.#append(text);
    };
    const isRepeated = this.#options.isRepeated?.(text.replace(`"timestamp": "${timestamp}"`, '')) ?? false;
    if (typeof isRepeated === 'boolean') add(isRepeated);
    else this.#deciding = isRepeated.then(add);
  }

  #append(text: string): void {
    this.#waiting.push(text);
    const { logLines } = this.#options.keep;
    if (this.#waiting.length > logLines) this.#waiting.splice(0, this.#waiting.length - logLines);
    this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    // Let the caller's synchronous code finish first, so that consecutive log calls are written to Redis together.
    await Promise.resolve();
    const { key, keep, values, logger } = this.#options;
    while (this.#waiting.length > 0) {
      const lines = this.#waiting.splice(0);
      try {
        await (await values()).append(key, lines, keep.logLines, keep.logSeconds);
      } catch (error) {
        if (!this.#hasWarned) logger.warn(`the job's log ${key} could not be written`, { error });
        this.#hasWarned = true;
      }
    }
    this.#writing = undefined;
  }
}

function line(timestamp: string, level: string, message: string, { error, ...rest }: Fields): string {
  const fields = error === undefined ? rest : { ...rest, error: errorText(error) };
  const head = { timestamp, level: level.toUpperCase(), message: truncate(message) };
  try {
    const text = dumps({ ...withoutClashes(fields, Object.keys(head)), ...head });
    if (text.length <= MAX_CHARACTERS * 2) return text;
  } catch {
    // The fields cannot be serialized, so fall back to their Python repr below.
  }
  return dumps({ ...head, fields: truncate(saferepr(fields)) });
}

function truncate(text: string): string {
  return text.length <= MAX_CHARACTERS ? text : `${cutText(text, MAX_CHARACTERS)}...`;
}
