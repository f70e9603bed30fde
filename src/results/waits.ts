/**
 * A set of waits that can be aborted together. Each wait has its own AbortSignal. One shared signal would get a
 * listener per wait, which triggers Node's listener warning and makes adding and removing listeners linear in time.
 */
export class Waits {
  readonly #pending = new Set<AbortController>();
  readonly #signal: AbortSignal | undefined;
  readonly #onAbort = (): void => this.abort(this.#signal?.reason);

  /** @param signal - aborts all waits when it is aborted. */
  constructor(signal: AbortSignal | undefined) {
    this.#signal = signal;
    signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  async add<Value>(wait: (signal: AbortSignal) => Promise<Value>): Promise<Value> {
    const controller = new AbortController();
    if (this.#signal?.aborted === true) controller.abort(this.#signal.reason);
    this.#pending.add(controller);
    try {
      return await wait(controller.signal);
    } finally {
      this.#pending.delete(controller);
    }
  }

  /** Aborts all pending waits. */
  abort(reason: unknown = new DOMException('This operation was aborted', 'AbortError')): void {
    this.#signal?.removeEventListener('abort', this.#onAbort);
    for (const controller of this.#pending) controller.abort(reason);
  }
}
