/** Resetting a retry's message to a first attempt leaves the rest of its text unchanged. */
import { expect, test } from '@jest/globals';
import { asFirstAttempt } from '../../../src/protocol/first-attempt.ts';

test.each([
  [
    '{"headers": {"eta": "2026-01-01", "n": 1.0, "retries": 3, "expires": 1e9}, "body": "retries"}',
    '{"headers": {"eta": null, "n": 1.0, "retries": 0, "expires": null}, "body": "retries"}',
  ],
  ['{"headers": {"retries": 2}}', '{"headers": {"retries": 0, "eta": null, "expires": null}}'],
  ['{"headers": {}}', '{"headers": {"retries": 0, "eta": null, "expires": null}}'],
  ['{"body": ""}', '{"body": ""}'],
])('asFirstAttempt resets only the retry fields of %s', (raw, fresh) => {
  expect(asFirstAttempt(raw)).toBe(fresh);
});
