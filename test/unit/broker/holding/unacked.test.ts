import { expect, test } from '@jest/globals';
import type { EntryReader } from '../../../../src/broker/holding/entries.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Unacked } from '../../../../src/broker/holding/unacked.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { Claim } from '../../../../src/broker/holding/claim.ts';

function unackedWith(run: () => Promise<unknown>, onParked: () => void = () => undefined): Unacked {
  return new Unacked({
    redis: { run } as unknown as RedisPort,
    keys: new BrokerKeys(),
    entries: {} as unknown as EntryReader,
    logger: keepingLogger(),
    instance: 'i',
    closed: new AbortController().signal,
    quarantineMaxLength: 10,
    onEnded: () => undefined,
    onParked,
  });
}

/** @returns the number of messages still being parked at each notification. */
async function parkThree(run: () => Promise<unknown>): Promise<number[]> {
  const heard: number[] = [];
  const unacked: Unacked = unackedWith(run, () => heard.push(unacked.parking));
  await Promise.allSettled(['a', 'b', 'c'].map((field) => unacked.park(field, 'q', 1)));
  return heard;
}

test('the count of messages being stored until their ETA drops before the listener is notified', async () => {
  expect(await parkThree(() => Promise.resolve([]))).toEqual([2, 1, 0]);
});

test('the count of messages being stored until their ETA also drops if storing fails permanently', async () => {
  expect(await parkThree(() => Promise.reject(new Error('a bug of ours')))).toEqual([2, 1, 0]);
});

test('the ack of a message from a blocking pop does not overtake an ack that is still in its batch', async () => {
  const [sent, reply] = [Promise.withResolvers<true>(), Promise.withResolvers<unknown>()];
  const unacked = unackedWith(() => (sent.resolve(true), reply.promise));
  const claim = new Claim(unacked, 'second');
  const order: string[] = [];
  const acks = [
    unacked.ack('first').then(() => order.push('first')),
    claim.ack('second').then(() => order.push('second')),
  ];
  claim.markSent();
  claim.markReplied('second');
  await sent.promise;
  reply.resolve([]);
  await Promise.all(acks);
  expect(order).toEqual(['first', 'second']);
});
