import { expect, test } from '@jest/globals';
import { mergeMeta } from '../../../../../src/features/jobs/store/format/meta.ts';

test.each([
  [42, '42'],
  [175928847299117063n, '175928847299117063'],
  ['', null],
])('the user id %s written by Python is read as %j', (user, expected) => {
  expect(mergeMeta({ metadata: { user_id: user } }, null).user_id).toBe(expected);
});

test('timestamps are normalized to UTC, and those without a zone are read as UTC', () => {
  const merged = mergeMeta(
    { created_at: '2025-01-28T10:00:00.123456', started_at: '2025-01-28T12:00:00+02:00', completed_at: 'soon' },
    { paused: true, paused_at: '2025-01-28T10:00:00Z' },
  );
  expect(merged).toMatchObject({
    created_at: '2025-01-28T10:00:00.123456+00:00',
    started_at: '2025-01-28T10:00:00+00:00',
    completed_at: 'soon',
    paused_at: '2025-01-28T10:00:00+00:00',
  });
});
