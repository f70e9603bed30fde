/** Ends the waits for Redis when the worker stops, since Redis may never reply. */
import { WorkerShutdownError } from '../../../errors.ts';
import { asError } from '../../../redis/base/errors.ts';
import { setTimeout } from '../../../util/async/timers.ts';
import { TransientSet } from '../../../util/values/transient.ts';

export class ReplyWaits {
  readonly #signal: AbortSignal;
  /** The waits share one listener, because a signal searches all its listeners whenever one is added or removed. */
  readonly #onStop = new TransientSet<() => void>();

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener('abort', () => {
      for (const onStop of this.#onStop) onStop();
    });
  }

  /** Calls `send`, unless the worker has stopped. Rejects if there is no reply within `graceMs` of the stop. */
  unlessStopped<T>(send: () => Promise<T>, graceMs = 0): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      if (this.#signal.aborted) throw new WorkerShutdownError();
      let timer: NodeJS.Timeout | undefined;
      const onStop = (): void => {
        timer = setTimeout(() => reject(new WorkerShutdownError()), graceMs);
      };
      const end = (): void => {
        this.#onStop.delete(onStop);
        clearTimeout(timer);
      };
      this.#onStop.add(onStop);
      send().then(
        (value) => {
          end();
          resolve(value);
        },
        (error: unknown) => {
          end();
          reject(asError(error));
        },
      );
    });
  }
}
