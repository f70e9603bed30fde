/**
 * The call that a job is in. Whatever continues a job takes its message from here, and only the restart of a job that
 * was never paused takes the first call.
 * The two differ once the job has replaced itself, or a retry has changed its arguments: each start of either stores its message (lua/job-start.lua), and a
 * pause stores the call at which the job has stopped.
 */
import { isCallOfKey } from '../format/carrier.ts';
import { NOTE_PREFIXES, OF_RUN, readFields } from '../format/journal-fields.ts';
import { FIELD, nullIfCorrupt, readMessage, type MessageRecord } from '../format/record.ts';
import type { JobStore } from '../access/store.ts';
import { series } from './current-job.ts';

/** Returns null if no message is stored. @throws DecodeError if the message is corrupt */
export async function currentCall(store: JobStore, id: string): Promise<MessageRecord | null> {
  // A record that was shelved in format 8 can still have the replacement, beside a later call.
  const [replacement, shelvedAt] = await fieldsOf(store, id, FIELD.replacement, FIELD.shelvedAt);
  return replacement != null && shelvedAt === null
    ? readMessage(store.keys.record(id), replacement)
    : store.message(id);
}

/** Like `currentCall`, but returns null for a corrupt message. */
export function currentCallIfValid(store: JobStore, id: string): Promise<MessageRecord | null> {
  return currentCall(store, id).catch(nullIfCorrupt);
}

/**
 * Returns true if a failed job's progress is gone, so that a resume would repeat finished work. That includes a job that
 * has called `task.replace`, unless its journal names the replacement, because the resumed job then only sends that.
 */
export async function hasLostProgress(store: JobStore, id: string): Promise<boolean> {
  const [note = null] = await readFields(store, id, [NOTE_PREFIXES.replacement + OF_RUN]);
  if (note !== null) return false;
  const [isIgnored, hadProgress] = await fieldsOf(store, id, FIELD.isIgnored, FIELD.hadProgress);
  return isIgnored !== null || (hadProgress === '1' && !(await store.hasProgress(id)));
}

/** Returns true if the job, or one that it has resumed, began with this call. */
export async function beganWith(store: JobStore, lastId: string, call: string): Promise<boolean> {
  for (const { id } of await series(store, lastId, 'predecessors')) {
    const [key] = await fieldsOf(store, id, FIELD.firstCall);
    if (key != null && isCallOfKey(call, key)) return true;
  }
  return false;
}

/** Returns true if the job, or one that it has resumed, was sent as this task. */
export async function beganAs(store: JobStore, id: string, task: string): Promise<boolean> {
  return (await series(store, id, 'predecessors')).some(({ meta }) => meta?.task_name === task);
}

/** Returns true if a celeriac worker has started the job, or one that it has resumed. */
export async function hasRunOnCeleriac(store: JobStore, id: string): Promise<boolean> {
  return (await series(store, id, 'predecessors')).some(({ record }) => record?.startedAt != null);
}

async function fieldsOf({ redis, keys }: JobStore, id: string, ...fields: string[]): Promise<(string | null)[]> {
  return (await redis.command('HMGET', keys.record(id), ...fields)) as (string | null)[];
}
