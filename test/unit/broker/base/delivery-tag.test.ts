import { expect, test } from '@jest/globals';
import { version } from 'uuid';
import { newDeliveryTag, sentAtMs } from '../../../../src/broker/base/delivery-tag.ts';

test('delivery tags are ascending version 7 UUIDs, each with its time and its own random part', () => {
  const before = Date.now();
  const tags = Array.from({ length: 600 }, () => newDeliveryTag());
  expect(tags).toEqual(tags.toSorted());
  expect(new Set(tags.map((tag) => tag.slice(-11))).size).toBe(600);
  expect(new Set(tags.map((tag) => version(tag)))).toEqual(new Set([7]));
  expect(sentAtMs(tags[0])).toBeGreaterThanOrEqual(before);
});
