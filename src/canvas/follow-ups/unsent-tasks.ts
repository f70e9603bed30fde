/** Lists the tasks inside a signature that will never be sent. Each has an id that a caller may be waiting for. */
import type { CanvasApp } from '../canvas-app.ts';
import { Chain } from '../chain.ts';
import { Chord } from '../chord.ts';
import { Group } from '../group.ts';
import { nested } from '../nesting.ts';
import { asSignature, Signature } from '../signature.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** A signature in its JSON form. */
export type WireRecord = Readonly<Record<string, unknown>>;

/** A task or group that has an id but will never be sent. */
export interface UnsentTask {
  readonly id: string;
  readonly signature: WireRecord;
  readonly options: WireRecord;
  /**
   * True if a chord is waiting for this task and must be notified that it failed. False if the task has no chord, or
   * that chord will never be sent either.
   */
  readonly isPart: boolean;
}

export function unsentTasks(signature: WireRecord, app: CanvasApp): UnsentTask[] {
  const { subtask_type: subtaskType = null } = signature;
  if (subtaskType === null) return ownTask(signature, true);
  try {
    const tasks = collectTasks(asSignature(signature, app), true);
    const [own] = ownTask(signature, false);
    // Report the outer signature as it was received, not in its re-serialized form.
    return tasks.map((task) => (task.id === own?.id ? { ...task, signature } : task));
  } catch {
    // The signature contains an invalid part, but a caller may still be waiting for its own id.
    return ownTask(signature, true);
  }
}

/**
 * @param counts - false if the chord that these tasks belong to will never be sent, and so need not be notified of
 * their failure.
 */
function collectTasks(signature: Signature, counts: boolean): UnsentTask[] {
  const each = (tasks: readonly Signature[], count: boolean): UnsentTask[] =>
    tasks.flatMap((task) => collectTasks(task, count));
  return nested(() => {
    if (signature instanceof Chain) return each((signature as Chain).tasks, counts);
    const own = (isPart: boolean): UnsentTask[] => ownTask(signature.toJSON(), isPart);
    // A chord counts the members of a group individually, not the group itself.
    if (signature instanceof Group) return [...own(false), ...each((signature as Group).tasks, counts)];
    if (!(signature instanceof Chord)) return own(counts);
    // The header tasks are not counted, because this chord's body will not run either.
    const { tasks, body } = signature as Chord;
    return [...own(false), ...each(tasks, false), ...(body === null ? [] : collectTasks(body, counts))];
  });
}

function ownTask(signature: WireRecord, counts: boolean): UnsentTask[] {
  const options = isPlainObject(signature['options']) ? signature['options'] : {};
  const id = textOrNull(options['task_id']);
  if (id === null) return [];
  const { chord } = options;
  return [{ id, signature, options, isPart: counts && (isPlainObject(chord) || chord instanceof Signature) }];
}
