/**
 * A set of waits that can be aborted together. Each wait has its own AbortSignal. One shared signal would get a
 * listener per wait, which triggers Node's listener warning and makes adding and removing listeners linear in time.
 */
export class Waits {
  readonly #open = new Set<AbortController>();
  readonly #signal: AbortSignal | undefined;
  readonly #end = (): void => this.end(this.#signal?.reason);

  /** @param signal - aborts all waits when it is aborted. */
  constructor(signal: AbortSignal | undefined) {
    this.#signal = signal;
    signal?.addEventListener('abort', this.#end, { once: true });
  }

  async add<Value>(wait: (signal: AbortSignal) => Promise<Value>): Promise<Value> {
    const controller = new AbortController();
    if (this.#signal?.aborted === true) controller.abort(this.#signal.reason);
    this.#open.add(controller);
    try {
      return await wait(controller.signal);
    } finally {
      this.#open.delete(controller);
    }
  }

  /** Aborts all pending waits. */
  end(reason: unknown = new DOMException('This operation was aborted', 'AbortError')): void {
    this.#signal?.removeEventListener('abort', this.#end);
    for (const controller of this.#open) controller.abort(reason);
  }
}
