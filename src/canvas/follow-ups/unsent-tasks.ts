/** Lists the tasks inside a signature that will never be sent. Each has an id that a caller may be waiting for. */
import type { CanvasApp } from '../canvas-app.ts';
import { Chain } from '../chain.ts';
import { Chord } from '../chord.ts';
import { Group } from '../group.ts';
import { nested } from '../nesting.ts';
import { asSignature, Signature } from '../signature.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { fieldsOf } from '../../protocol/serializers/verbatim.ts';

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
    // `collectTasks` serializes each parsed signature again, which may change its JSON. For the outermost one, put back
    // the JSON that was received.
    return tasks.map((task) => (task.id === own?.id ? { ...task, signature } : task));
  } catch {
    // A signature nested in this one is invalid, so the tasks inside cannot be listed. Still return the outer
    // signature, because a caller may be waiting for the result under its id.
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
    // An enclosing chord waits for each member of a group, not for the group itself. So list the group's own id with
    // `isPart` false, and its members as usual.
    if (signature instanceof Group) return [...own(false), ...each((signature as Group).tasks, counts)];
    if (!(signature instanceof Chord)) return own(counts);
    // An enclosing chord waits only for this chord's body. The header tasks get `isPart` false: they would report to
    // this chord, which is never sent and so is not waiting for them.
    const { tasks, body } = signature as Chord;
    return [...own(false), ...each(tasks, false), ...(body === null ? [] : collectTasks(body, counts))];
  });
}

function ownTask(signature: WireRecord, counts: boolean): UnsentTask[] {
  const fields = fieldsOf(signature['options']);
  const options = isPlainObject(fields) ? fields : {};
  const id = textOrNull(options['task_id']);
  if (id === null) return [];
  const { chord } = options;
  return [{ id, signature, options, isPart: counts && (isPlainObject(chord) || chord instanceof Signature) }];
}
