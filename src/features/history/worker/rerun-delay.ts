/**
 * Makes reruns of a task wait while this worker settles its failure (features/history/rerun-lock.ts). A caller can then ask for a
 * rerun as soon as it sees FAILURE.
 */
import type { HistoryKeys } from '../keys.ts';
import { RerunLock } from '../rerun-lock.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { setTimeout } from '../../../util/async/timers.ts';

/** An outage of the broker must not keep a failure out of the result backend. No rerun can be sent then anyway. */
const MAX_WAIT_MS = 2000;

export class RerunDelay {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #delays = new WeakMap<object, { readonly lock: RerunLock; lastWrite?: Promise<void> }>();

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Must be awaited before FAILURE is stored. Never rejects. */
  begin(delivery: object, taskId: string): Promise<void> {
    const lock = new RerunLock(this.#redis, this.#keys, taskId);
    this.#delays.set(delivery, { lock });
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, MAX_WAIT_MS);
      const done = (): void => {
        clearTimeout(timer);
        resolve();
      };
      lock.seize().then(done, done);
    });
  }

  /** Makes the delay last at least until this write has finished. It must not reject. */
  include(delivery: object, write: Promise<void>): void {
    const delay = this.#delays.get(delivery);
    if (delay !== undefined) delay.lastWrite = write;
  }

  end(delivery: object): void {
    const delay = this.#delays.get(delivery);
    if (delay !== undefined) void Promise.resolve(delay.lastWrite).then(() => delay.lock.release());
  }
}
