/** A promise that notices when it is awaited: `await` calls the method `then` of a subclass, as `Promise.all` and `catch` do. */
export class Observed<Result> extends Promise<Result> {
  isAwaited = false;
  onAwaited: (() => void) | undefined;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<Value = Result, Recovered = never>(
    onValue?: ((value: Result) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Recovered | PromiseLike<Recovered>) | null,
  ): Promise<Value | Recovered> {
    this.isAwaited = true;
    this.onAwaited?.();
    return super.then(onValue, onError);
  }

  /** Keeps a rejection from being reported as unhandled, without counting as an `await`. */
  markHandled(): void {
    void super.then(undefined, () => undefined);
  }
}

/** Returns the very promise of `work`, or a rejection if it throws. An async function would await an `Observed` itself. */
export function orRejection<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return work();
  } catch (error) {
    // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- what `work` has thrown
    return Promise.reject(error);
  }
}
