/** Finds the `version` of its task that a job needs. The version gate enforces that, and `why` reports it. */
import { loads } from '../../../../protocol/serializers/json.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import type { Progress } from './call-progress.ts';
import { NOTE_PREFIXES, OF_RUN, STEP_COUNT, VERSION_FIELD, type StepNotes } from '../format/journal-fields.ts';

const REPLACEMENT_FIELD = NOTE_PREFIXES.replacement + OF_RUN;

/** Returns the version under which the job has started, or that of the code which has sent it as a replacement. */
export async function neededVersion(progress: Progress, taskName: string, isReplacement: boolean): Promise<number> {
  const fields = await progress.readSome([VERSION_FIELD, REPLACEMENT_FIELD, STEP_COUNT]);
  const replacement = loads(fields[REPLACEMENT_FIELD] ?? 'null') as StepNotes['replacement'] | null;
  const version = Number(fields[VERSION_FIELD] ?? replacement?.version ?? 1);
  if (!(version > 1)) return 1;
  // In format 8, a bare checkpoint passes on the version even to another task, whose own versions are unrelated.
  const mayBeInherited = isReplacement && !(STEP_COUNT in fields);
  return mayBeInherited && (await writerOf(progress)) !== taskName ? 1 : version;
}

async function writerOf(progress: Progress): Promise<unknown> {
  const checkpoint = loads((await progress.readCheckpoint()) ?? 'null');
  return isObjectNotArray(checkpoint) ? checkpoint['task_name'] : undefined;
}
