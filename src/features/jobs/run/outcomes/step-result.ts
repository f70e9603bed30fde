/** The stored form of a step's result. */
import type { CoreApp } from '../../../../client/app.ts';
import { EncodeError } from '../../../../errors.ts';
import { loads } from '../../../../protocol/serializers/json.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import type { Journal } from '../journal/journal.ts';
import { StoredValues, type StoredValue } from '../lists/stored-values.ts';
import { replayError } from './step-failures.ts';
import { storeError } from './stored-error.ts';

const MAX_RESULT_MIB = 8;

export function storedValuesOf(task: TaskContext): StoredValues {
  return new StoredValues({
    readResult: (tuple) => (task.app as CoreApp).canvas.results.read(tuple),
    storeError: (error) => storeError(task, error) as Error,
    restoreError: (stored, onUnknown) => replayError(task, 'a step or item returned', stored, onUnknown) as Error,
  });
}

/**
 * @param onReduced - called if functions, a request or a driver's internals are left out
 * @throws EncodeError, which names the step.
 */
export function encodeResult(
  values: StoredValues,
  name: string,
  value: unknown,
  onReduced = (): void => {},
): StoredValue {
  if (value === undefined) return { text: '' };
  let stored: StoredValue;
  try {
    stored = values.encode(value, onReduced);
    // A stored result that cannot be read would fail every later run.
    if (typeof value === 'object' || typeof value === 'bigint') loads(stored.text);
  } catch (cause) {
    throw new EncodeError(`the result of step "${name}" cannot be stored: ${errorMessage(cause)}`, { cause });
  }
  if (Buffer.byteLength(stored.text) <= MAX_RESULT_MIB * 2 ** 20) return stored;
  throw new EncodeError(
    `the result of step "${name}" is larger than ${MAX_RESULT_MIB} MiB. Store the data elsewhere, and return its path or id`,
  );
}

/** Stores the marks of a step's result, and returns its text. They share their write with that, so a failure is reported there. */
export function saveMarks(journal: Journal, name: string, { text, marks }: StoredValue): string {
  if (marks !== undefined || journal.notes('marks').has(name))
    journal.saveNote('marks', name, marks).catch(() => undefined);
  return text;
}
