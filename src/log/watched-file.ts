/**
 * A log file that is reopened after it is moved or deleted, so that logrotate needs no signal. It can also rotate
 * itself by size. Counterparts: Python's WatchedFileHandler, which `celery worker -f` uses, and RotatingFileHandler.
 */

import { closeSync, existsSync, fstatSync, openSync, renameSync, statSync, writeSync, type Stats } from 'node:fs';
import { resolve } from 'node:path';
import { fileErrorReason } from '../util/system/file-errors.ts';
import { ConfigError } from '../errors.ts';

export interface Rotation {
  readonly maxBytes?: number;
  readonly backupCount?: number;
}

/** Writes directly to file descriptor 2, because `process.stderr` may be redirected into this log. */
function writeToStderr(text: string): void {
  try {
    writeSync(2, `${text}\n`);
  } catch {
    // stderr is closed, so the message cannot be reported.
  }
}

export class WatchedFile {
  readonly #path: string;
  readonly #maxBytes: number;
  readonly #backupCount: number;
  readonly #report: (text: string) => void;
  #descriptor: number;
  /** Identifies the open file. */
  #opened: Pick<Stats, 'dev' | 'ino'>;
  /** The file size at the last check. */
  #bytes = 0;
  /** Lines lost since the file became unwritable. */
  #lost = 0;
  #cannotRotate = false;

  /** Always true, because writes are synchronous and nothing is buffered. */
  readonly hasRoom = true;

  /** @throws ConfigError when the file cannot be opened for appending. */
  constructor(path: string, { maxBytes = 0, backupCount = 5 }: Rotation = {}, report = writeToStderr) {
    this.#maxBytes = maxBytes > 0 ? maxBytes : Infinity;
    this.#backupCount = Math.max(1, backupCount);
    this.#report = report;
    // Make the path absolute now. It is looked up again before every write, and by then a task may have changed the
    // working directory.
    this.#path = resolve(path);
    try {
      this.#descriptor = openSync(path, 'a');
      this.#opened = fstatSync(this.#descriptor);
    } catch (error) {
      throw new ConfigError(`cannot write the log file "${path}": ${fileErrorReason(error)}`, { cause: error });
    }
  }

  /** Writes synchronously, so that the last lines before a crash are not lost. */
  write(text: string): void {
    try {
      // Switch to a new file if logrotate has moved the old one. This is checked before every line, because logrotate
      // may compress and delete the old file right away, and lines written to it would be lost.
      this.#followPath();
      if (this.#maxBytes !== Infinity) this.#rotateIfFull(Buffer.byteLength(text));
      writeSync(this.#descriptor, text);
      if (this.#lost > 0) this.#report(`The log file ${this.#path} can be written again; ${this.#lost} lines are lost`);
      this.#lost = 0;
    } catch (error) {
      // A write error, such as a full disk, must not stop the worker. Drop the line and count it. Only the first error
      // in a row is reported.
      if (this.#lost === 0) {
        this.#report(
          `The log file ${this.#path} cannot be written, so its lines are lost: ${(error as Error).message}`,
        );
      }
      this.#lost += 1;
    }
  }

  async finish(): Promise<void> {
    closeSync(this.#descriptor);
  }

  /**
   * Keeps the old file if the path cannot be opened, as when logrotate has created the new file but not yet changed its
   * owner. @throws if the old file has been deleted too.
   */
  #followPath(): void {
    try {
      this.#checkFile();
    } catch (error) {
      if (fstatSync(this.#descriptor).nlink === 0) throw error;
    }
  }

  /** Reopens the path if it now refers to a different file, and updates the size. Devices and pipes count as empty. */
  #checkFile(): void {
    let file = statSync(this.#path, { throwIfNoEntry: false });
    if (file?.ino !== this.#opened.ino || file.dev !== this.#opened.dev) {
      const descriptor = openSync(this.#path, 'a');
      closeSync(this.#descriptor);
      this.#descriptor = descriptor;
      file = this.#opened = fstatSync(descriptor);
    }
    this.#bytes = file.isFile() ? file.size : 0;
  }

  #rotateIfFull(bytes: number): void {
    if (this.#bytes === 0 || this.#bytes + bytes <= this.#maxBytes) return;
    try {
      this.#rotate();
      this.#cannotRotate = false;
    } catch (error) {
      if (!this.#cannotRotate) {
        this.#report(`The log file ${this.#path} cannot be rotated, so it grows: ${(error as Error).message}`);
      }
      this.#cannotRotate = true;
    }
    this.#checkFile();
  }

  /**
   * Shifts backups only up to the first unused number, so that a repeatedly failing rotation does not overwrite
   * backups.
   */
  #rotate(): void {
    const nameOf = (number: number): string => (number === 0 ? this.#path : `${this.#path}.${number}`);
    let last = 1;
    while (last < this.#backupCount && existsSync(nameOf(last))) last += 1;
    for (let number = last; number > 0; number--) renameSync(nameOf(number - 1), nameOf(number));
  }
}
