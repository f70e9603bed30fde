/** Derives the limits that apply to a task in a queue, and the names under which Redis counts them. */
import { keyReader, type KeyNames, type KeyReader } from '../../../tasks/arguments/argument-key.ts';
import type { LimitOptions } from '../../../tasks/options/feature-types.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { limitName, type QueueLimitOptions } from './options.ts';

/** A limit or a `fairBy` rule, as it applies to one task type in one queue. */
export interface Rule {
  readonly name: string;
  /**
   * Extracts the value of `by` from a task's arguments; each value is limited separately. Null if the limit has no
   * `by`.
   */
  readonly read: KeyReader | null;
  readonly failsWithoutKey: boolean;
  readonly limitsConcurrency: boolean;
  readonly keepsOrder: boolean;
  readonly isFairBy: boolean;
}

/**
 * Returns the name under which Redis stores a queue's limit, or its `fairBy` rule (`turns`). A `fairBy` rule is treated
 * like a limit without a concurrency or rate.
 */
export function queueLimitName(queue: string, kind: 'queue' | 'turns' = 'queue'): string {
  return `${kind}/${limitName(queue)}`;
}

/**
 * Builds the limits that apply to a task in a queue. `fairBy` comes first: a message that lacks only a free worker slot
 * waits in the list of its first rule, and should then be scheduled fairly.
 */
export function rulesOf(
  definition: TaskDefinition,
  queue: string,
  queueOptions: QueueLimitOptions = {},
): readonly Rule[] {
  const { limits } = definition.options;
  const { fairBy, rate, concurrency, onBadKey } = queueOptions;
  const rules: Rule[] = [];
  if (fairBy !== undefined)
    rules.push({ ...ruleOf(queueLimitName(queue, 'turns'), { by: fairBy, onBadKey }, definition), isFairBy: true });
  if (rate !== undefined || concurrency !== undefined)
    rules.push(ruleOf(queueLimitName(queue), queueOptions, definition));
  if (limits !== undefined) rules.push(ruleOf(limitName(limits.name ?? definition.name), limits, definition));
  return rules;
}

export function limitKeyOf(name: string, key: string | null): string {
  return key === null ? name : `${name}:${key}`;
}

function ruleOf(
  name: string,
  options: Pick<LimitOptions, 'concurrency' | 'keepOrder'> & {
    readonly by?: KeyNames;
    readonly onBadKey?: LimitOptions['onBadKey'] | undefined;
  },
  definition: TaskDefinition,
): Rule {
  return {
    name,
    read: options.by === undefined ? null : keyReader(options.by, definition),
    failsWithoutKey: options.onBadKey === 'fail',
    limitsConcurrency: options.concurrency !== undefined,
    keepsOrder: options.keepOrder === true,
    isFairBy: false,
  };
}
