/** Tells what a failed task has saved of its work, which a rerun repeats and a resume keeps. */
import { ANY_CALL } from '../../backend/progress.ts';
import { readCheckpoint } from '../../features/jobs/store/format/checkpoint-format.ts';
import { STEP_COUNT } from '../../features/jobs/store/format/journal-fields.ts';
import { jobKeys } from '../../features/jobs/store/format/keys.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** Returns null if nothing is saved, or if it cannot be read: the answer only selects a note or an advice. */
export async function savedWork(
  { backend, config }: OperationsPorts,
  id: string,
): Promise<'steps' | 'checkpoint' | null> {
  const keys = jobKeys(config);
  const address = { key: keys.checkpoint(id), hash: keys.results(id), call: ANY_CALL };
  try {
    const saved = await (await backend()).values.progress?.(address, { kind: 'read', withFields: true });
    if (saved === undefined) return null;
    if (STEP_COUNT in saved.fields) return 'steps';
    return saved.checkpoint !== null && readCheckpoint(address.key, saved.checkpoint) != null ? 'checkpoint' : null;
  } catch {
    return null;
  }
}
