/**
 * Lists the tasks that a message will cause: its callbacks, the rest of its chain, and the body of its chord. They have
 * no messages yet, so their ids appear only in the bodies of the messages before them. The signatures come from any
 * sender, so whatever is malformed is skipped.
 */
import { isObjectNotArray, listOf, objectOrEmpty } from '../util/values/objects.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { MAX_SIGNATURE_DEPTH } from './signature.ts';
import { idString } from './typed-ids.ts';

export interface Follower {
  readonly id: string;
  readonly name: string | null;
  /** Ids of the tasks that come directly before it. */
  readonly after: readonly string[];
  /** Its group id. The last task of a chord's body has that of the header, although it is no member. */
  readonly groupId: string | null;
  /** The chord whose body begins with it. */
  readonly bodyOf: string | null;
}

/** What follows a task, as in the `embed` of its message. The chain is in reverse order. */
interface Continuation {
  readonly callbacks?: unknown;
  readonly chain?: unknown;
  readonly chord?: unknown;
}

type Position = Pick<Follower, 'after' | 'bodyOf'>;

const idOf = (value: unknown): string | null => textOrNull(idString(value)) || null;

/**
 * Returns up to `max` followers of a task. One that several of them lead to is listed once for each.
 * @param taskId - null to get only the followers, without the task before them
 */
export function followersOf(
  taskId: string | null,
  groupId: string | null,
  next: Continuation,
  max: number,
): Follower[] {
  const found: Follower[] = [];

  /** Each of these functions returns the position after the tasks that it has added. */
  function continueFrom(
    from: Position,
    group: string | null,
    { callbacks, chain, chord }: Continuation,
    depth: number,
  ): Position {
    for (const callback of listOf(callbacks)) add(callback, from, depth);
    const end = addInOrder(listOf(chain).toReversed(), from, depth);
    add(chord, { after: end.after, bodyOf: group }, depth);
    return end;
  }

  function addInOrder(signatures: readonly unknown[], from: Position, depth: number): Position {
    return signatures.reduce<Position>((position, signature) => add(signature, position, depth), from);
  }

  function add(signature: unknown, from: Position, depth: number): Position {
    if (!isObjectNotArray(signature) || depth > MAX_SIGNATURE_DEPTH || found.length >= max) return from;
    const [kwargs, options, type] = [
      objectOrEmpty(signature['kwargs']),
      objectOrEmpty(signature['options']),
      signature['subtask_type'],
    ];
    if (type === 'chain') return addInOrder(listOf(kwargs['tasks']), from, depth + 1);
    if (type === 'group' || type === 'chord') {
      const first = found.length;
      const members = listOf(kwargs[type === 'group' ? 'tasks' : 'header']);
      // Each member without an id returns `from`, which must count once, or every further group would multiply it.
      const ends = new Set(members.map((member) => add(member, from, depth + 1).after));
      const after = [...new Set([...ends].flat())];
      const bodyOf = found.slice(first).find(({ id }) => id === after[0])?.groupId ?? null;
      return type === 'group' ? { after, bodyOf: null } : add(kwargs['body'], { after, bodyOf }, depth + 1);
    }
    const [id, group] = [idOf(options['task_id']), idOf(options['group_id'])];
    // A task without an id gets one only when it is sent.
    if (id === null) return from;
    found.push({ id, name: textOrNull(signature['task']), groupId: group, ...from });
    const { link: callbacks, chain, chord } = options;
    return continueFrom({ after: [id], bodyOf: null }, group, { callbacks, chain, chord }, depth + 1);
  }

  continueFrom({ after: taskId === null ? [] : [taskId], bodyOf: null }, groupId, next, 0);
  return found;
}
