/**
 * The steps of a completed job. Its end deletes the journal, and first copies the names, states and times of the latest
 * steps to the record (lua/keep-steps.lua). Each is a list, which takes less than half the memory of an object.
 */
import { RedisReplyError } from '../../../errors.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { readSteps, type JobStep } from './journal-fields.ts';
import type { JobKeys } from './keys.ts';
import { FIELD } from './record.ts';

/** lua/keep-steps.lua has the same number. */
const MAX_KEPT_STEPS = 100;

type Row = readonly [
  name: string,
  state: JobStep['state'],
  attempts: number,
  duration?: JobStep['duration'] | undefined,
  startedAt?: string | null | undefined,
  kind?: JobStep['kind'] | null,
  taskId?: string | null | undefined,
  parent?: string | null | undefined,
];

export async function readKeptSteps(
  store: { readonly redis: RedisPort; readonly keys: JobKeys },
  id: string,
): Promise<JobStep[]> {
  // A job is completed once its result is stored, which is before its end. In this order, one of the reads finds the steps.
  const journal = (await readSteps(store, id)) ?? [];
  const kept = await store.redis.command('HGET', store.keys.record(id), FIELD.steps).catch((error: unknown) => {
    if (error instanceof RedisReplyError && error.reply === 'WRONGTYPE') return null;
    throw error;
  });
  return (typeof kept === 'string' ? parseRows(kept) : journal.slice(-MAX_KEPT_STEPS).map(rowOf)).map(stepOf);
}

/** Returns no rows for a damaged text. They are only displayed. */
function parseRows(text: string): Row[] {
  try {
    return (JSON.parse(text) as Row[]).filter((row) => Array.isArray(row) && typeof row[0] === 'string');
  } catch {
    return [];
  }
}

function rowOf({ name, state, attempts, duration, startedAt, kind, taskId, parent }: JobStep): Row {
  return [name, state, attempts, duration, startedAt, kind, taskId, parent];
}

function stepOf([name, state, attempts, duration, startedAt, kind, taskId, parent]: Row): JobStep {
  return {
    name,
    state: state === 'running' ? 'interrupted' : state,
    attempts,
    duration: duration ?? null,
    error: null,
    ...(startedAt != null && { startedAt }),
    ...(kind != null && { kind }),
    ...(taskId != null && { taskId }),
    ...(parent != null && { parent }),
  };
}
