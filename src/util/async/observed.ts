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
    this.noteAwaited();
    return super.then(onValue, onError);
  }

  protected noteAwaited(): void {
    this.isAwaited = true;
    this.onAwaited?.();
  }

  /** Keeps a rejection from being reported as unhandled, without counting as an `await`. */
  markHandled(): void {
    void super.then(undefined, () => undefined);
  }
}

/** Like `Observed`, but `catch` counts only once its own result is awaited, because it cannot notice a success. */
export class ObservedPastCatch<Result> extends Observed<Result> {
  override catch<Recovered = never>(
    onError?: ((error: unknown) => Recovered | PromiseLike<Recovered>) | null,
  ): Promise<Result | Recovered> {
    const recovered = Promise.prototype.then.call(this, undefined, onError) as Promise<Result | Recovered>;
    const caught = new ObservedPastCatch<Result | Recovered>((resolve, reject) => void recovered.then(resolve, reject));
    caught.onAwaited = () => this.noteAwaited();
    return caught;
  }
}

/**
 * Returns the promise of `work` itself, or a rejection if it throws. An async function cannot do this, because it would
 * mark an `Observed` as awaited.
 */
export function orRejection<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return work();
  } catch (error) {
    // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- what `work` has thrown
    return Promise.reject(error);
  }
}
