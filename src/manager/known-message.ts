/**
 * Finds the message from which a job can be sent again. Uses the job's stored message if there is one, and otherwise
 * rebuilds it from the task name and arguments that `result_extended` adds to the result.
 */
import type { Backend } from '../backend/backend.ts';
import type { MessageRecord } from '../features/jobs/store/record.ts';
import type { JobStore } from '../features/jobs/store/store.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { messageOf } from './sending.ts';

/**
 * Returns the job's task message. Returns null if neither a stored message nor an extended result (`result_extended`)
 * exists, which can happen because Python workers do not store job messages.
 * @throws DecodeError if the stored message is corrupt.
 */
export async function knownMessage(store: JobStore, backend: Backend, id: string): Promise<MessageRecord | null> {
  const stored = await store.message(id);
  if (stored !== null) return stored;
  const [task] = await backend.fetchMany([id]);
  if (task === undefined || task instanceof Error) return null;
  const { name, args, kwargs, queue } = task.extra;
  const taskName = textOrNull(name);
  // The message can be rebuilt only if the result has the task's name and its actual arguments. If the worker could not
  // serialize the arguments, it stored a printed form of them (a string), which cannot be turned back into values.
  if (taskName === null || !Array.isArray(args) || !isObjectNotArray(kwargs)) return null;
  const queueName = textOrNull(queue);
  return messageOf(taskName, { args, kwargs, ...(queueName === null ? {} : { queue: queueName }) });
}
