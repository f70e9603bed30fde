/** The `unique` option of a task, which allows only one waiting or running task per key across all workers. */
import { ConfigError } from '../../../errors.ts';
import type { OnDuplicate } from './scripts.ts';
import { nearestOption } from '../../../util/values/nearest.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { isKeyNames, type KeyNames } from '../../../tasks/arguments/argument-key.ts';

/** Allows only one task at a time for each key, and says what happens to the other calls. */
export interface UniqueOptions {
  /**
   * The argument whose value is the key: a name, a path such as `order.customer_id`, or a list of them.
   * @defaultValue one key for all calls
   */
  readonly by?: KeyNames;
  /**
   * When another task with the same key is allowed again: once this one has finished (`'done'`) or started
   * (`'started'`). @defaultValue 'done'
   */
  readonly until?: 'done' | 'started';
  /**
   * What happens to a task whose key is in use. `'skip'` revokes it, `'join'` gives it the other task's outcome, and
   * `'after'` runs it when the key is released, unless a newer call has replaced it by then.
   * @defaultValue 'skip'
   */
  readonly onDuplicate?: OnDuplicate;
  /**
   * What to do if the `by` argument is missing or cannot be used as a key: run the task anyway, or fail
   * it. @defaultValue 'run'
   */
  readonly onBadKey?: 'run' | 'fail';
}

const CHOICES = {
  until: ['done', 'started'],
  onDuplicate: ['skip', 'join', 'after'],
  onBadKey: ['run', 'fail'],
} as const;
const OPTIONS = ['by', ...Object.keys(CHOICES)];

/** @param where - the prefix for error messages, such as `task "imports.run": unique`. @throws ConfigError */
export function checkUnique(where: string, unique: unknown, ignoresResult: boolean): asserts unique is UniqueOptions {
  const fail = (why: string): never => {
    throw new ConfigError(`${where}${why}`);
  };
  if (!isObjectNotArray(unique)) return fail(" must be an object such as { by: 'order_id' }");
  for (const option of Object.keys(unique)) {
    if (OPTIONS.includes(option)) continue;
    const nearest = nearestOption(option, OPTIONS);
    fail(
      ` has no option "${option}" (${nearest === null ? `known are ${OPTIONS.join(', ')}` : `did you mean "${nearest}"?`})`,
    );
  }
  const { by, onBadKey, onDuplicate } = unique;
  if (by !== undefined && !isKeyNames(by))
    fail(".by must be the name of an argument, a path such as 'order.customer_id', or a list of them");
  for (const [option, choices] of Object.entries(CHOICES)) {
    const value = unique[option];
    if (value !== undefined && !(choices as readonly unknown[]).includes(value))
      fail(`.${option} must be ${choices.map((choice) => `'${choice}'`).join(' or ')}`);
  }
  if (onBadKey !== undefined && by === undefined) fail('.onBadKey has no effect without "by"');
  if (onDuplicate === 'join' && ignoresResult)
    fail(".onDuplicate 'join' needs the other task's result, so it cannot be combined with ignoreResult");
}
