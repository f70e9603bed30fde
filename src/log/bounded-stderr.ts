/**
 * A bounded buffer in front of stderr, which may be a pipe with a slow reader. Unread output accumulates in this
 * process's memory, so once the buffer is full, further lines are counted and dropped. The buffer must be flushed
 * before exit, because `process.exit()` does not wait for pending writes.
 */
import { Writable } from 'node:stream';
import { withTimeout } from '../util/async/with-timeout.ts';

/** Default buffer size, enough for a few minutes of logging under load. */
const MAX_BUFFERED_BYTES = 8 * 1024 * 1024;
/** On exit, flushing stops if the reader consumes no line for this long. */
const STALL_TIMEOUT_MS = 3_000;

/**
 * Marks a stream that already has an error handler. The symbol is shared by all copies of this module in the process.
 */
const SILENCED = Symbol.for('celeriac.silenced');

export class BoundedStderr extends Writable {
  readonly #target: NodeJS.WritableStream;
  readonly #maxBytes: number;
  #written = 0;
  #isFull = false;

  constructor(target: NodeJS.WritableStream, maxBytes = MAX_BUFFERED_BYTES) {
    super({ decodeStrings: false });
    this.#target = target;
    this.#maxBytes = maxBytes;
    if (!Reflect.has(target, SILENCED)) {
      Reflect.set(target, SILENCED, true);
      // Ignore errors such as EPIPE: a closed reader must not crash the process.
      target.on('error', () => undefined);
    }
  }

  /**
   * True if the buffer accepts more lines. Once full, it accepts none until it has drained to half. The dropped lines
   * then form one gap in the log with one warning, instead of many small gaps.
   */
  get hasRoom(): boolean {
    this.#isFull = this.writableLength >= (this.#isFull ? this.#maxBytes / 2 : this.#maxBytes);
    return !this.#isFull;
  }

  /**
   * Forwards one chunk to stderr at a time. Unwritten output therefore waits in this stream's buffer, whose size
   * `hasRoom` checks, instead of in stderr's. Write errors are ignored.
   */
  override _write(chunk: string | Buffer, _encoding: BufferEncoding, done: () => void): void {
    let isDone = false;
    const next = (): void => {
      if (isDone) return;
      isDone = true;
      this.#written += 1;
      done();
    };
    this.#target.write(chunk, next);
    // stderr usually writes synchronously, but calls the callback only on the next tick. If nothing is left in its
    // buffer, continue at once. Otherwise the following lines would wait here for that tick, and be lost if the process
    // crashed first.
    if ((this.#target as Partial<Writable>).writableLength === 0) next();
  }

  /** Ends the stream. Resolves when all output is flushed, or when the reader makes no progress within the timeout. */
  async finish(stallTimeoutMs = STALL_TIMEOUT_MS): Promise<void> {
    const finished = new Promise<void>((resolve) => {
      this.end(() => resolve());
    });
    let before: number;
    do {
      before = this.#written;
      await withTimeout(stallTimeoutMs, finished);
    } while (!this.writableFinished && this.#written > before);
  }
}
