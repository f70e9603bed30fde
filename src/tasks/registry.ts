/**
 * Maps task names to definitions. It uses a Map so that `__proto__` is a valid name. Counterpart:
 * celery/app/registry.py.
 */
import { isDeepStrictEqual } from 'node:util';
import { ConfigError, NotRegisteredError } from '../errors.ts';
import { nearestName } from '../util/values/nearest.ts';
import { optionTable, type OptionTable } from './options/table.ts';
import { type TaskDefinition } from './task.ts';
import { isBuiltinTask } from '../protocol/builtin-tasks.ts';

export class TaskRegistry implements Iterable<TaskDefinition> {
  /** The options that the app's tasks accept. */
  readonly optionTable: OptionTable;
  readonly #definitions = new Map<string, TaskDefinition>();
  /** The names that were given to different tasks before a worker started. */
  readonly #duplicates = new Set<string>();
  readonly #onReplaced: (taskName: string) => void;
  #isServed = false;

  /** @param onReplaced - called when a task is replaced after a worker has started with it. */
  constructor(onReplaced: (taskName: string) => void = () => undefined, table = optionTable()) {
    this.optionTable = table;
    this.#onReplaced = onReplaced;
  }

  /**
   * Registers a task, replacing any earlier one with the same name, because a hot reload defines each task again.
   * Differs from Celery, which keeps the task that it creates first.
   */
  register(definition: TaskDefinition): void {
    const { name } = definition;
    const before = this.#definitions.get(name);
    this.#definitions.set(name, definition);
    // An app replaces a built-in task on purpose.
    if (before === undefined || isBuiltinTask(name) || isSameTask(before, definition)) return;
    if (this.#isServed) this.#onReplaced(name);
    else this.#duplicates.add(name);
  }

  /**
   * Returns the tasks for a worker that starts. Later definitions count as hot reloads, which may start the next worker.
   * @throws ConfigError if a name is used twice, because the calls of one task would run the other's handler.
   */
  serve(): TaskDefinition[] {
    const [duplicate] = this.#duplicates;
    if (duplicate !== undefined)
      throw new ConfigError(`task "${duplicate}" is defined twice. Rename one of the two, or load its file only once`);
    this.#isServed = true;
    return [...this];
  }

  has(name: string): boolean {
    return this.#definitions.has(name);
  }

  find(name: string): TaskDefinition | undefined {
    return this.#definitions.get(name);
  }

  /** @throws NotRegisteredError, whose message suggests similar registered names. */
  get(name: string): TaskDefinition {
    const definition = this.#definitions.get(name);
    if (definition === undefined) throw new NotRegisteredError(name, this.#similar(name));
    return definition;
  }

  /**
   * Returns the sorted task names, as `inspect registered` shows them.
   * @param options.builtins - include the built-in `celery.*` tasks.
   */
  names(options: { readonly builtins?: boolean } = {}): string[] {
    const names = [...this.#definitions.keys()].sort();
    return options.builtins === true ? names : names.filter((name) => !isBuiltinTask(name));
  }

  get size(): number {
    return this.#definitions.size;
  }

  [Symbol.iterator](): IterableIterator<TaskDefinition> {
    return this.#definitions.values();
  }

  /**
   * Suggests the closest spelling, and names that differ only in the module, such as `tasks.add` for `proj.tasks.add`.
   */
  #similar(name: string): string[] {
    const lastPart = name.slice(name.lastIndexOf('.') + 1);
    const similar = new Set<string>();
    const nearest = nearestName(name, this.#definitions.keys());
    if (nearest !== null) similar.add(nearest);
    for (const known of this.#definitions.keys()) {
      if (similar.size >= 3) break;
      if (known === lastPart || known.endsWith(`.${lastPart}`)) similar.add(known);
    }
    return [...similar];
  }
}

function isSameTask(a: TaskDefinition, b: TaskDefinition): boolean {
  return a.handler === b.handler && a.instance === b.instance && isDeepStrictEqual(a.options, b.options);
}
