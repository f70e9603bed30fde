/**
 * Maps task names to definitions. It uses a Map so that `__proto__` is a valid name. Counterpart:
 * celery/app/registry.py.
 */
import { NotRegisteredError } from '../errors.ts';
import { nearestName } from '../util/values/nearest.ts';
import { optionTable, type OptionTable } from './options/table.ts';
import { type TaskDefinition } from './task.ts';
import { isBuiltinTask } from '../protocol/builtin-tasks.ts';

export class TaskRegistry implements Iterable<TaskDefinition> {
  /** The options that the app's tasks accept. */
  readonly optionTable: OptionTable;
  readonly #definitions = new Map<string, TaskDefinition>();
  readonly #onReplaced: (taskName: string) => void;

  /**
   * @param onReplaced - called when an existing name is registered with a different handler. Not called for built-in
   * tasks, which an app replaces on purpose.
   */
  constructor(onReplaced: (taskName: string) => void = () => undefined, table = optionTable()) {
    this.optionTable = table;
    this.#onReplaced = onReplaced;
  }

  /**
   * Registers a task, replacing any earlier one with the same name. Differs from Celery, which keeps the task that it
   * creates first. Among lazily created tasks, that depends on the iteration order of a set.
   */
  register(definition: TaskDefinition): void {
    const before = this.#definitions.get(definition.name);
    this.#definitions.set(definition.name, definition);
    if (before !== undefined && before.handler !== definition.handler && !isBuiltinTask(definition.name))
      this.#onReplaced(definition.name);
  }

  unregister(name: string): boolean {
    return this.#definitions.delete(name);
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
