/**
 * The steps of a completed job. Its end deletes the journal, and first copies the names, states and times of the latest
 * steps to the record, with the start version (lua/keep-steps.lua). Each step is a list, which takes less than half the
 * memory of an object.
 */
import { readHash, readStartVersion, readSteps, type JobStep, type JournalStore } from '../format/journal-fields.ts';
import { FIELD } from '../format/record.ts';
import { jsonOrNull } from '../../../../util/values/json-text.ts';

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
  store: JournalStore,
  id: string,
): Promise<{ readonly steps: JobStep[]; readonly startVersion: number | null }> {
  // A job is completed once its result is stored, which is before its end. In this order, one of the reads finds the steps.
  const [journal, version] = await Promise.all([readSteps(store, id), readStartVersion(store, id)]);
  const [kept = null, keptVersion] = await readHash(store.redis, store.keys.record(id), [
    FIELD.steps,
    FIELD.startVersion,
  ]);
  const rows = kept === null ? (journal ?? []).slice(-MAX_KEPT_STEPS).map(rowOf) : parseRows(kept);
  return { steps: rows.map(stepOf), startVersion: Number(keptVersion) || (version ?? (kept === null ? null : 1)) };
}

/** Returns no rows for a damaged text. They are only displayed. */
function parseRows(text: string): Row[] {
  const rows = jsonOrNull(text);
  return Array.isArray(rows) ? (rows as Row[]).filter((row) => Array.isArray(row) && typeof row[0] === 'string') : [];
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
