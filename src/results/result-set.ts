/** A collection of results that can be awaited together. Counterpart: celery/result.py ResultSet, 5.6.3. */
import type { Backend } from '../backend/backend.ts';
import { FAILURE, READY_STATES, SUCCESS } from '../protocol/states.ts';
import {
  checkGetOptions,
  isUnbounded,
  seenReady,
  type GetOptions,
  type ResultBase,
  type ResultPorts,
  type RevokeOptions,
} from './result-base.ts';

/** The states of eager results, which no backend has. */
export const eagerStates = new WeakMap<object, string>();

/** Several results that can be awaited, revoked or forgotten together. */
export class ResultSet<Results extends readonly unknown[] = readonly unknown[]> {
  /** The result objects of the members, in their order. */
  readonly results: ResultBase[];
  /** @internal */
  protected readonly ports: ResultPorts;

  constructor(results: readonly ResultBase[], ports: ResultPorts) {
    this.results = [...results];
    this.ports = ports;
  }

  /** Number of members. */
  get length(): number {
    return this.results.length;
  }

  /** Iterates over the members' result objects, without waiting for them. */
  [Symbol.iterator](): Iterator<ResultBase> {
    return this.results[Symbol.iterator]();
  }

  /** Adds a result, unless the set already contains one with the same id. */
  add(result: ResultBase): void {
    if (!this.results.some(({ id }) => id === result.id)) this.results.push(result);
  }

  /**
   * Waits for all results and returns their values in order. Rejects as soon as one fails. See {@link AsyncResult.get}.
   */
  get(options: GetOptions = {}): Promise<Results> {
    return this.join(options);
  }

  /** Waits for all members with one `get()` each, and returns their values in order. Throws at the first failure. */
  async join(options: GetOptions = {}): Promise<Results> {
    checkGetOptions(options);
    if (isUnbounded(options)) this.refuseEndlessWait();
    const waits = new Waits(options);
    try {
      return (await Promise.all(this.results.map((result) => waits.add(result)))) as unknown as Results;
    } finally {
      // `Promise.all` rejects at the first failure but leaves the other `get()` calls waiting, so abort them.
      waits.abort();
    }
  }

  /** Yields `[result, value]` pairs in the order in which the tasks finish. It omits members that are added meanwhile. */
  async *iterate(options: GetOptions = {}): AsyncGenerator<[ResultBase, unknown], void> {
    checkGetOptions(options, 'iterate');
    if (isUnbounded(options)) this.refuseEndlessWait();
    const waits = new Waits(options);
    const finished: { readonly result: ResultBase; readonly value: Promise<unknown> }[] = [];
    let wake: () => void = () => undefined;
    for (const result of this.results) {
      const value = waits.add(result);
      const onSettled = (): void => {
        finished.push({ result, value });
        wake();
      };
      value.then(onSettled, onSettled);
    }
    try {
      for (let count = 0, total = this.results.length; count < total; count += 1) {
        while (finished.length <= count) await new Promise<void>((resolve) => (wake = resolve));
        const { result, value } = finished[count] as (typeof finished)[number];
        yield [result, await value];
      }
    } finally {
      waits.abort();
    }
  }

  /** Returns true if all tasks have finished, successfully or not. */
  async ready(): Promise<boolean> {
    return (await this.states()).every((state) => READY_STATES.has(state));
  }

  /** Returns true if all tasks have succeeded. */
  async successful(): Promise<boolean> {
    return (await this.states()).every((state) => state === SUCCESS);
  }

  /** Returns true if any task has failed. */
  async failed(): Promise<boolean> {
    return (await this.states()).includes(FAILURE);
  }

  /** Returns true if any task has not finished. */
  async waiting(): Promise<boolean> {
    return !(await this.ready());
  }

  /** Returns the number of successful results. A nested group counts as one when all its tasks have succeeded. */
  async completedCount(): Promise<number> {
    const states = await this.states();
    let at = 0;
    return this.results.filter((result) => {
      const own = states.slice(at, (at += result.taskIds().length));
      return own.every((state) => state === SUCCESS);
    }).length;
  }

  /** Deletes the stored results from the result backend. */
  async forget(): Promise<void> {
    await Promise.all(this.results.map((result) => result.forget()));
  }

  /** Revokes all tasks in the set. */
  async revoke(options: RevokeOptions = {}): Promise<void> {
    if (this.results.length > 0) await this.ports.revoke(this.taskIds(), options);
  }

  /** Returns the ids of all members' tasks, including those of nested groups. */
  taskIds(): readonly string[] {
    return this.results.flatMap((result) => result.taskIds());
  }

  /** The members cannot check this themselves, because the set waits for each with a signal. @internal */
  refuseEndlessWait(isParent = false): void {
    if (!seenReady.has(this)) for (const result of this.results) result.refuseEndlessWait?.(isParent);
  }

  /** @internal */
  protected backend(): Promise<Backend> {
    return this.ports.backend();
  }

  /** Returns the states of all tasks, including those in nested groups. */
  protected async states(): Promise<string[]> {
    const members = flattened(this.results);
    const stored = members.filter((result) => !eagerStates.has(result)).flatMap((result) => result.taskIds());
    const metas = stored.length === 0 ? [] : await (await this.backend()).fetchMany(stored);
    const states = metas.map((meta) => {
      if (meta instanceof Error) throw meta;
      return meta.status;
    });
    if (states.every((state) => READY_STATES.has(state))) for (const result of members) seenReady.add(result);
    let at = 0;
    return members.flatMap((result) => eagerStates.get(result) ?? states.slice(at, (at += result.taskIds().length)));
  }
}

function flattened(results: readonly ResultBase[]): ResultBase[] {
  return results.flatMap((result) => (result instanceof ResultSet ? flattened(result.results) : [result]));
}

/**
 * A set of waits that can be aborted together. Each wait has its own AbortSignal. One shared signal would get a
 * listener per wait, which triggers Node's listener warning and makes adding and removing listeners linear in time.
 */
class Waits {
  readonly #pending = new Set<AbortController>();
  readonly #signal: AbortSignal | undefined;
  readonly #options: GetOptions;
  readonly #onAbort = (): void => this.abort(this.#signal?.reason);

  /** `signal` aborts all waits when it is aborted. */
  constructor({ signal, ...options }: GetOptions) {
    this.#options = options;
    this.#signal = signal;
    signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  async add(result: ResultBase): Promise<unknown> {
    const controller = new AbortController();
    if (this.#signal?.aborted === true) controller.abort(this.#signal.reason);
    this.#pending.add(controller);
    try {
      return await result.get({ ...this.#options, signal: controller.signal });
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
