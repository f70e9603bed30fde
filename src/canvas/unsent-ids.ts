/**
 * Finds references to tasks that have not been sent yet. A later task of a chain or chord has no message of its own;
 * its id appears only in the bodies of the messages that precede it.
 */
import type { Config } from '../config/config.ts';
import type { Envelope } from '../protocol/envelope.ts';
import { acceptSet } from '../protocol/serializers/serializers.ts';
import { readTaskBody, type TaskBody, type TaskEmbed } from '../protocol/task-message.ts';
import { idString } from '../protocol/typed-ids.ts';
import { MAX_SIGNATURE_DEPTH } from '../protocol/signature.ts';
import { readTaskPayload } from '../protocol/forwarding.ts';

/**
 * How a message leads to a later task. `chord`: the message is in the header of a chord whose body contains the task.
 * `task`: the task is in the message's own chain, callbacks or errbacks.
 */
export type Relation = 'chord' | 'task';

/**
 * Returns a message's body, or null if it cannot be decoded. A worker of this app would reject such a message too.
 */
export async function bodyOf(envelope: Envelope, config: Config): Promise<TaskBody | null> {
  const reading = { accept: acceptSet(config.acceptContent), maxBytes: config.celeriacMaxMessageBytes };
  try {
    return readTaskBody(await readTaskPayload(envelope, reading));
  } catch {
    return null;
  }
}

/**
 * Checks whether a message's `embed` (chain, chord, callbacks, errbacks) contains the given task. Returns `chord` if it
 * is in the chord's body, `task` if it is elsewhere, and null if it is absent.
 */
export function relationTo(taskId: string, { chord, chain, callbacks, errbacks }: TaskEmbed): Relation | null {
  if (mentions(chord, taskId, 0)) return 'chord';
  return mentions([chain, callbacks, errbacks], taskId, 0) ? 'task' : null;
}

function mentions(value: unknown, taskId: string, depth: number): boolean {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false;
  if ('task_id' in value && idString(value.task_id) === taskId) return true;
  return depth < MAX_SIGNATURE_DEPTH && Object.values(value).some((item) => mentions(item, taskId, depth + 1));
}
