/**
 * A registered task as its callers see it. Counterpart: celery/app/task.py Task, 5.6.3, the sending half; the running half
 * is its definition.
 */
import { randomUUID } from 'node:crypto';
import type { CanvasApp } from '../canvas/canvas-app.ts';
import { chunks, signature, xmap, xstarmap, type SignatureOptions } from '../canvas/canvas.ts';
import type { Chunks, ItemMap } from '../canvas/maps.ts';
import type { TaskSignature } from '../canvas/signature.ts';
import type { Config } from '../config/config.ts';
import { createRequest } from '../tasks/outcome/request.ts';
import { refuseUnknownOptions } from '../tasks/options/send-options.ts';
import { TaskContext, type TaskRuntime } from '../tasks/context/context.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { callDirectly } from '../tasks/trace.ts';
import type { Accepts, AnyKwargs, KindArgs, KindKwargs, PartialArgs, TaskKind } from '../tasks/options/typing.ts';
import { withAdvice } from './call-hints.ts';
import { throughSerializer, type EagerOptions } from './eager.ts';
import type { EagerResult } from './eager-result.ts';
import type { AsyncResult } from '../results/async-result.ts';
import type { SendOptions } from './send.ts';
import { isPlainObject } from '../util/values/objects.ts';

/** Options of a call with the task's own arguments: the first of them by position, others by name. */
type WithArguments<Options, Args, Kwargs> = Omit<Options, 'args' | 'kwargs'> & {
  readonly args?: Args;
  readonly kwargs?: Kwargs;
};

/** `applyAsync` options. */
export type ApplyOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  SendOptions,
  Partial<Args>,
  Kwargs
>;

/** `apply` options. */
export type EagerApplyOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  EagerOptions,
  Partial<Args>,
  Kwargs
>;

/** Of a signature; the first arguments may still come from the task before it in a chain. */
export type TaskSignatureOptions<Args extends readonly unknown[], Kwargs = AnyKwargs> = WithArguments<
  SignatureOptions,
  Partial<Args> | PartialArgs<Args>,
  Kwargs
>;

export interface TaskPorts {
  readonly send: (definition: TaskDefinition, options: SendOptions) => Promise<AsyncResult>;
  readonly applyEagerly: (definition: TaskDefinition, options: EagerOptions) => Promise<EagerResult>;
  readonly config: () => Config;
  readonly app: () => CanvasApp;
  /** For direct calls. */
  readonly runtime: TaskRuntime;
}

export class Task<
  // oxlint-disable-next-line typescript/no-explicit-any -- `Task` alone is any task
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

  get name(): string {
    return this.definition.name;
  }

  /** The app that it was registered with. */
  get app(): unknown {
    return this.#ports.runtime.app;
  }

  /** Sends the task with these arguments. Resolves when Redis has the message. */
  delay(...args: Args): Promise<AsyncResult<Result>> {
    if (this.definition.kind === 'schema' && isPlainObject(args[0]))
      return this.applyAsync({ kwargs: args[0] as Kwargs });
    return this.applyAsync({ args });
  }

  /**
   * Sends the task with options, such as `{ args: [2, 2], countdown: 60, queue: 'reports' }`.
   *
   * @throws TypeError if the arguments do not fit the handler, unless the option `typing` is off; ConfigError or EncodeError if
   * the task cannot be sent; BrokerConnectionError if Redis is away.
   */
  async applyAsync(options: ApplyOptions<Args, Kwargs> = {}): Promise<AsyncResult<Result>> {
    // As Python's `apply_async((2, 2))`.
    if (Array.isArray(options)) refuseUnknownOptions(options);
    const { definition } = this;
    // Celery checks the call before it sends it: Task.typing, __header__.
    if (definition.options.typing && definition.kind === 'function') {
      await withAdvice(definition, options, (args, kwargs) => definition.bind(args, kwargs));
    }
    const { taskAlwaysEager, taskSerializer } = this.#ports.config();
    if (!taskAlwaysEager) return (await this.#ports.send(definition, options)) as AsyncResult<Result>;
    const serializer = options.serializer ?? definition.options.serializer ?? taskSerializer;
    const sent = throughSerializer((options.args ?? []) as unknown[], options.kwargs ?? {}, serializer);
    return (await this.#ports.applyEagerly(definition, { ...options, ...sent })) as EagerResult<Result>;
  }

  /**
   * Runs the task immediately in this process, with its hooks. Retries follow without a delay. With the option `throw` (setting
   * `task_eager_propagates`) the call throws the error of the task, also a Retry.
   */
  async apply(options: EagerApplyOptions<Args, Kwargs> = {}): Promise<EagerResult<Result>> {
    return (await this.#ports.applyEagerly(this.definition, options)) as EagerResult<Result>;
  }

  /** A signature with these arguments, for chains, groups and chords. In a chain, the result before it comes first. */
  s<Given extends PartialArgs<Args>>(...args: Given): TaskSignature<Accepts<Args, Given>, Result> {
    return this.#signature<Accepts<Args, Given>>(args);
  }

  /** A signature that ignores the result of the task before it. */
  si(...args: Args): TaskSignature<readonly unknown[], Result> {
    return this.#signature<readonly unknown[]>(args).set({ immutable: true });
  }

  /** A signature with options: `add.signature({ args: [2, 2], countdown: 10 })`. */
  signature(options: TaskSignatureOptions<Args, Kwargs> = {}): TaskSignature<readonly unknown[], Result> {
    return signature<readonly unknown[], Result>(this.name, options, this.#ports.app());
  }

  /** The one object of a task with a schema travels as keyword arguments. */
  #signature<Missing extends readonly unknown[]>(args: readonly unknown[]): TaskSignature<Missing, Result> {
    const [only] = args;
    const parts = this.definition.kind === 'schema' && isPlainObject(only) ? { kwargs: only } : { args };
    return signature<Missing, Result>(this.name, parts, this.#ports.app());
  }

  /** Calls it once for each item, in one task. */
  map(items: Iterable<unknown>): ItemMap<Result[]> {
    return xmap(this.signature(), items);
  }

  /** Calls it once for each list of arguments, in one task. */
  starmap(items: Iterable<Args>): ItemMap<Result[]> {
    return xstarmap(this.signature(), items);
  }

  /** Calls it once for each list of arguments, `size` of them in one task. */
  chunks(items: Iterable<Args>, size: number): Chunks<Result[][]> {
    return chunks(this.signature(), items, size);
  }

  /** Calls the handler here and now, without a message, hooks or retries: for unit tests. */
  async run(...args: Args): Promise<Result> {
    const { definition } = this;
    const request = createRequest({ id: randomUUID(), task: definition.name, args: [...args], calledDirectly: true });
    const context = new TaskContext(definition, request, this.#ports.runtime);
    return withAdvice(definition, { args }, (list) => callDirectly(definition, context, [...list])) as Promise<Result>;
  }
}

/** For DefineTask: how arguments and result make a Task. */
export interface ClientTask extends TaskKind {
  readonly type: Task<KindArgs<this>, this['result'], KindKwargs<this>>;
}
