/**
 * The caller's handle for a registered task, used to send it and to create signatures. `TaskDefinition` covers its
 * execution.
 * Counterpart: the sending side of Task in celery/app/task.py, 5.6.3.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { randomUUID } from 'node:crypto';
import { checkArguments, checkOptions, rejectSurplus, USE_SET, withoutUndefined } from '../canvas/call-checks.ts';
import { trackSend, type CanvasApp } from '../canvas/canvas-app.ts';
import { chunks, signature, xmap, xstarmap, type SignatureOptions } from '../canvas/canvas.ts';
import type { Chunks, ItemMap } from '../canvas/maps.ts';
import type { TaskSignature } from '../canvas/signature.ts';
import type { Config } from '../config/config.ts';
import type { Received } from '../protocol/values/received.ts';
import { argsWithDefaults, filledIn } from '../tasks/arguments/defaults.ts';
import { withInputAsKeywords } from '../tasks/input-keywords.ts';
import { createRequest } from '../tasks/outcome/request.ts';
import { rejectUnknownOptions } from '../tasks/options/send-options.ts';
import { createContext, findCurrentTask, type TaskRuntime } from '../tasks/context/context.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { callDirectly } from '../tasks/trace.ts';
import type { Accepts, AnyKwargs, KindArgs, KindKwargs, PartialArgs, TaskKind } from '../tasks/options/typing.ts';
import { receivedCall, type EagerOptions } from './eager.ts';
import type { EagerResult } from './eager-result.ts';
import type { Logger } from '../log.ts';
import type { AsyncResult } from '../results/async-result.ts';
import type { SendOptions } from './send.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { lostNamesHint } from '../tasks/arguments/argument-key.ts';
import { replaceMessage } from '../util/values/replace-message.ts';
import { currentHeaders, withPassedHeaders } from '../tasks/context/passed-headers.ts';
import { orRejection } from '../util/async/observed.ts';
import { asText } from '../protocol/values/as-text.ts';

/** Call options whose `args` and `kwargs` have the task's own argument types. */
type WithArguments<Options, Args, Kwargs> = Omit<Options, 'args' | 'kwargs'> & {
  readonly args?: Args;
  readonly kwargs?: Kwargs;
};

/** Options for `task.applyAsync()`. */
export type ApplyOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  SendOptions,
  Partial<Args>,
  Kwargs
>;

/** Options for `task.apply()`. */
export type EagerApplyOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  EagerOptions,
  Partial<Args>,
  Kwargs
>;

/** Options for `task.signature()`. Leading arguments can be omitted if the previous task in a chain supplies them. */
export type TaskSignatureOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  SignatureOptions,
  Partial<Args> | PartialArgs<Args>,
  Kwargs
>;

export interface TaskPorts {
  readonly send: (definition: TaskDefinition, options: SendOptions) => Promise<AsyncResult>;
  readonly applyEagerly: (definition: TaskDefinition, options: EagerOptions) => Promise<EagerResult>;
  /** The runtime for direct calls with `task.run()`. */
  readonly runtime: TaskRuntime<CanvasApp & { readonly config: Config; readonly logger: Logger }>;
}

/**
 * A registered task, as `app.task()` returns it. Use it to send calls and to make signatures.
 * @example
 * ```ts
 * import { add } from './tasks.ts';
 *
 * const result = await add.delay(2, 2);
 * console.log(await result.get({ timeout: 10 })); // 4
 * await add.applyAsync({ args: [2, 2], countdown: 60, queue: 'reports' });
 * ```
 */
export class Task<
  // oxlint-disable-next-line typescript/no-explicit-any -- a bare `Task` must accept any task
  Args extends readonly unknown[] = any,
  Result = unknown,
  Kwargs extends AnyKwargs = AnyKwargs,
> {
  /** @internal */
  readonly definition: TaskDefinition;
  readonly #ports: TaskPorts;

  constructor(definition: TaskDefinition, ports: TaskPorts) {
    this.definition = definition;
    this.#ports = ports;
  }

  /** The name by which messages, routes and Python callers refer to the task. */
  get name(): string {
    return this.definition.name;
  }

  /** The app that the task is registered with. */
  get app(): unknown {
    return this.#ports.runtime.app;
  }

  /** Sends the task with these arguments. Resolves when Redis has the message. */
  delay(...args: Args): Promise<AsyncResult<Result>> {
    return orRejection(() => this.applyAsync(this.#callOf(this.#filled(args)) as ApplyOptions<Args, Kwargs>));
  }

  /**
   * Sends the task with options, such as `{ args: [2, 2], countdown: 60, queue: 'reports' }`.
   * {@link SendOptions} lists them all.
   *
   * @throws TypeError if an option is unknown, or if the arguments do not match the handler's parameters (unless the
   * `typing` option is false); ConfigError or EncodeError if the task cannot be sent; BrokerConnectionError if Redis is
   * unreachable.
   */
  applyAsync(options: ApplyOptions<Args, Kwargs> = {}): Promise<AsyncResult<Result>> {
    return trackSend(this.#ports.runtime.app, this.name, () => {
      checkOptions(arguments);
      return this.#send(options) as Promise<AsyncResult<Result>>;
    });
  }

  /** Awaits nothing before the arguments are encoded, because the caller may change them next. */
  #send(options: SendOptions): Promise<AsyncResult> {
    const { definition } = this;
    // Check that the arguments fit the handler's parameters, so that a wrong call throws here instead of failing on a
    // worker. Celery does the same (Task.typing, __header__).
    if (definition.options.typing && definition.kind === 'function') checkCall(definition, options);
    const { config } = this.#ports.runtime.app;
    if (!config.taskAlwaysEager) {
      // Inside a task, the object may be another task's result that is meant for the first field, so it stays positional.
      const mayBeInput = definition.kind === 'schema' && findCurrentTask() === undefined;
      const given: SendOptions = mayBeInput ? withInputAsKeywords(definition, options) : options;
      return this.#ports.send(definition, given);
    }
    checkEagerOptions(options);
    return this.#ports.applyEagerly(definition, receivedCall(definition, options, this.#ports.runtime.app));
  }

  /**
   * Runs the task immediately in this process, including its hooks. Retries run without a delay, but a snooze waits.
   * With the `throw` option (default: `task_eager_propagates`), the call rejects with the task's error, even if it is a
   * Retry.
   */
  async apply(options: EagerApplyOptions<Args, Kwargs> = {}): Promise<EagerResult<Result>> {
    checkOptions(arguments);
    checkEagerOptions(options);
    return (await this.#ports.applyEagerly(this.definition, options)) as EagerResult<Result>;
  }

  /**
   * Creates a signature with these arguments, for chains, groups and chords. In a chain, the previous task's result is
   * prepended to them.
   */
  s<Given extends PartialArgs<Args>>(...args: Given): TaskSignature<Accepts<Args, Given>, Result> {
    return this.#signature<Accepts<Args, Given>>(args);
  }

  /** Creates an immutable signature, which does not receive the previous task's result. */
  si(...args: Args): TaskSignature<readonly unknown[], Result> {
    return this.#signature<readonly unknown[]>(this.#filled(args)).set({ immutable: true });
  }

  /** Creates a signature with options: `add.signature({ args: [2, 2], countdown: 10 })`. */
  signature(options: TaskSignatureOptions<Args, Kwargs> = {}): TaskSignature<readonly unknown[], Result> {
    checkOptions(arguments);
    return signature<readonly unknown[], Result>(this.name, options, this.#ports.runtime.app);
  }

  /** A task with a schema takes a single object, which is sent as keyword arguments. */
  #callOf(args: readonly unknown[]): Pick<SendOptions, 'args' | 'kwargs'> {
    const [only] = args;
    const { kind, parameters } = this.definition;
    if (kind !== 'schema' || !isPlainObject(only)) return { args: argsWithDefaults(args, parameters, null) };
    rejectSurplus(
      args,
      1,
      'a task with a schema takes one object; to add options, use applyAsync({ kwargs, countdown })',
    );
    return { kwargs: only };
  }

  #filled(args: readonly unknown[]): readonly unknown[] {
    return filledIn(args, this.definition.parameters);
  }

  #sent(args: readonly unknown[]): readonly unknown[] {
    return argsWithDefaults(args, this.definition.parameters);
  }

  #signature<Missing extends readonly unknown[]>(args: readonly unknown[]): TaskSignature<Missing, Result> {
    return signature<Missing, Result>(this.name, this.#callOf(args), this.#ports.runtime.app);
  }

  /** Creates a signature that calls the task once per item, sequentially within a single task. */
  map(items: Iterable<unknown>): ItemMap<Result[]> {
    rejectSurplus(arguments, 1, USE_SET);
    return xmap(this.signature(), items);
  }

  /** Creates a signature that calls the task once per argument list, sequentially within a single task. */
  starmap(items: Iterable<Args>): ItemMap<Result[]> {
    rejectSurplus(arguments, 1, USE_SET);
    return xstarmap(
      this.signature(),
      [...items].map((args) => this.#sent(args)),
    );
  }

  /** Creates a signature that calls the task once per argument list, split into tasks of `size` calls each. */
  chunks(items: Iterable<Args>, size: number): Chunks<Result[][]> {
    rejectSurplus(arguments, 2, USE_SET);
    return chunks(
      this.signature(),
      [...items].map((args) => this.#sent(args)),
      size,
    );
  }

  /**
   * Calls the handler directly, without a message or hooks. Useful in unit tests. Its `retry()` throws `exc`, or else a
   * `Retry`, which fails a calling task.
   */
  async run(...args: Args): Promise<Result> {
    const { definition } = this;
    // Outside a task or scope there is nothing to inherit, and the settings may not be complete yet.
    const headers = currentHeaders() === undefined ? {} : withPassedHeaders(this.#ports.runtime.app.config, {});
    const call: Pick<SendOptions, 'args' | 'kwargs'> =
      definition.options.wholeInput === false ? this.#callOf(args) : { args: this.#filled(args) };
    const request = createRequest({
      id: randomUUID(),
      task: definition.name,
      args: [...(call.args ?? [])],
      kwargs: call.kwargs ?? {},
      headers,
      calledDirectly: true,
    });
    const context = createContext(definition, request, this.#ports.runtime);
    return callDirectly(definition, context, request.args, request.kwargs).then(asText) as Promise<Result>;
  }
}

/**
 * Lets the generic `DefineTask` type return a `Task` with the handler's argument and result types (a higher-kinded
 * type).
 */
export interface ClientTask extends TaskKind {
  /** The resulting task type. */
  readonly type: DirectRun<KindArgs<this>, this['result']> &
    Task<KindArgs<this>, Received<this['result']>, KindKwargs<this>>;
}

/** `run()` sends nothing, so it gives the handler's own result. */
type DirectRun<Args extends readonly unknown[], Result> = [Received<Result>] extends [Result]
  ? unknown
  : { run(...args: Args): Promise<Result> };

/** An eager call does not reach the sender, which makes these checks for other calls. */
function checkEagerOptions({ throw: _, ...options }: EagerOptions): void {
  rejectUnknownOptions(withoutUndefined(options));
  checkArguments(options.args, options.kwargs);
}

interface Call {
  readonly args?: readonly unknown[] | null;
  readonly kwargs?: Readonly<Record<string, unknown>> | null;
  readonly headers?: Readonly<Record<string, unknown>>;
}

/** @throws TypeError if the arguments do not fit the parameters of a task without a schema. */
function checkCall(definition: TaskDefinition, call: Call): void {
  const args = call.args ?? [];
  if (!Array.isArray(args)) throw new TypeError('task args must be a list or tuple');
  try {
    void definition.bind(args, call.kwargs ?? {}, call.headers);
  } catch (error) {
    throw withCallHint(error, definition, call);
  }
}

/** If the error is a TypeError and required arguments are missing, appends the likely cause to its message. */
function withCallHint(error: unknown, definition: TaskDefinition, { args, kwargs }: Call): unknown {
  const needed = definition.parameters.filter(({ required }) => required).length;
  if (!(error instanceof TypeError) || (args?.length ?? 0) + Object.keys(kwargs ?? {}).length >= needed) return error;
  // The binder has added a hint already.
  if (error.message.endsWith(')')) return error;
  const advice = `if it is optional, pass undefined or use delay(): TypeScript's "?" is gone at run time`;
  // If the parameters' names are lost, the first one may be meant as the running task, so `bind` is suggested too.
  const mayLackBind = !definition.options.bind && lostNamesHint(definition) !== '';
  const orBind = mayLackBind ? '. If the first parameter is the running task, set bind: true' : '';
  replaceMessage(error, `${error.message} (${advice}${orBind})`);
  return error;
}
