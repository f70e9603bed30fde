/** Compares the arguments of a retry or replacement with those with which the run has started. */
import { isDeepStrictEqual } from 'node:util';
import { argumentsWithoutJob } from '../../../protocol/job-message.ts';
import { dumps, loads } from '../../../protocol/serializers/json.ts';
import { asText } from '../../../protocol/values/as-text.ts';
import { refuseEmptied } from '../../../protocol/values/encodable.ts';
import { orderedNames, type Parameter } from '../../../tasks/arguments/parameters.ts';
import { boundName } from '../../../tasks/arguments/spelling.ts';
import { partsOf, type TaskContext } from '../../../tasks/context/context.ts';
import { SentArguments } from '../../../tasks/context/sent-arguments.ts';
import type { RetryPlan } from '../../../tasks/outcome/predicates.ts';
import { nextArguments, type Arguments } from '../../../tasks/retry.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { withSortedKeys } from '../../../util/values/sorted-keys.ts';
import { digestOf } from '../store/format/call.ts';
import { isCallOf } from './replacement.ts';

export class StartArguments extends SentArguments {
  readonly #task: TaskContext;

  constructor(task: TaskContext) {
    super(task);
    this.#task = task;
  }

  async differFromRetry(plan: Pick<RetryPlan, 'args' | 'kwargs'>): Promise<boolean> {
    return this.#differFrom(nextArguments(plan, this.#task.request, this.#parameters));
  }

  async differFromReplacement(signature: object): Promise<boolean> {
    if (!isCallOf(this.#task.name, signature)) return true;
    const { args, kwargs } = signature as Partial<Arguments>;
    return this.#differFrom({ args: Array.from(args ?? []), kwargs: isObjectNotArray(kwargs) ? kwargs : {} });
  }

  async #differFrom(next: Arguments): Promise<boolean> {
    const start = await this.read();
    if (this.#digestOf(next) === this.#digestOf(start)) return false;
    // A schema may drop an undeclared keyword that the handler reads from its request, so a change to one always counts.
    const declared = orderedNames(this.#parameters);
    if (this.#digestOf(next, declared) !== this.#digestOf(start, declared)) return true;
    return !(await this.#giveSameInput(start, copyOf(next)));
  }

  /** Returns true if the task has a schema that turns both into the same input, as by filling in a default. */
  async #giveSameInput(...calls: [Arguments, Arguments]): Promise<boolean> {
    const { kind, bind } = partsOf(this.#task).task as Partial<TaskDefinition>;
    if (kind !== 'schema' || bind === undefined) return false;
    const { request } = this.#task;
    try {
      const [start, next] = await Promise.all(
        asText(calls).map(async ({ args, kwargs }) => bind(args, kwargs, request.headers, request)),
      );
      // Two different instances with only private fields would compare as equal. This throws for them, so they count as
      // changed.
      refuseEmptied(() => dumps(start));
      return isDeepStrictEqual(start, next);
    } catch {
      return false;
    }
  }

  /**
   * Returns a digest that is the same whether an argument is passed by position or by name, whether a literal default
   * is written out, whether a UUID has its type or is a string, and in whichever order an object has its keys.
   */
  #digestOf({ args, kwargs }: Arguments, ignored: readonly string[] = []): string {
    const parameters = this.#parameters;
    const names = orderedNames(parameters);
    const keywords = Object.entries(argumentsWithoutJob(kwargs, () => false, this.#task.request.headers));
    const isDefault = (name: string, value: unknown): boolean =>
      value === undefined || isDeepStrictEqual(value, parameters.find((each) => each.name === name)?.literal);
    const named = [
      ...args.map((value, index) => [names[index] || String(index), value] as const),
      ...keywords.map(([keyword, value]) => [boundName(parameters, keyword), value] as const),
    ].filter(([name, value]) => !ignored.includes(name) && !isDefault(name, value));
    return digestOf(withSortedKeys(asText(named.sort(([a], [b]) => (a < b ? -1 : 1)))) as unknown[]);
  }

  get #parameters(): readonly Parameter[] {
    return (partsOf(this.#task).task.parameters ?? []) as readonly Parameter[];
  }
}

function copyOf({ args, kwargs }: Arguments): Arguments {
  try {
    const copy = loads(dumps({ args, kwargs })) as Arguments;
    return { ...copy, args: copy.args.map((value, at) => (args[at] === undefined ? undefined : value)) };
  } catch {
    return { args: [...args], kwargs: { ...kwargs } }; // Pickle and YAML carry values that JSON cannot.
  }
}
