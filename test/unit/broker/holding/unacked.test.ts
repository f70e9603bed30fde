import { expect, test } from '@jest/globals';
import type { EntryReader } from '../../../../src/broker/holding/entries.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Unacked } from '../../../../src/broker/holding/unacked.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

/** @returns how many are being parked, at each word of one that is. */
async function parkThree(run: () => Promise<unknown>): Promise<number[]> {
  const heard: number[] = [];
  const unacked: Unacked = new Unacked({
    redis: { run } as unknown as RedisPort,
    keys: new BrokerKeys(),
    entries: {} as unknown as EntryReader,
    logger: keepingLogger(),
    instance: 'i',
    closed: new AbortController().signal,
    quarantineMaxLength: 10,
    onEnded: () => undefined,
    onParked: () => heard.push(unacked.parking),
  });
  await Promise.allSettled(['a', 'b', 'c'].map((field) => unacked.park(field, 'q', 1)));
  return heard;
}

test('who is told that a message was parked finds it no longer counted: taking goes on by that word', async () => {
  expect(await parkThree(() => Promise.resolve([]))).toEqual([2, 1, 0]);
});

test('also where Redis refuses for good', async () => {
  expect(await parkThree(() => Promise.reject(new Error('a bug of ours')))).toEqual([2, 1, 0]);
});
