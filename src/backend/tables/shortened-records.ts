/**
 * Replacements for a task state that the database has refused, for example because of an emoji in a `utf8mb3` table or
 * a traceback beyond the 64 KB of a MySQL `TEXT`. Differs from Celery, which leaves such a task without its state.
 */
import { pyStr, readWireException } from '../../protocol/exceptions.ts';
import type { ExtendedMeta, ResultRecord } from '../../protocol/result-meta.ts';
import { EXCEPTION_STATES } from '../../protocol/states.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import { isPlainObject } from '../../util/values/objects.ts';

const TRACEBACK_LENGTH = 8000;
const TEXT_LENGTH = 1000;
const OMISSION = ' [...] ';

/** Returns the records to try in order. Only the last one changes the result, and only if that is an exception. */
export function shortenedRecords(record: ResultRecord): ResultRecord[] {
  const { state, result, traceback = null, extended } = record;
  const shortened: ResultRecord = {
    ...record,
    traceback: plainOrNull(traceback, TRACEBACK_LENGTH),
    ...(extended !== undefined && { extended: shortenExtended(extended) }),
  };
  // A task can store any value with `updateState`, also in these states.
  const isException = EXCEPTION_STATES.has(state) && isPlainObject(result) && typeof result['exc_type'] === 'string';
  const exception = isException ? readWireException(result) : null;
  if (exception === null) return traceback === null && extended === undefined ? [] : [shortened];
  const minimal: ResultRecord = {
    ...shortened,
    result: {
      exc_type: plain(exception.exc_type),
      exc_message: [plain(pyStr(exception.exc_message))],
      exc_module: plainOrNull(exception.exc_module),
    },
    traceback: plainOrNull(traceback),
    children: [],
  };
  return [shortened, minimal];
}

function shortenExtended(extended: ExtendedMeta): ExtendedMeta {
  return {
    name: plainOrNull(extended.name),
    args: plain(extended.argsrepr ?? saferepr(extended.args)),
    kwargs: plain(extended.kwargsrepr ?? saferepr(extended.kwargs)),
    worker: plainOrNull(extended.worker),
    retries: extended.retries,
    queue: plainOrNull(extended.queue),
    periodicTaskName: plainOrNull(extended.periodicTaskName ?? null),
  };
}

function plainOrNull(text: string | null, length?: number): string | null {
  return text === null ? null : plain(text, length);
}

/** Returns at most `length` ASCII characters. Others become escapes such as `\u{1f600}`. */
function plain(text: string, length = TEXT_LENGTH): string {
  const escaped = withoutMiddle(text, length).replace(
    /[^\t\n -~]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );
  return withoutMiddle(escaped, length);
}

/** Keeps both ends, because a stack trace begins with the message and ends with the calls. */
function withoutMiddle(text: string, length: number): string {
  if (text.length <= length) return text;
  const kept = Math.floor((length - OMISSION.length) / 2);
  return text.slice(0, kept) + OMISSION + text.slice(-kept);
}
