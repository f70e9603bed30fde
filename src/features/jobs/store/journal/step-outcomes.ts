/** Reads the outcome of one step from a job's journal, for display. A damaged one counts as missing. */
import { loads } from '../../../../protocol/serializers/json.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import {
  NOTE_PREFIXES,
  readFields,
  RESULT_PREFIX,
  VALUE_PREFIX,
  type ChildCall,
  type JournalStore,
} from '../format/journal-fields.ts';

/**
 * Returns the result of a finished step, or else the value that was sent under its name. A wait that has returned its
 * default has not received that, even if another value has come too late.
 */
export async function readStepResult(
  store: JournalStore,
  id: string,
  name: string,
): Promise<{ readonly value: unknown; readonly isReceived: boolean }> {
  const [result = null, sent = null] = await readFields(store, id, [RESULT_PREFIX + name, VALUE_PREFIX + name]);
  return { value: decoded(result ?? sent), isReceived: sent !== null && (result ?? sent) === sent };
}

/** Returns the outcome of a step's call that has failed. One that has timed out has none. */
export async function readChildFailure(
  store: JournalStore,
  id: string,
  name: string,
  childId: string,
): Promise<Exclude<ChildCall['failure'], 'timeout'>> {
  const calls = decoded((await readFields(store, id, [NOTE_PREFIXES.calls + name]))[0]);
  const failure = Array.isArray(calls)
    ? (calls as (ChildCall | null)[]).findLast((call) => call?.id === childId)?.failure
    : undefined;
  return failure === 'timeout' ? undefined : failure;
}

/** Returns undefined for the empty text of a step that has returned nothing, too. */
function decoded(text: string | null | undefined): unknown {
  return tryOr(() => loads(text ?? ''), undefined);
}
