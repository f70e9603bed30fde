import { ANY_CALL, applyToProgress, type ProgressValues } from '../../src/backend/progress.ts';

/** Writes a checkpoint and fields without an owner. If `checkpoint` is undefined, an existing one stays. */
export async function writeProgress(
  values: ProgressValues,
  [key, hash]: readonly [string, string],
  fields: Readonly<Record<string, string>>,
  checkpoint?: string,
): Promise<void> {
  const write = {
    checkpoint: checkpoint ?? '{}',
    keepsCheckpoint: checkpoint === undefined,
    fields: Object.entries(fields),
    drop: [],
  };
  await applyToProgress(values, { key, hash, call: ANY_CALL }, { kind: 'write', ...write, seconds: 86_400 });
}
