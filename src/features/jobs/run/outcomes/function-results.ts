/**
 * Encodes what the functions of steps return, and warns of results that the handler should not rely on. A function that has
 * returned has done its work. So if its result cannot be stored, it does not run again until its failed job is resumed.
 */
import { EncodeError } from '../../../../errors.ts';
import { isLaterAttempt } from '../../../../protocol/origin.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import { withoutAutoretry } from '../../../../tasks/retry.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import { warnOfLosses } from '../lists/result-data.ts';
import type { OnUnknownClass, StoredValue, StoredValues } from '../lists/stored-values.ts';
import type { Journal } from '../journal/journal.ts';
import { isOfAttempt } from './step-failures.ts';
import { encodeResult, saveMarks } from './step-result.ts';

export class FunctionResults {
  readonly #task: TaskContext;
  readonly #journal: Journal;
  readonly #values: StoredValues;
  /** The steps whose results this run could not store. */
  #unstored: Set<string> | undefined;

  constructor(task: TaskContext, journal: Journal, values: StoredValues) {
    this.#task = task;
    this.#journal = journal;
    this.#values = values;
  }

  /** Call this before a step's function. @throws EncodeError if the function has returned before, in vain. */
  refuseRepeat(name: string): void {
    const note = this.#journal.notes('unstored').get(name);
    if (note === undefined) return;
    const { request } = this.#task;
    const isRetried =
      isLaterAttempt(request, request.headers) && isOfAttempt({ retries: Infinity, parentId: note.parentId }, request);
    if (isRetried || this.#unstored?.has(name) === true) throw withoutAutoretry(new EncodeError(note.message));
    this.#journal.saveNote('unstored', name, undefined).catch(() => undefined);
  }

  decode(name: string, text: string, onUnknown?: OnUnknownClass): unknown {
    return text === ''
      ? undefined
      : this.#values.decode({ text, marks: this.#journal.notes('marks').get(name) }, onUnknown);
  }

  /** Encodes the result of another task. @throws EncodeError */
  encodeCall(name: string, value: unknown): string {
    return saveMarks(this.#journal, name, encodeResult(this.#values, name, value));
  }

  /** @throws EncodeError */
  encode(name: string, value: unknown): string {
    const task = this.#task;
    try {
      const encode = (onReduced?: () => void): StoredValue => encodeResult(this.#values, name, value, onReduced);
      const stored = typeof value === 'object' ? warnOfLosses(task, `the result of step "${name}"`, encode) : encode();
      return saveMarks(this.#journal, name, stored);
    } catch (error) {
      const message = `${errorMessage(error)}. Its function has done its work, so only a resume or a new call runs it again`;
      (this.#unstored ??= new Set()).add(name);
      // The step's failure is written with it, and meets the same error.
      this.#journal.saveNote('unstored', name, { parentId: task.request.id, message }).catch(() => undefined);
      throw withoutAutoretry(new EncodeError(message, { cause: (error as Error).cause }));
    }
  }
}
