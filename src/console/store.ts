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

  /** Hook that returns the current value and re-renders the component when the value changes. */
  use(): T {
    const [, update] = useState(this.#value);
    useEffect(() => {
      this.#listeners.add(update);
      update(this.#value);
      return () => void this.#listeners.delete(update);
    }, []);
    return this.#value;
  }
}
