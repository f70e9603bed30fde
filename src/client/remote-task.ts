/**
 * A typed handle for a task that is defined elsewhere: `app.remote<[path: string], number>('images.resize')`. Not in
 * Celery.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { checkOptions, withoutUndefined } from '../canvas/call-checks.ts';
import { signature, type SignatureOptions } from '../canvas/canvas.ts';
import type { CanvasApp } from '../canvas/canvas-app.ts';
import type { TaskSignature } from '../canvas/signature.ts';
import type { AsyncResult } from '../results/async-result.ts';
import type { Accepts, AnyKwargs, PartialArgs } from '../tasks/options/typing.ts';
import type { SendOptions } from './send.ts';
import type { ApplyOptions, TaskSignatureOptions } from './task.ts';
import { orRejection } from '../util/async/observed.ts';

/** The parts of the app that `RemoteTask` uses. */
export interface RemoteTaskApp extends CanvasApp {
  sendTask<Result>(name: string, options?: SendOptions): Promise<AsyncResult<Result>>;
}

/**
 * A remote task that has required keyword-only parameters, such as Python's `def score(*, event_id)`. Only the methods
 * that can pass them are callable. Any `RemoteTask` with the same type arguments can be assigned to it.
 */
export interface RemoteKeywordTask<Args extends readonly unknown[], Result, Kwargs extends AnyKwargs> {
  /** The name under which the workers have registered the task. */
  readonly name: string;
  /** Sends the task. `kwargs` must contain the required keyword arguments. */
  applyAsync(
    options: ApplyOptions<Args, Kwargs> & { readonly kwargs: Kwargs },
  ): ReturnType<RemoteTask<Args, Result, Kwargs>['applyAsync']>;
  /** Returns a signature for a chain, group or chord. `kwargs` must contain the required keyword arguments. */
  signature(
    options: TaskSignatureOptions<Args, Kwargs> & { readonly kwargs: Kwargs },
  ): ReturnType<RemoteTask<Args, Result, Kwargs>['signature']>;
  // No handle matches the `this` of these methods, so the compiler rejects each call and prints the advice. Their
  // arguments are not `never`, which `app.remote()` would infer for a handle that is declared with this type.
  /** Cannot pass keyword arguments. Use `applyAsync({ kwargs })`. */
  delay?(
    this: 'This task is sent with applyAsync({ kwargs })',
    ...args: Args | never[]
  ): ReturnType<this['applyAsync']>;
  /** Cannot pass keyword arguments. Use `signature({ kwargs })`. */
  s?(
    this: 'This task takes signature({ kwargs }), or is sent with applyAsync({ kwargs })',
    ...args: Args | never[]
  ): unknown;
  /** Cannot pass keyword arguments. Use `signature({ kwargs, immutable: true })`. */
  si?(
    this: 'This task takes signature({ kwargs }), or is sent with applyAsync({ kwargs })',
    ...args: Args | never[]
  ): unknown;
}

/**
 * A typed handle for a task that another program defines, such as a Python worker. It can be sent and used in a canvas,
 * but not run in this process. `app.remote()` returns it.
 */
export class RemoteTask<
  Args extends readonly unknown[] = readonly unknown[],
  Result = unknown,
  Kwargs extends AnyKwargs = AnyKwargs,
> {
  /** The name under which the workers have registered the task. */
  readonly name: string;
  readonly #app: RemoteTaskApp;
  readonly #options: SendOptions;
  /** Adjusts each call before it is sent or becomes a signature. */
  readonly #prepare: (call: SignatureOptions) => SignatureOptions;

  constructor(name: string, app: RemoteTaskApp, options: SendOptions, prepare = (call: SignatureOptions) => call) {
    this.name = name;
    this.#app = app;
    this.#options = options;
    this.#prepare = prepare;
  }

  /** Sends the task with these arguments. */
  delay(...args: Args): Promise<AsyncResult<Result>> {
    return this.#app.sendTask<Result>(this.name, this.#prepare({ ...this.#options, args }));
  }

  /**
   * Sends the task with options, which {@link SendOptions} lists.
   *
   * @throws TypeError if an option is unknown; ConfigError or EncodeError if the task cannot be sent.
   */
  applyAsync(options: ApplyOptions<Args, Kwargs> = {}): Promise<AsyncResult<Result>> {
    return orRejection(() => {
      checkOptions(arguments);
      return this.#app.sendTask<Result>(this.name, this.#prepare({ ...this.#options, ...withoutUndefined(options) }));
    });
  }

  /** Creates a signature with these arguments. In a chain, the previous task's result is prepended to them. */
  s<Given extends PartialArgs<Args>>(...args: Given): TaskSignature<Accepts<Args, Given>, Result> {
    return this.#signature<Accepts<Args, Given>>({ args });
  }

  /** Creates an immutable signature, which does not receive the previous task's result. */
  si(...args: Args): TaskSignature<readonly unknown[], Result> {
    return this.#signature<readonly unknown[]>({ args, immutable: true });
  }

  /** Creates a signature with positional arguments, keyword arguments and call options. */
  signature(options: TaskSignatureOptions<Args, Kwargs> = {}): TaskSignature<readonly unknown[], Result> {
    checkOptions(arguments);
    return this.#signature<readonly unknown[]>(options);
  }

  #signature<Missing extends readonly unknown[]>(options: SignatureOptions): TaskSignature<Missing, Result> {
    return signature<Missing, Result>(
      this.name,
      this.#prepare({ ...this.#options, ...withoutUndefined(options) }),
      this.#app,
    );
  }
}
