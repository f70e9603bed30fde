/**
 * Standard error for the log, which may be a pipe whose reader is slow. What the reader has not taken yet waits in the
 * memory of this process, so it is bounded: further lines are counted instead of kept. And it has to leave before the
 * process ends, since process.exit() waits for nothing.
 */
import { Writable } from 'node:stream';
import { setTimeout } from '../util/async/timers.ts';

/** Lines of some minutes under load. */
const MOST_WAITING_BYTES = 8 * 1024 * 1024;
/** The reader of a process that ends has as long for each line. */
const STANDSTILL_MS = 3_000;

/** Marks a stream whose errors are handled, for all copies of this module in the process. */
const SILENCED = Symbol.for('celeriac.silenced');

export class PatientOutput extends Writable {
  readonly #target: NodeJS.WritableStream;
  readonly #mostBytes: number;
  #written = 0;
  #isFull = false;

  constructor(target: NodeJS.WritableStream, mostBytes = MOST_WAITING_BYTES) {
    super({ decodeStrings: false });
    this.#target = target;
    this.#mostBytes = mostBytes;
    if (!Reflect.has(target, SILENCED)) {
      Reflect.set(target, SILENCED, true);
      // A reader that has gone is no reason to end the process.
      target.on('error', () => undefined);
    }
  }

  /** Once it was full, only when half of it has left: what is missing is told of in one place, not between all lines. */
  get hasRoom(): boolean {
    this.#isFull = this.writableLength >= (this.#isFull ? this.#mostBytes / 2 : this.#mostBytes);
    return !this.#isFull;
  }

  /** One at a time, so that what waits is counted here. A reader that has gone is no reason to fail. */
  override _write(chunk: string | Buffer, _encoding: BufferEncoding, done: () => void): void {
    let isDone = false;
    const next = (): void => {
      if (isDone) return;
      isDone = true;
      this.#written += 1;
      done();
    };
    this.#target.write(chunk, next);
    // Most often it has left already. Lines of one turn of the event loop must not wait for the next: a crash may come first.
    if ((this.#target as Partial<Writable>).writableLength === 0) next();
  }

  /** Settles when all has left, or the reader stands still. */
  async finish(standstillMs = STANDSTILL_MS): Promise<void> {
    const finished = new Promise<void>((resolve) => {
      this.end(() => resolve());
    });
    let before: number;
    do {
      before = this.#written;
      let timer: NodeJS.Timeout | undefined;
      await Promise.race([finished, new Promise<void>((resolve) => (timer = setTimeout(resolve, standstillMs)))]);
      clearTimeout(timer);
    } while (!this.writableFinished && this.#written > before);
  }
}
