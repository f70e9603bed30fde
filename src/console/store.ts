import { useEffect, useState } from 'preact/hooks';

/** Observable value for global state. Components subscribe to it with `use()`. */
export class Store<T> {
  #value: T;
  readonly #listeners = new Set<(value: T) => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    this.#value = value;
    for (const listener of this.#listeners) listener(value);
  }

  /** Calls the listener after each change. Returns a function that unsubscribes it. */
  subscribe(listener: (value: T) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Hook that returns the current value and re-renders the component when the value changes. */
  use(): T {
    const [, update] = useState(this.#value);
    useEffect(() => {
      update(this.#value);
      return this.subscribe(update);
    }, []);
    return this.#value;
  }
}
