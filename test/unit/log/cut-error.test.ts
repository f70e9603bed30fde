import { expect, test } from '@jest/globals';
import { sentences } from '../../../src/log.ts';
import { cutMessage } from '../../../src/log/cut-error.ts';
import { errorText, readMessage, rebuiltError } from '../../../src/log/normalize-args.ts';

const message = `start ${'x'.repeat(5_000_000)} end`;
const error = new Error(message);
const stack = error.stack as string;

test.each([
  ['a failure', sentences.taskFailed('t', 'i', message, stack), true],
  ['an internal error', sentences.taskInternalError('t', 'i', message, stack), true],
  ['an error field', errorText(error), true],
  ['the stack for pino', rebuiltError('Error', message, stack).stack as string, true],
  ['the message for pino', rebuiltError('Error', message, stack).message, false],
  ['an expected failure', sentences.taskFailedExpectedly('t', 'i', message), false],
  ['a retry', sentences.taskRetried('t', 'i', message), false],
  ['a rejection', sentences.taskRejected('t', 'i', message), false],
  ['an error in place of a message', readMessage(error), false],
])('the log text of %s keeps both ends of a long message, and any frames', (_what, text, hasFrames) => {
  expect(text.length).toBeLessThan(21_000);
  expect(text).toMatch(/start x+ \.\.\. \(49\d{5} characters cut\) \.\.\. x+ end/);
  expect(text.includes('cut-error.test.ts')).toBe(hasFrames);
});

test.each(['', 'a'])('a cut splits no character, and a second cut changes nothing (padding "%s")', (padding) => {
  const cut = cutMessage(`${padding}${'😀'.repeat(5000)}${padding}`);
  expect(cut).not.toMatch(/\p{Surrogate}/u);
  expect(cutMessage(cut)).toBe(cut);
});
