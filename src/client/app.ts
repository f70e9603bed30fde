/**
 * The application: its settings, its tasks, and the connections that sending and reading results open when first needed.
 * Counterpart: celery/app/base.py Celery, 5.6.3.
 */
import { openBackend } from '../backend/open.ts';
import type { Backend } from '../backend/backend.ts';
import { DeadLetters } from '../broker/admin/dead-letters.ts';
import { Queues } from '../broker/routing/queues.ts';
import { revokedStore } from '../broker/control/revoked-store.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import { DecodeError } from '../errors.ts';
import type { PeriodicSchedule } from '../config/entries.ts';
import { resolveConfig, type Config, type Settings } from '../config/config.ts';
import { loadSettings, type LoadOptions } from '../config/load.ts';
import type { PinoLogger } from '../log/pino.ts';
import { adoptLogger, type UsersLogger } from '../log/custom-logger.ts';
import type { WinstonLogger } from '../log/winston.ts';
import { createLogger, type Logger } from '../log.ts';
import { shareErrorClass } from '../protocol/values/error-identity.ts';
import { ErrorRegistry, type ErrorClass } from '../protocol/exceptions.ts';
import { openRedis } from '../redis/connection/connection.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { RedisTarget } from '../redis/address/url.ts';
import type { TaskContext } from '../tasks/context/context.ts';
import type { Middleware } from '../tasks/context/middleware.ts';
import { appMark } from '../tasks/loader.ts';
import { constructorParameters } from '../tasks/arguments/parameters.ts';
import { TaskRegistry } from '../tasks/registry.ts';
import { defineTask, type TaskDefinition } from '../tasks/task.ts';
import type { AnyKwargs, DefineTask } from '../tasks/options/typing.ts';
import { definedOnly } from '../util/values/defined-only.ts';
import { LamportClock } from '../util/values/lamport-clock.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import type { CommandKind } from './control/commands.ts';
import { CommandRegistry, type CommandHandler, type CommandOptions } from './control/registry.ts';
import type { CanvasPort } from '../canvas/canvas-app.ts';
import { signature, type SignatureOptions } from '../canvas/canvas.ts';
import type { Signature, SignatureLike, TaskSignature } from '../canvas/signature.ts';
import { AsyncResult } from '../results/async-result.ts';
import { GroupResult } from '../results/group-result.ts';
import { resultFromTuple } from '../results/read-tuple.ts';
import type { ResultBase } from '../results/result-base.ts';
import { Control } from './control/control.ts';
import { Revoked } from './control/revoked.ts';
import { ConfiguredTasks } from './configured-tasks.ts';
import { Connection } from './connection.ts';
import { AppEvents } from './events.ts';
import type { OperationsPorts } from './operations/ports.ts';
import type { Whereabouts, WhyOptions } from './operations/task-location.ts';
import { Routes } from './routes.ts';
import { setupSecurity, type SecurityOptions } from './security.ts';
import { Sender, type SendOptions } from './send.ts';
import { AppCanvas } from './app-canvas.ts';
import { registerBuiltins } from './builtins.ts';
import { runEagerly } from './eager.ts';
import { localRuntime } from './local-runtime.ts';
import { PeriodicTasks, type PeriodicCall, type PeriodicOptions } from './periodic.ts';
import { RemoteTask } from './remote-task.ts';
import { TaskHistory } from './history/history.ts';
import { TaskModules } from './task-modules.ts';
import { uniqueSending } from './unique-sending.ts';
import { UnservedQueues } from './unserved-queues.ts';
import { Task, type ClientTask, type TaskPorts } from './task.ts';

export class Celeriac {
  /** How `-A` recognises an app, also one of another copy of this package. */
  readonly [appMark] = true;
  /** The app's name, for people. */
  readonly name: string;
  /** @internal */
  readonly registry = new TaskRegistry();
  /** @internal */
  readonly errors = new ErrorRegistry(() => this.config.taskRemoteTracebacks);
  /** Remote control commands: Celery's, and those of the app. @internal */
  readonly commands = new CommandRegistry<Celeriac>();
  /** What {@link addPeriodicTask} was told, for the beat. @internal */
  readonly periodicTasks = new PeriodicTasks();
  /** Logical time of what this process sends: events, replies to remote control. @internal */
  readonly clock = new LamportClock();
  readonly #settings: Settings;
  readonly #middleware: Middleware[] = [];
  #moduleSettings: Readonly<Record<string, unknown>> | undefined;
  /** What closes the connections that were opened. */
  #closers: (() => Promise<void>)[] = [];
  #overrides: Partial<Parameters<typeof resolveConfig>[0]> = {};
  #config: Config | undefined;
  #queues: Queues | undefined;
  #routes: Routes | undefined;
  readonly #configured = new ConfiguredTasks(() => this.config);
  #logger: Logger | undefined;
  #broker: Connection | undefined;
  /** See {@link outlastOutages}. */
  #isPatient = false;
  #control: Control | undefined;
  /** Receives the events of workers. Celery: app.events. */
  readonly events = new AppEvents({
    config: () => this.config,
    logger: () => this.logger,
    settings: () => brokerSettings(this.config, 'read'),
    clock: this.clock,
    wakeUp: () => this.control.heartbeat(),
  });
  /** Messages that no celeriac worker could run. You can list them, send them back or delete them. Not in Celery. */
  readonly deadLetters = new DeadLetters(() => {
    const { redis, bindings, settings } = this.#connection();
    return { redis, bindings, keys: settings.keys, prioritySteps: settings.prioritySteps, logger: this.logger };
  });
  /** What has happened to tasks. You can list them, and run failed ones again. Not in Celery. */
  readonly history = new TaskHistory(() => {
    const { redis, settings } = this.#connection();
    const { config, deadLetters } = this;
    const send = (name: string, options: SendOptions): Promise<unknown> => this.sendTask(name, options);
    return {
      config,
      redis,
      ...{ keys: settings.keys, prioritySteps: settings.prioritySteps },
      deadLetters,
      send,
      backend: () => this.backend(),
    };
  });
  #backend: Promise<Backend> | undefined;
  readonly #sender: Sender;
  readonly #revoked = new Revoked({
    store: () => {
      const { redis, settings } = this.#connection();
      return revokedStore(this.config, redis, settings.keys);
    },
    logger: () => this.logger,
  });
  readonly #modules = new TaskModules(() => this.config);
  /** How signatures send. @internal */
  readonly canvas: CanvasPort = new AppCanvas({
    config: () => this.config,
    backend: () => this.backend(),
    errors: this.errors,
    send: async (name, options) => {
      const definition = this.registry.find(name);
      const result = await (definition === undefined
        ? this.#send(name, options)
        : this.#taskOf(definition).applyAsync(options));
      this.#unserved.followedUp(result);
      return result;
    },
    applyEagerly: (name, options) => this.#taskOf(this.registry.get(name)).apply(options),
    ownOptionsOf: (name) => {
      const definition = this.registry.find(name);
      return definition === undefined ? {} : this.sendOptionsOf(definition);
    },
    whyPending: (result) => this.#unserved.reasonFor(result),
    revoke: async (ids, options) => {
      await this.control.revoke(ids, options);
    },
  });
  readonly #unserved = new UnservedQueues({
    queues: () => this.queues,
    control: () => this.control,
    isFilled: async (queue) => {
      const { redis, settings } = this.#connection();
      const lists = settings.prioritySteps.map((step) => settings.keys.list(queue, step));
      return (await redis.command('EXISTS', ...lists)) !== 0;
    },
    routed: (task, route) => this.#sender.routed(task, definedOnly(route) as SendOptions),
  });
  readonly #localRuntime = localRuntime<Celeriac>(this);
  /** The same for all tasks of the app. */
  readonly #taskPorts: TaskPorts = {
    send: (definition, options) => this.#sendDefined(definition, options),
    config: () => this.config,
    app: () => this,
    runtime: this.#localRuntime,
    applyEagerly: (definition, options) =>
      runEagerly(this.#configured.annotate(definition), options, {
        config: this.config,
        backend: () => this.backend(),
        runtime: this.#localRuntime,
        app: this,
        logger: () => this.logger,
      }),
  };

  /**
   * @param settings - Celery's setting names, lower case or camelCase. @throws ConfigError, at first use, for unknown ones.
   */
  constructor(name: string, settings: Settings = {}) {
    this.name = name;
    this.#settings = settings;
    this.#sender = new Sender({
      config: () => this.config,
      queues: () => this.queues,
      routes: () => (this.#routes ??= new Routes(this.config.taskRoutes)),
      producer: () => this.#connection().producer,
      bindings: () => this.#connection().bindings,
      events: () => this.#connection().events,
      debounced: () => this.#connection().debounced,
      findUnique: uniqueSending({
        registry: this.registry,
        annotate: (definition) => this.#configured.annotate(definition),
        redis: () => this.#connection().redis,
        sends: () => this.#connection().uniqueSends,
      }),
      isRevoked: (id) => this.#revoked.has(id),
      logger: () => this.logger,
    });
    registerBuiltins(this);
  }

  /** The settings in use. They are read once, at the first use. */
  get config(): Config {
    if (this.#config !== undefined) return this.#config;
    this.#config = resolveConfig({
      explicit: this.#settings,
      module: this.#moduleSettings,
      env: process.env,
      ...this.#overrides,
    });
    if (typeof this.name !== 'string' && isObjectNotArray(this.name))
      this.logger.warn(
        "Settings come after the app's name, and are ignored before it: new Celeriac('shop', { brokerUrl: 'redis://...' })",
      );
    if (/^(?:rediss?|unix|socket|amqps?|sentinel):\/\//u.test(this.name))
      this.logger.warn("A URL is the app's name, not its broker: new Celeriac('shop', { brokerUrl: 'redis://...' })");
    return this.#config;
  }

  /**
   * The queues of the settings, and those made since. @throws ConfigError, at first use, when they are unsound.
   * @internal
   */
  get queues(): Queues {
    this.#queues ??= new Queues(this.config);
    return this.#queues;
  }

  get logger(): Logger {
    this.#logger ??= createLogger();
    return this.#logger;
  }

  /**
   * Defines a task: `app.task('tasks.add', (x: number, y: number) => x + y)`, or with options before the handler.
   *
   * @throws ConfigError for an invalid name, option or handler.
   */
  readonly task: DefineTask<TaskContext<Celeriac>, ClientTask> = (
    name: string,
    ...rest: [options: unknown, handler: unknown] | [handler: unknown]
  ): Task<readonly unknown[]> => {
    const [options, handler] = rest.length === 2 ? rest : [{}, rest[0]];
    const definition = defineTask(name, options, handler, this.#middleware);
    this.registry.register(definition);
    return this.#taskOf(definition);
  };

  /**
   * Adds a middleware around each run of the app's tasks, also of those that are defined already:
   * `app.use((task, next) => tenants.run(task.request.headers['tenant'], next))`. The first one added is the outermost.
   */
  use(middleware: Middleware<TaskContext<Celeriac>>): this {
    if (typeof middleware !== 'function') throw new TypeError('app.use() needs a function (task, next) => ...');
    this.#middleware.push(middleware as Middleware);
    return this;
  }

  /** Sends a task by its name. It need not be defined here, so this always sends, also with `task_always_eager`. */
  async sendTask<Result = unknown>(name: string, options: SendOptions = {}): Promise<AsyncResult<Result>> {
    if (typeof name !== 'string' || name === '')
      throw new TypeError('sendTask() needs the name of a task, such as "tasks.add"');
    if (this.config.taskAlwaysEager) {
      this.logger.warn(`task_always_eager has no effect on sendTask: ${name} goes to a worker`);
    }
    return this.#send<Result>(name, options);
  }

  /** A task that is not defined here, with the types that you give it: `app.remote<[path: string], number>('images.resize').delay('a.png')`. */
  remote<Args extends readonly unknown[] = readonly unknown[], Result = unknown>(
    name: string,
    options?: SendOptions,
  ): RemoteTask<Args, Result>;
  /** With the types of its keyword arguments too. */
  remote<Args extends readonly unknown[], Result, Kwargs extends AnyKwargs>(
    name: string,
    options?: SendOptions,
  ): RemoteTask<Args, Result, Kwargs>;
  remote(name: string, options: SendOptions = {}): RemoteTask {
    return new RemoteTask(name, this, options);
  }

  async #send<Result>(name: string, options: SendOptions): Promise<AsyncResult<Result>> {
    const result = this.asyncResult<Result>(await this.#sender.send(name, options));
    this.#unserved.note(result, name, options);
    return result;
  }

  /**
   * Makes `celeriac beat` send a task regularly: `app.addPeriodicTask(30, add.s(2, 2), { name: 'every 30 s' })`. Call it in
   * the module of your tasks, before the beat starts. Celery: add_periodic_task.
   *
   * @returns the name of the entry. It replaces an entry of `beat_schedule` with the same name.
   */
  addPeriodicTask(schedule: PeriodicSchedule, call: PeriodicCall, options: PeriodicOptions = {}): string {
    return this.periodicTasks.add(schedule, call, options);
  }

  asyncResult<Result = unknown>(id: string): AsyncResult<Result> {
    return new AsyncResult<Result>(id, this.canvas.results);
  }

  /** Tells where a task is, what it waits for, and what you can do. It finds tasks of Python workers too. Not in Celery. */
  async why(taskId: string, options: WhyOptions = {}): Promise<Whereabouts> {
    const { why } = await import('./operations/why.ts');
    return why(this.#operations(), taskId, options);
  }

  /** The result of a group, made of the results that you pass. */
  groupResult(id: string, results: readonly ResultBase[] = []): GroupResult {
    return new GroupResult(id, results, this.canvas.results);
  }

  /** Loads a group's result that `save()` stored, here or in Python; null if there is none. */
  async restoreGroup(id: string): Promise<GroupResult | null> {
    const tuple = await (await this.backend()).groups.restore(id);
    if (tuple === null) return null;
    const result = resultFromTuple(tuple, this.canvas.results);
    if (result instanceof GroupResult) return result;
    throw new DecodeError(`what is stored as group ${id} is the result of a task`);
  }

  /**
   * A signature of a task, whoever runs it, by its name; or of what JSON has of a signature, from here or from Python.
   *
   * @throws InvalidSignatureError
   */
  signature(task: string, options?: SignatureOptions): TaskSignature;
  signature(task: SignatureLike): Signature;
  signature(task: string | SignatureLike, options: SignatureOptions = {}): Signature {
    return signature(task, options, this);
  }

  /**
   * Connects an error class with Python's class at `path`, such as `shop.errors.OutOfStock`. If a task fails with Python's class,
   * `get()` throws yours, with the same arguments. If a task here throws yours, Python gets its own.
   */
  errorClass(path: string, errorClass: ErrorClass): void {
    this.errors.register(path, errorClass);
    const dot = path.lastIndexOf('.');
    shareErrorClass(errorClass, {
      excType: path.slice(dot + 1),
      excModule: dot === -1 ? null : path.slice(0, dot),
      parameters: constructorParameters(errorClass),
    });
  }

  /**
   * Adds a remote control command that changes something: `celery control <name>`. The handler is given the worker and the
   * arguments, by name; what it returns is the reply, and what it throws the error in it.
   *
   * @throws ConfigError for a name that is taken by Celery, or none.
   */
  controlCommand(name: string, ...rest: CommandDefinition): void {
    this.#addCommand('control', name, rest);
  }

  /** Adds a remote control command that asks something: `celery inspect <name>`. See {@link controlCommand}. */
  inspectCommand(name: string, ...rest: CommandDefinition): void {
    this.#addCommand('inspect', name, rest);
  }

  #addCommand(kind: CommandKind, name: string, rest: CommandDefinition): void {
    const [options, handler] = rest.length === 2 ? rest : [{}, rest[0]];
    this.commands.add(kind, name, options, handler);
  }

  /**
   * Takes settings from an object, or from a file or module: a path (JSON, YAML, JavaScript, and TypeScript where a loader
   * is installed), a package, a `file:` URL. What was given to the constructor holds. Only before their first use; a second
   * call replaces the first. Celery: config_from_object.
   *
   * @throws ConfigError when it cannot be read; at first use, when it has unknown settings.
   */
  configFromObject(source: object | string | URL, options: LoadOptions = {}): void {
    this.#moduleSettings = loadSettings(source, options);
    this.#forgetConfig();
  }

  /** Overrides settings, for programs that run a worker themselves. Call it before the first use of a setting. */
  configure(overrides: { readonly cli?: Settings; readonly env?: NodeJS.ProcessEnv; readonly logger?: Logger }): void;
  /** The logger may be one of winston's or pino's. */
  // oxlint-disable-next-line typescript/unified-signatures -- the first one stands as it was released
  configure(overrides: { readonly logger: WinstonLogger | PinoLogger }): void;
  configure(overrides: {
    readonly cli?: Settings;
    readonly env?: NodeJS.ProcessEnv;
    readonly logger?: UsersLogger;
  }): void {
    const { logger, ...rest } = overrides;
    if (logger !== undefined) this.#logger = adoptLogger(logger);
    this.#overrides = { ...this.#overrides, ...rest };
    this.#forgetConfig();
  }

  /**
   * Signs what is sent, and reads only what is signed by somebody whose certificate is there. It needs the settings
   * `task_serializer = 'auth'` and `accept_content = ['auth']`, and those that are called `security_*`. Celery: setup_security.
   *
   * @throws ConfigError if a setting, key or certificate is missing or wrong.
   */
  setupSecurity(options: SecurityOptions = {}): void {
    setupSecurity(this.config, options);
  }

  #forgetConfig(): void {
    this.#config = undefined;
    this.#queues = undefined;
    this.#routes = undefined;
    this.#configured.forget();
  }

  /**
   * Names modules, or folders of them, whose tasks a worker of this app is to have. They are loaded when it starts, or by
   * {@link loadTasks}. In a folder every module counts, those in its sub-folders too, but no tests, declarations, hidden
   * files, nor names that begin with `_`.
   *
   * @param options.from - `import.meta.url` of the caller, for paths relative to it. @defaultValue the working directory
   */
  autodiscoverTasks(paths: readonly string[], options: { readonly from?: string | URL } = {}): void {
    this.#modules.add(paths, options.from);
  }

  /**
   * Loads the modules of the settings `imports` and `include` and of {@link autodiscoverTasks}, once.
   *
   * @throws ConfigError for one that does not exist or fails to load.
   */
  loadTasks(): Promise<void> {
    return this.#modules.load();
  }

  /** The result backend, opened with the first call. @internal */
  backend(): Promise<Backend> {
    this.#backend ??= openBackend(this.config, this.logger, { broker: () => this.broker }).then((backend) => {
      this.#closers.push(() => backend.close());
      return backend;
    });
    return this.#backend;
  }

  /** Remote control: asks workers about their tasks, changes limits, revokes tasks. Celery: app.control. */
  get control(): Control {
    this.#control ??= new Control({
      config: () => this.config,
      logger: () => this.logger,
      broker: () => this.#connection(),
      operations: () => this.#operations(),
      revoked: this.#revoked,
    });
    return this.#control;
  }

  /**
   * For workers: what their tasks send and read goes over the worker's own backend, which tries on however long it takes.
   * @internal
   */
  adoptBackend(backend: Backend): void {
    this.#backend = Promise.resolve(backend);
  }

  /**
   * For workers and their children: what is sent waits for a broker that is away as long as the worker does. A client gives
   * up by `task_publish_retry_policy`, and its caller is told.
   * @internal
   */
  outlastOutages(): void {
    this.#isPatient = true;
    // One that was opened before gives up; it is closed with the rest.
    this.#broker = undefined;
  }

  /** For workers: warns of follow-ups that go to a queue without a consumer. @internal */
  watchFollowUps(): void {
    this.#unserved.watchFollowUps(this.logger);
  }

  /** A connection to another Redis, which closes with the app. @internal */
  connectTo(target: RedisTarget): RedisPort {
    const redis = openRedis(target, { holdsProcess: false });
    this.#closers.push(() => redis.close());
    return redis;
  }

  /** The worker did not start: the app is a client again, with connections of its own. @internal */
  outliveWorker(): void {
    this.#isPatient = false;
    this.#broker = undefined;
    this.#backend = undefined;
  }

  /** The connection to the broker that this app sends over; opened by its first command. @internal */
  get broker(): RedisPort {
    return this.#connection().redis;
  }

  /** What publishes for this app, also for the worker that runs it. @internal */
  get sender(): Sender {
    return this.#sender;
  }

  /**
   * What a task's own options, or its annotations, say of how it is sent; also for those who send it by its name.
   * @internal
   */
  sendOptionsOf(definition: TaskDefinition): SendOptions {
    return this.#configured.sendOptionsOf(definition);
  }

  /** Sends pending messages and closes all connections. You can call it twice. */
  async close(): Promise<void> {
    this.#unserved.stopWatching();
    await this.#control?.close();
    await this.#broker?.idle();
    this.#broker = undefined;
    this.#backend = undefined;
    const closers = this.#closers;
    this.#closers = [];
    // All at once: each waits for its last answers, on a slow line for long.
    await Promise.all(closers.map((close) => close()));
  }

  #taskOf(definition: TaskDefinition): Task<readonly unknown[]> {
    return new Task(definition, this.#taskPorts);
  }

  async #sendDefined(definition: TaskDefinition, options: SendOptions): Promise<AsyncResult> {
    return this.#send(definition.name, { ...this.sendOptionsOf(definition), ...options });
  }

  #operations(): OperationsPorts {
    const { redis, settings } = this.#connection();
    return {
      config: this.config,
      redis,
      settings,
      queueNames: this.queues.select({ nodename: '' }).map(({ name }) => name),
      logger: this.logger,
      backend: () => this.backend(),
      followUps: async () => ({
        app: this,
        backend: await this.backend(),
        runtime: this.#localRuntime,
        logger: this.logger,
      }),
      broadcast: (method, args, options) => this.control.broadcast(method, args, options),
    };
  }

  #connection(): Connection {
    if (this.#broker === undefined) {
      const { config, clock, logger } = this;
      const broker = new Connection({ config, queues: () => this.queues, clock, logger, isPatient: this.#isPatient });
      this.#broker = broker;
      this.#closers.push(() => broker.redis.close());
    }
    return this.#broker;
  }
}

// The check of the released interface compares the declaration's text, which follows this layout.
// prettier-ignore
type CommandDefinition =
  [handler: CommandHandler<Celeriac>] | [options: CommandOptions, handler: CommandHandler<Celeriac>];
