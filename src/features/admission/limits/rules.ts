/** Derives the limits that apply to a task in a queue, and the names under which Redis counts them. */
import {
  BadKey,
  hasKeyNames,
  keyReader,
  type KeyNames,
  type KeyReader,
} from '../../../tasks/arguments/argument-key.ts';
import type { LimitOptions } from '../../../tasks/options/feature-types.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { keyName } from '../../../tasks/arguments/key-text.ts';
import type { QueueLimitOptions } from './options.ts';

/** A limit or a `fairBy` rule, as it applies to one task type in one queue. */
export interface Rule {
  readonly name: string;
  /**
   * Extracts the value of `by` from a task's arguments; each value is limited separately. Null if the limit has no
   * `by`.
   */
  readonly read: KeyReader | null;
  /** Undefined if calls without a key share one. */
  readonly onBadKey: LimitOptions['onBadKey'];
  readonly limitsConcurrency: boolean;
  readonly keepsOrder: boolean;
}

/**
 * Returns the name under which Redis stores a queue's limit, or its `fairBy` rule (`turns`). A `fairBy` rule is treated
 * like a limit without a concurrency or rate.
 */
export function queueLimitName(queue: string, kind: 'queue' | 'turns' = 'queue'): string {
  return `${kind}/${keyName(queue)}`;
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
  if (fairBy !== undefined) {
    // `onBadKey: 'run'` is not passed on, because a call without a key would then overtake the calls that wait for their turn.
    const turns = { by: fairBy, onBadKey: onBadKey === 'fail' ? onBadKey : undefined };
    rules.push(ruleOf(queueLimitName(queue, 'turns'), turns, definition));
  }
  if (rate !== undefined || concurrency !== undefined)
    rules.push(ruleOf(queueLimitName(queue), queueOptions, definition));
  if (limits !== undefined) rules.push(ruleOf(keyName(limits.name ?? definition.name), limits, definition));
  return rules;
}

/** Returns the counter of a call for which the rule has read `key`, or null if the rule does not count that call. */
export function limitKeyOf({ name, onBadKey }: Rule, key: string | BadKey | undefined): string | null {
  if (key instanceof BadKey && onBadKey !== undefined) return null;
  const text = key instanceof BadKey ? key.partialKey : key;
  return typeof text === 'string' ? `${name}:${text}` : name;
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
    read: hasKeyNames(options.by) ? keyReader(options.by, definition) : null,
    onBadKey: options.onBadKey,
    limitsConcurrency: options.concurrency !== undefined,
    keepsOrder: options.keepOrder === true,
  };
}
