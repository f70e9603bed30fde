/**
 * The public app: the core, composed with the features and the operations. The members that pass the app to user code
 * are here too, because their types name it.
 */
import { DeadLetters } from '../broker/admin/dead-letters.ts';
import { setLatestApp } from '../canvas/canvas-app.ts';
import { recordNewApp } from '../client/second-apps.ts';
import { appParts, CoreApp } from '../client/app.ts';
import type { CommandKind } from '../client/control/commands.ts';
import type { CommandHandler, CommandOptions } from '../client/control/registry.ts';
import type { Feature } from '../client/feature.ts';
import { Task, type ClientTask } from '../client/task.ts';
import type { Settings } from '../config/config.ts';
import { admission } from '../features/admission/feature.ts';
import { PythonLockServers } from '../features/admission/unique/python-lock-servers.ts';
import { failureEraser } from '../features/history/forget-failure.ts';
import { jobs } from '../features/jobs/feature.ts';
import { TaskHistory } from '../operations/history/history.ts';
import type { OperationsPorts } from '../operations/base/ports.ts';
import type { Whereabouts, WhyOptions } from '../operations/state/task-location.ts';
import type { Middleware } from '../tasks/context/middleware.ts';
import { optionTable } from '../tasks/options/table.ts';
import type { DefineJob, DefineTask } from '../tasks/options/typing.ts';
import { defineTask } from '../tasks/task.ts';
import { TaskContext } from './context.ts';
import { Control } from './control.ts';
import { checkScope, passedHeadersOf, sendingWith } from '../tasks/context/passed-headers.ts';
import { batches } from '../features/batches/feature.ts';
import { defineBatch } from '../features/batches/define.ts';
import type { DefineBatch } from '../features/batches/typing.ts';
import { checkFilter } from '../util/values/filter.ts';
import { Flags } from '../features/history/flags.ts';
import { HistoryKeys } from '../features/history/keys.ts';

/**
 * The features that take part in sending and in the runs of tasks. A worker uses this list and not its app's, because
 * the app may come from another installed copy of the package.
 */
export const FEATURES: readonly Feature[] = [
  jobs(failureEraser),
  admission,
  batches,
  { runtime: () => ({ Context: TaskContext }) },
];

/** The task options of the core and of all features, for code that has no app. */
export const TASK_OPTIONS = optionTable(FEATURES);

/**
 * An application: its settings, its tasks and its connections. Celery: `Celery`.
 * @example
 * ```ts
 * import { Celeriac } from 'celeriac';
 *
 * const app = new Celeriac('shop', { brokerUrl: 'redis://localhost:6379/0', resultBackend: 'redis://localhost:6379/1' });
 * const result = await app.sendTask('tasks.add', { args: [2, 2] });
 * console.log(await result.get({ timeout: 10 })); // 4
 * await app.close();
 * ```
 */
export class Celeriac extends CoreApp {
  #control: Control | undefined;
  /** Lists past tasks and reruns failed ones. Not in Celery. */
  readonly history: TaskHistory = new TaskHistory(() => {
    const { bindings, events } = this[appParts].broker();
    return { ...operationsPortsOf(this), app: this, bindings, events };
  });
  /** Lists, requeues or deletes dead letters, which are messages that no celeriac worker could run. Not in Celery. */
  readonly deadLetters: DeadLetters = new DeadLetters(() => {
    const { redis, bindings, settings } = this[appParts].broker();
    const { keys, prioritySteps } = settings;
    return {
      redis,
      bindings,
      keys,
      prioritySteps,
      logger: this.logger,
      resend: (letter) => this.history.requeue(letter),
      onDiscarded: (taskIds) => this.history.noteDiscarded(taskIds),
      whyObsolete: (taskId) => this.history.whyObsolete(taskId),
    };
  });

  /**
   * @param settings - Celery settings, with names in snake_case or camelCase. An unknown name logs a warning at once,
   * and throws ConfigError when the settings are first used.
   */
  constructor(name: string, settings: Settings = {}) {
    super(name, settings, FEATURES);
    setLatestApp(this);
    recordNewApp(this);
  }

  /**
   * Defines a task: `app.task('tasks.add', (x: number, y: number) => x + y)`. To set options, pass them before the
   * handler.
   *
   * @throws ConfigError if the name, an option or the handler is invalid.
   */
  readonly task: DefineTask<TaskContext<Celeriac>, ClientTask> = (
    name: string,
    ...rest: [options: unknown, handler: unknown] | [handler: unknown]
  ): Task<readonly unknown[]> => {
    const [options, handler] = rest.length === 2 ? rest : [{}, rest[0]];
    const definition = defineTask(name, options, handler, this.registry.optionTable, this[appParts].middleware);
    this.registry.register(definition);
    return new Task(definition, this[appParts].taskPorts);
  };

  /**
   * Defines a job: a task with steps, progress and a log, which can be paused and resumed. It is {@link task} with the options
   * `bind` and `job`. Not in Celery. Example:
   * `app.job('orders.pay', (task, id: number) => task.step('charge', () => charge(id)))`
   */
  readonly job: DefineJob<TaskContext<Celeriac>, ClientTask> = (name: string, ...rest: unknown[]) => {
    const [options, handler] = rest.length === 2 ? rest : [{}, rest[0]];
    return this.task(name, { bind: true, job: true, ...(options as object) }, handler as never) as never;
  };

  /**
   * Defines a task whose handler serves many calls at once. It returns nothing, or a function from an item to its value or Error.
   * Callers send ordinary calls. Not in Celery. Example:
   * `app.batch('count', { size: 50, wait: 1 }, (calls: [word: string][]) => ([word]) => calls.filter(([other]) => other === word).length)`
   *
   * @throws ConfigError if the name, an option or the handler is invalid.
   */
  readonly batch: DefineBatch<TaskContext<Celeriac>, ClientTask> = (
    name: string,
    options: unknown,
    handler: unknown,
  ) => {
    const definition = defineBatch(this, name, options, handler, this[appParts].middleware);
    this.registry.register(definition);
    return new Task(definition, this[appParts].taskPorts) as never;
  };

  /**
   * Adds middleware that wraps every run of the app's tasks, including tasks that are already defined. The first
   * middleware added is the outermost. Example:
   * `app.use((task, next) => tenants.run(task.request.headers['tenant'], next))`
   */
  use(middleware: Middleware<TaskContext<Celeriac>>): this {
    if (typeof middleware !== 'function') throw new TypeError('app.use() needs a function (task, next) => ...');
    this[appParts].middleware.push(middleware as Middleware);
    return this;
  }

  /**
   * Calls `work`, and gives this scope to every task that it sends, even after an `await`. Example:
   * `app.withScope({ tenant: 'acme' }, () => bill.delay(7))`
   *
   * @param scope - values for headers in `celeriac_scope_headers` or `celeriac_passed_headers`. Null stands for none, as in `{ tenant: null }`.
   * @throws InputError if neither setting lists a header, or if a value is undefined, empty, NaN or a promise.
   */
  withScope<Result>(scope: Readonly<Record<string, unknown>>, work: () => Result): Result {
    const { config } = this;
    checkScope(config, scope);
    if (typeof work !== 'function') throw new TypeError('app.withScope() needs a function after the scope');
    return sendingWith(config, passedHeadersOf(config, scope), work);
  }

  /** Remote control of workers: inspect their tasks, change limits and revoke tasks. Celery: app.control. */
  get control(): Control {
    this.#control ??= new Control(this[appParts], () => operationsPortsOf(this));
    return this.#control;
  }

  /**
   * Reports where a task is, what it is waiting for, and what you can do about it. Also works for tasks of Python
   * workers. Not in Celery.
   */
  async why(taskId: string, options: WhyOptions = {}): Promise<Whereabouts> {
    checkFilter('why', options, { queues: 'list', maxMessages: 'option', timeout: 'option', onProgress: 'option' });
    const { why } = await import('../operations/history/on-demand.ts');
    return why(operationsPortsOf(this), taskId, options);
  }

  /**
   * Adds a custom remote control command for `celery control <name>`. The handler receives the worker and the keyword
   * arguments. Its return value is the reply, and an error that it throws is sent as an error reply.
   *
   * @throws ConfigError if the name is invalid or belongs to a built-in command.
   */
  controlCommand(name: string, ...rest: CommandDefinition): void {
    this.#addCommand('control', name, rest);
  }

  /** Adds a custom read-only remote control command for `celery inspect <name>`. See {@link controlCommand}. */
  inspectCommand(name: string, ...rest: CommandDefinition): void {
    this.#addCommand('inspect', name, rest);
  }

  #addCommand(kind: CommandKind, name: string, rest: CommandDefinition): void {
    const [options, handler] = rest.length === 2 ? rest : [{}, rest[0]];
    this.commands.add(kind, name, options, handler as CommandHandler<CoreApp>);
  }
}

/** Returns the parts of an app that the operations use. */
export function operationsPortsOf(app: Celeriac): OperationsPorts {
  const { redis, settings } = app[appParts].broker();
  const historyKeys = new HistoryKeys(settings.keys);
  return {
    appName: app.name,
    config: app.config,
    redis,
    settings,
    historyKeys,
    flags: new Flags(redis, historyKeys),
    tasks: app.registry,
    queueNames: app.queues.select({ nodename: '' }).map(({ name }) => name),
    logger: app.logger,
    backend: () => app.backend(),
    past: () => app.history.past(),
    pastAbout: (id) => app.history.pastAbout(id),
    followUps: async () => ({
      app,
      backend: await app.backend(),
      runtime: app[appParts].taskPorts.runtime,
      logger: app.logger,
    }),
    revoke: (ids, options) => app.control.revoke(ids, options),
    pythonLocks: () => PythonLockServers.of(app),
    broadcast: (method, args, options) => app.control.broadcast(method, args, options),
  };
}

type CommandDefinition =
  | [handler: CommandHandler<Celeriac>]
  | [options: CommandOptions, handler: CommandHandler<Celeriac>];
