import { expect, test } from '@jest/globals';
import { inheritsKey, nextAttempt, originByHeaders, withoutOriginHeaders } from '../../../src/protocol/origin.ts';
import type { TaskHeaders } from '../../../src/protocol/task-message.ts';

const ETA = '2026-01-01T00:00:00+00:00';

function headersOf(given: Partial<TaskHeaders>): TaskHeaders {
  return { retries: 0, eta: null, replacedTaskNesting: 0, custom: {}, ...given } as TaskHeaders;
}

test.each<[string, Partial<TaskHeaders>, string | undefined, boolean]>([
  ['a new call', { eta: ETA }, undefined, false],
  ['a retry, also one from Python', { retries: 1 }, 'retry', true],
  ['a snooze', { eta: ETA, custom: { celeriac_snoozed: true } }, 'retry', true],
  ['the rerun of a snoozed task', { custom: { celeriac_snoozed: true, celeriac_rerun: true } }, 'rerun', false],
  ['the retry of a rerun', { retries: 1, custom: { celeriac_rerun: true } }, 'retry', true],
  ['a replacement', { replacedTaskNesting: 1 }, 'replacement', false],
  [
    'a replacement with the same key',
    { replacedTaskNesting: 1, custom: { celeriac_same_key: true } },
    'replacement',
    true,
  ],
  ['a resume that Redis has not confirmed', { custom: { celeriac_resumes: ['old'] } }, undefined, false],
])('the headers of %s give its origin, and whether it inherits the unique key', (_name, given, origin, inherits) => {
  const headers = headersOf(given);
  expect([originByHeaders(headers), inheritsKey(headers, headers.custom)]).toEqual([origin, inherits]);
});

test.each([
  ['a retry', { retries: 1 }, 1],
  ['a snooze', { retries: 7, snooze: {} }, 0],
])('the message that %s sends is recognized, and only its own headers can be removed again', (_name, plan, retries) => {
  const next = headersOf({ ...nextAttempt(plan, headersOf({ custom: { tenant: 'a' } })), eta: ETA });
  expect([originByHeaders(next), next.retries]).toEqual(['retry', retries]);
  expect(withoutOriginHeaders(next.custom)).toEqual({ tenant: 'a' });
});
