import { expect, test } from '@jest/globals';
import { sentences } from '../../../src/log.ts';

/** The expected lines are those that Celery 5.6.3 prints for these values. */
test.each([
  [sentences.taskReceived('a.b', 'i'), 'Task a.b[i] received'],
  [sentences.taskSucceeded('a.b', 'i', 0.25, "'x'"), "Task a.b[i] succeeded in 0.25s: 'x'"],
  [sentences.taskFailed('a.b', 'i', "ValueError('x')"), "Task a.b[i] raised unexpected: ValueError('x')"],
  [sentences.taskFailedExpectedly('a.b', 'i', 'E()'), 'Task a.b[i] raised expected: E()'],
  [sentences.taskInternalError('a.b', 'i', 'E()'), 'Task a.b[i] INTERNAL ERROR: E()'],
  [sentences.taskRetried('a.b', 'i', 'Retry in 3s'), 'Task a.b[i] retry: Retry in 3s'],
  [sentences.taskIgnored('a.b', 'i'), 'Task a.b[i] ignored'],
  [sentences.taskRejected('a.b', 'i', 'reject requeue=False: no'), 'Task a.b[i] reject requeue=False: no'],
  [sentences.taskRevoked('a.b', 'i'), 'Discarding revoked task: a.b[i]'],
  [sentences.taskRevoked('a.b', 'i', "{'k': 'v'}"), "Discarding revoked task: a.b[i] (revoked by header: {'k': 'v'})"],
  [sentences.softTimeLimit('a.b', 'i', 2), 'Soft time limit (2s) exceeded for a.b[i]'],
  [sentences.hardTimeLimit('a.b', 'i', 2), 'Hard time limit (2s) exceeded for a.b[i]'],
  [sentences.connected('redis://h:6379/0'), 'Connected to redis://h:6379/0'],
  [sentences.tryingAgain(2, 1, 100), 'Trying again in 2.00 seconds... (1/100)'],
  [sentences.tryingAgain(1, 2, null), 'Trying again in 1.00 second... (2/None)'],
  [sentences.tryingAgain(0.5, 1, 100), 'Trying again now... (1/100)'],
  [sentences.tryingAgain(61, 1, 100), 'Trying again in 1.02 minutes... (1/100)'],
  [sentences.cannotConnect('redis://h', 'why', 'next'), 'consumer: Cannot connect to redis://h: why.\nnext\n'],
])('the log line "%s" matches Celery\'s', (sentence, expected) => expect(sentence).toBe(expected));

test('a traceback is logged on separate lines after the log message', () => {
  expect(sentences.taskFailed('a', 'i', 'E()', 'Traceback ...')).toBe(
    'Task a[i] raised unexpected: E()\nTraceback ...',
  );
});

test("the log line for an unregistered task uses Celery's wording", () => {
  expect(sentences.unknownTask('no.such')).toContain(
    "Received unregistered task of type 'no.such'.\nThe message is kept as a dead letter",
  );
});

test('the control characters of a logged reason are escaped', () => {
  expect(sentences.decodeError('\x1b]0;title\x07')).toContain('body: \\x1b]0;title\\x07\n');
});
