/** The tasks that a signature would have become, where it will not be sent: each has an id that somebody may wait for. */
import type { CanvasApp } from '../canvas-app.ts';
import { Chain } from '../chain.ts';
import { Chord } from '../chord.ts';
import { Group } from '../group.ts';
import { nested } from '../nesting.ts';
import { asSignature, Signature } from '../signature.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** A signature as JSON has it. */
export type WireRecord = Readonly<Record<string, unknown>>;

/** A task, or a group, which has an id of its own. */
export interface Unrun {
  readonly id: string;
  readonly signature: WireRecord;
  readonly options: WireRecord;
  /** A chord counts on it that is not itself among what will not run. */
  readonly isPart: boolean;
}

export function unrunTasks(signature: WireRecord, app: CanvasApp): Unrun[] {
  const { subtask_type: subtaskType = null } = signature;
  if (subtaskType === null) return one(signature, true);
  try {
    const tasks = within(asSignature(signature, app), true);
    const [own] = one(signature, false);
    // Told of as it came, not as we would write it.
    return tasks.map((task) => (task.id === own?.id ? { ...task, signature } : task));
  } catch {
    // Something in it is no signature; its own id may be awaited all the same.
    return one(signature, true);
  }
}

/** @param counts - a chord that waits for its end is to hear of it. */
function within(signature: Signature, counts: boolean): Unrun[] {
  const each = (tasks: readonly Signature[], count: boolean): Unrun[] => tasks.flatMap((task) => within(task, count));
  return nested(() => {
    if (signature instanceof Chain) return each((signature as Chain).tasks, counts);
    const own = (isPart: boolean): Unrun[] => one(signature.toJSON(), isPart);
    // Its tasks count, each by itself.
    if (signature instanceof Group) return [...own(false), ...each((signature as Group).tasks, counts)];
    if (!(signature instanceof Chord)) return own(counts);
    // Nobody counts for its own body, which will not run either.
    const { tasks, body } = signature as Chord;
    return [...own(false), ...each(tasks, false), ...(body === null ? [] : within(body, counts))];
  });
}

function one(signature: WireRecord, counts: boolean): Unrun[] {
  const options = isPlainObject(signature['options']) ? signature['options'] : {};
  const id = textOrNull(options['task_id']);
  if (id === null) return [];
  const { chord } = options;
  return [{ id, signature, options, isPart: counts && (isPlainObject(chord) || chord instanceof Signature) }];
}
