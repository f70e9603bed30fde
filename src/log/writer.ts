/**
 * Writes the records of a logger and its children through winston, using Celery's formats (format.ts) and one custom
 * transport.
 *
 * winston's `Stream` and `File` transports are not used because they buffer without limit when the reader or disk
 * stalls. `File` also writes asynchronously, so a crash would lose the last lines.
 */
import type { Logger as Winston } from 'winston';
import { winston } from '../util/packages.cjs';
import { celeryFormat, LINE, type LineStyle, type LogRecord } from './format.ts';
import type { LogMethod } from './levels.ts';

export interface Output {
  /** False while the output's buffer is full. */
  readonly hasRoom: boolean;
  write(text: string): unknown;
  /** Flushes pending output. */
  finish(): Promise<void>;
}

/** In winston, a lower number is more severe. */
const LEVELS: Readonly<Record<LogMethod, number>> = { critical: 0, error: 1, warn: 2, info: 3, debug: 4 };

export class LogWriter {
  readonly #style: LineStyle;
  readonly #output: Output;
  #winston: Winston | undefined;

  constructor(style: LineStyle, output: Output) {
    this.#style = style;
    this.#output = output;
  }

  write(record: LogRecord): void {
    try {
      // Load winston lazily, because most programs that only send tasks never log.
      this.#winston ??= this.#open();
    } catch {
      // Loading the winston module fails if the process has run out of file descriptors. Format and write the log line
      // directly instead of losing it, because it may explain why they ran out.
      this.#output.write(`${this.#style.render(record)}\n`);
      return;
    }
    this.#winston.log(record);
  }

  #open(): Winston {
    const { createLogger, format, Transport } = winston();
    const transport = new Transport({
      log: (info: { readonly [LINE]: string }, next) => {
        this.#output.write(`${info[LINE]}\n`);
        next();
      },
    });
    // Set winston to the lowest level, so that it drops nothing. celeriac's logger has already applied the configured
    // log level.
    return createLogger({
      levels: LEVELS,
      level: 'debug',
      format: celeryFormat(format, this.#style),
      transports: [transport],
    });
  }
}
