/**
 * Infers a task's argument and result types from its handler or schema. The client supplies the task type that wraps
 * them (`Kind`). This file has no runtime code. Its tests are in test/types.
 */
import type { Changes, Unless } from '../../protocol/values/received.ts';
import { type TaskContext } from '../context/context.ts';
import { type TaskHooks, type TaskOptions } from './options.ts';
import { type SchemaInput, type SchemaOutput, type StandardSchema } from '../arguments/standard-schema.ts';

/**
 * The result type that callers see: the handler's awaited return type, with `void` and `undefined` replaced by null.
 */
export type TaskResult<Returned> = [Awaited<Returned>] extends [never]
  ? never
  : unknown extends Awaited<Returned>
    ? Awaited<Returned>
    : VoidToNull<Awaited<Returned>>;

// oxlint-disable-next-line typescript/no-invalid-void-type -- what a handler without a return gives
type VoidToNull<Value> = Value extends void | undefined ? null : Value;

/**
 * Untyped keyword arguments. TypeScript cannot derive their types, because parameter names are not part of a function's
 * type.
 */
export interface AnyKwargs {
  readonly [name: string]: unknown;
}

/**
 * Emulates a higher-kinded type, which TypeScript lacks: `ApplyKind` sets `args`, `result` and `kwargs`, and then reads
 * `type`.
 *
 * @example interface ClientTask extends TaskKind { type: Task<KindArgs<this>, this['result'], KindKwargs<this>> }
 */
export interface TaskKind {
  /** Receives the types of the handler's parameters. */
  readonly args: unknown;
  /** Receives the handler's return type. */
  readonly result: unknown;
  /** Receives the types of the keyword arguments. */
  readonly kwargs: unknown;
  readonly type: unknown;
}

/** The `args` of a TaskKind, narrowed to an array type. */
export type KindArgs<Kind extends TaskKind> = Extract<Kind['args'], readonly unknown[]>;

export type KindKwargs<Kind extends TaskKind> = Extract<Kind['kwargs'], AnyKwargs>;

export type ApplyKind<Kind extends TaskKind, Args extends readonly unknown[], Result, Kwargs = AnyKwargs> = (Kind & {
  readonly args: Args;
  readonly result: Result;
  readonly kwargs: Kwargs;
})['type'];

/**
 * The type of a task with a schema. It accepts the schema's input as one positional object, or its keys as keyword
 * arguments.
 */
type ApplySchema<Kind extends TaskKind, Schema extends StandardSchema, Returned> = ApplyKind<
  Kind,
  [input: SchemaInput<Schema>],
  TaskResult<Returned>,
  { readonly [Name in keyof SchemaInput<Schema>]?: SchemaInput<Schema>[Name] }
>;

/** Task options without `bind` and `args`, which change the handler's parameters and are declared by each overload. */
type OtherOptions<Context> = Omit<TaskOptions<Context>, 'bind' | 'args'>;

/**
 * Any handler. Its parameters are `never`, so that one with a default and no annotation, such as `z = 0`, gets its type
 * from the default. They become `never` only with `Late`, a type parameter that nothing infers, because the compiler
 * checks the default of a pattern, as in `{ gzip = false } = {}`, before that.
 */
type AnyHandler<Late> = (...args: Unless<Late>[]) => unknown;
type AnyBoundHandler<Context, Late> = (task: Context, ...args: Unless<Late>[]) => unknown;
/** The handler of a generic wrapper. `AnyBoundHandler` does not match it, because `never[]` is no `Args`. */
type Wrapped<Context, Args extends unknown[], Returned> = ((task: Context, ...args: Args) => Returned) & Arrives<Args>;

type ChangedArgs<Args extends readonly unknown[]> = { [At in keyof Args]-?: Changes<Args[At]> }[number];

/**
 * Refuses a handler if one of its arguments would arrive as another type. For a class or object, it goes with the task's
 * name, because it would keep a union of them from being inferred.
 */
export type Arrives<Args extends readonly unknown[]> = Unless<ChangedArgs<Args>>;

/** Refuses a schema that accepts no object, whose fields are the arguments, or that expects a type that does not arrive. */
export type OfObject<Schema extends StandardSchema> = Schema & Unless<SchemaProblem<Schema>>;
type SchemaProblem<Schema extends StandardSchema> = NoObject<SchemaInput<Schema>> | ChangedInput<Schema>;
/** zod 3, which has `_parse`, is exempt: it gives `z.coerce.bigint()` the type of `z.bigint()`. */
type ChangedInput<Schema extends StandardSchema> = Schema extends { _parse: unknown }
  ? never
  : `${Changes<SchemaInput<Schema>> & string}. Let the schema accept that, and coerce or transform it`;
type NoObject<Input> = unknown extends Input
  ? never
  : [Exclude<Extract<Input, object>, readonly unknown[]>] extends [never]
    ? 'The schema must be that of an object, whose fields are the arguments'
    : never;

/** Overloads that accept no handler. They explain a refusal, because the compiler reports the error of the last overload. */
interface Refusals<Context, Kind extends TaskKind> {
  /** Accepts no handler. Its error says why the other forms have refused it. */
  <Handler>(name: string, handler: Handler & Explained<Handler>): ApplyKind<Kind, never[], unknown>;
  /** Accepts no handler either. */
  <Handler, Schema>(
    name: string,
    options: TaskOptions<Context> & { readonly args?: Schema },
    handler: Handler & Explained<Handler, Schema>,
  ): ApplyKind<Kind, never[], unknown>;
}

type Explained<Handler, Schema = unknown> = StandardSchema extends Schema
  ? Or<
      `${ChangedArgs<WithoutContext<ParametersOf<Handler>>> & string}. Declare that, build the value with a schema, or list a registered class in RegisteredTypes`,
      'The handler must be a function or have a method run, which takes the running task first if it is bound'
    >
  : Or<
      SchemaProblem<Extract<Schema, StandardSchema>>,
      "The handler must take the schema's output, after the running task if it is bound"
    >;
type Or<Text, Otherwise> = [Text] extends [never] ? Otherwise : Text;
type ParametersOf<Handler> = ArgsOf<Handler extends OrClass<{ run: infer Run }> ? Run : Handler>;

/** A handler object with a `run` method and optional hooks. */
type HandlerObject<Context> = { run(...args: never[]): unknown } & TaskHooks<Context>;
type HandlerClass<Instance> = new () => Instance;
type BoundObject<Context> = { run(task: Context, ...args: never[]): unknown } & TaskHooks<Context>;

type OrClass<Instance> = Instance | HandlerClass<Instance>;
type SchemaObject<Context, Schema extends StandardSchema, Returned> = OrClass<
  { run(input: SchemaOutput<Schema>): Returned } & TaskHooks<Context>
>;
type BoundSchemaObject<Context, Schema extends StandardSchema, Returned> = OrClass<
  { run(task: Context, input: SchemaOutput<Schema>): Returned } & TaskHooks<Context>
>;

type ArgsOf<Handler> = Handler extends (...args: infer Args) => unknown ? Args : never;
type ReturnOf<Handler> = Handler extends (...args: never) => infer Returned ? Returned : never;

/**
 * Selects the `app.task` overloads for options passed in a variable of type TaskOptions instead of an object literal.
 * That type does not show whether there is a schema. `unknown` for such options, otherwise `never`.
 */
type FromOptionsVariable<Options> = [Exclude<keyof Options, keyof TaskOptions>] extends [never]
  ? Options extends { readonly args?: infer Schema }
    ? [unknown] extends [Schema]
      ? never
      : StandardSchema extends Schema
        ? unknown
        : never
    : never
  : never;

/** A handler's parameters, without the first one if it is declared as a TaskContext. */
type WithoutContext<Args extends readonly unknown[]> = 0 extends 1 & Args[0]
  ? Args
  : Args extends readonly [TaskContext<infer _App>, ...infer Rest]
    ? Rest
    : Args;

type WithoutFirst<Args extends readonly unknown[]> = Args extends []
  ? []
  : Args extends readonly [unknown?, ...infer Rest]
    ? Rest
    : Args;

/**
 * The overloads of `app.task`. `Context` is the first argument of a bound handler, and `Kind` builds the task's type
 * from its arguments and result. A task with a schema is called with one object, the schema's input.
 */
export interface DefineTask<Context, Kind extends TaskKind> extends Refusals<Context, Kind> {
  /** Registers a function as a task. Every parameter of the function is a task argument. */
  <Handler, Late = 0>(
    name: string,
    handler: Handler & AnyHandler<Late> & Arrives<ArgsOf<Handler>>,
  ): ApplyKind<Kind, ArgsOf<Handler>, TaskResult<ReturnOf<Handler>>>;

  /**
   * Registers a bound task with a schema. The handler receives the running task and the validated object. It can be a
   * function, or a class or object with a `run` method.
   */
  <Schema extends StandardSchema, Returned>(
    name: string,
    options: OtherOptions<Context> & { readonly bind: true; readonly args: OfObject<Schema> },
    handler: ((task: Context, input: SchemaOutput<Schema>) => Returned) | BoundSchemaObject<Context, Schema, Returned>,
  ): ApplySchema<Kind, Schema, Returned>;

  /** Registers a task with a schema. The handler receives the validated object. */
  <Schema extends StandardSchema, Returned>(
    name: string,
    options: OtherOptions<Context> & { readonly bind?: false; readonly args: OfObject<Schema> },
    handler: ((input: SchemaOutput<Schema>) => Returned) | SchemaObject<Context, Schema, Returned>,
  ): ApplySchema<Kind, Schema, Returned>;

  /** Registers a bound task. The handler receives the running task, followed by the arguments. */
  <Handler, Late = 0>(
    name: string,
    options: OtherOptions<Context> & { readonly bind: true; readonly args?: never },
    handler: Handler & AnyBoundHandler<Context, Late> & Arrives<WithoutFirst<ArgsOf<Handler>>>,
  ): ApplyKind<Kind, WithoutFirst<ArgsOf<Handler>>, TaskResult<ReturnOf<Handler>>>;

  /** Registers a function as a task, with options. */
  <Handler, Late = 0>(
    name: string,
    options: OtherOptions<Context> & { readonly bind?: false; readonly args?: never },
    handler: Handler & AnyHandler<Late> & Arrives<ArgsOf<Handler>>,
  ): ApplyKind<Kind, ArgsOf<Handler>, TaskResult<ReturnOf<Handler>>>;

  /**
   * Registers a class or object with a `run` method and optional hooks. Every parameter of `run` is a task argument.
   */
  <Instance extends HandlerObject<Context>>(
    name: string & Arrives<ArgsOf<Instance['run']>>,
    handler: OrClass<Instance>,
  ): ApplyKind<Kind, ArgsOf<Instance['run']>, TaskResult<ReturnOf<Instance['run']>>>;

  /** Registers a class or object as a bound task. `run` receives the running task, followed by the arguments. */
  <Instance extends BoundObject<Context>>(
    name: string & Arrives<WithoutFirst<ArgsOf<Instance['run']>>>,
    options: OtherOptions<Context> & { readonly bind: true; readonly args?: never },
    handler: OrClass<Instance>,
  ): ApplyKind<Kind, WithoutFirst<ArgsOf<Instance['run']>>, TaskResult<ReturnOf<Instance['run']>>>;

  /** Registers a class or object as a task, with options. */
  <Instance extends HandlerObject<Context>>(
    name: string & Arrives<ArgsOf<Instance['run']>>,
    options: OtherOptions<Context> & { readonly bind?: false; readonly args?: never },
    handler: OrClass<Instance>,
  ): ApplyKind<Kind, ArgsOf<Instance['run']>, TaskResult<ReturnOf<Instance['run']>>>;

  /** Registers a bound task whose options combine a TaskOptions variable with `bind: true`. */
  <Handler, Options extends TaskOptions<Context> & { readonly bind: true }, Late = 0>(
    name: string,
    options: Options & FromOptionsVariable<Options>,
    handler: Handler & AnyBoundHandler<Context, Late> & Arrives<WithoutFirst<ArgsOf<Handler>>>,
  ): ApplyKind<Kind, WithoutFirst<ArgsOf<Handler>>, TaskResult<ReturnOf<Handler>>>;

  /**
   * Registers a task whose options are a TaskOptions variable. A first parameter declared as TaskContext receives the
   * running task.
   */
  <Handler, Options extends TaskOptions<Context>, Late = 0>(
    name: string,
    options: Options & FromOptionsVariable<Options>,
    handler: Handler & AnyHandler<Late> & Arrives<WithoutContext<ArgsOf<Handler>>>,
  ): ApplyKind<Kind, WithoutContext<ArgsOf<Handler>>, TaskResult<ReturnOf<Handler>>>;

  /** Registers a bound task in a generic wrapper. */
  <Args extends unknown[], Returned>(
    name: string,
    options: OtherOptions<Context> & { readonly bind: true; readonly args?: never },
    handler: Wrapped<Context, Args, Returned>,
  ): ApplyKind<Kind, Args, TaskResult<Returned>>;
}

/** The overloads of `app.job`: those of `app.task` with `bind: true`, which it sets together with `job`. */
export interface DefineJob<Context, Kind extends TaskKind> extends Refusals<Context, Kind> {
  /** The handler receives the running task, followed by the arguments. */
  <Handler, Late = 0>(
    name: string,
    handler: Handler & AnyBoundHandler<Context, Late> & Arrives<WithoutFirst<ArgsOf<Handler>>>,
  ): ApplyKind<Kind, WithoutFirst<ArgsOf<Handler>>, TaskResult<ReturnOf<Handler>>>;

  /** With a schema, the handler receives the running task and the validated object. */
  <Schema extends StandardSchema, Returned>(
    name: string,
    options: Omit<OtherOptions<Context>, 'job'> & { readonly args: OfObject<Schema> },
    handler: (task: Context, input: SchemaOutput<Schema>) => Returned,
  ): ApplySchema<Kind, Schema, Returned>;

  /** With options. */
  <Handler, Late = 0>(
    name: string,
    options: Omit<OtherOptions<Context>, 'job'> & { readonly args?: never },
    handler: Handler & AnyBoundHandler<Context, Late> & Arrives<WithoutFirst<ArgsOf<Handler>>>,
  ): ApplyKind<Kind, WithoutFirst<ArgsOf<Handler>>, TaskResult<ReturnOf<Handler>>>;

  /** In a generic wrapper. */
  <Args extends unknown[], Returned>(
    name: string,
    ...rest:
      | [handler: Wrapped<Context, Args, Returned>]
      | [
          options: Omit<OtherOptions<Context>, 'job'> & { readonly args?: never },
          handler: Wrapped<Context, Args, Returned>,
        ]
  ): ApplyKind<Kind, Args, TaskResult<Returned>>;
}

/**
 * The arguments that a signature can be created with: any suffix of the task's arguments, because the previous task in
 * a chain may supply the leading ones. Optional arguments can be omitted.
 */
export type PartialArgs<Args extends readonly unknown[]> = Args extends readonly []
  ? Args
  : Args extends readonly [unknown?, ...infer Tail]
    ? number extends Args['length']
      ? Args | (Args extends readonly [unknown, ...infer _] ? PartialArgs<Tail> : never)
      : Args | PartialArgs<Tail>
    : Args;

/** The union of all prefixes of an argument list. */
type Prefixes<Args extends readonly unknown[]> = Args extends readonly []
  ? []
  : Args extends readonly [unknown?, ...infer Tail]
    ? number extends Args['length']
      ? [] | Args | (Args extends readonly [infer First, ...infer _] ? [First, ...Prefixes<Tail>] : never)
      : [] | [Exclude<Args[0], undefined> | Args[0], ...Prefixes<Tail>]
    : [];

/** The prefixes that form a complete argument list when `Given` is appended. */
type MatchingPrefixes<
  Beginning,
  Args extends readonly unknown[],
  Given extends readonly unknown[],
> = Beginning extends readonly unknown[] ? ([...Beginning, ...Given] extends Args ? Beginning : never) : never;

/**
 * The arguments that can still be prepended to a signature created with `Given`, for example by the previous task in a
 * chain.
 */
export type Accepts<Args extends readonly unknown[], Given extends readonly unknown[]> = MatchingPrefixes<
  Prefixes<Args>,
  Args,
  Given
>;
