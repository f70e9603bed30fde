import { expect, jest, test } from '@jest/globals';
import type { Logger } from '../../../../src/log.ts';
import { Background } from '../../../../src/util/async/background.ts';
import { estimateBytes } from '../../../../src/util/system/heap.ts';
import { budgetBytes, MemoryBudget } from '../../../../src/worker/consumer/memory-budget.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { makeRequest } from '../requests.ts';

const MIB = 2 ** 20;

function rig({ isBroadcast = false } = {}) {
  const requeued: (readonly Request[])[] = [];
  const background = new Background(() => undefined);
  const memory = new MemoryBudget({
    whenDelivered: () => Promise.resolve(),
    maxBytes: 10 * MIB,
    logger: { warn: () => undefined } as unknown as Logger,
    background,
    isBroadcast: () => isBroadcast,
    requeue: async (requests) => void requeued.push(requests),
    changed: () => undefined,
  });
  return { memory, requeued, background };
}

function large(): Request {
  const { request } = makeRequest();
  request.delivery.raw += ' '.repeat(4096);
  return request;
}

const bodyOf = (mebibytes: number) => ({ ...makeRequest().request.body, args: [Buffer.alloc(mebibytes * MIB)] });

test('small messages are not counted, and need no promise', () => {
  const { memory } = rig();
  const { request } = makeRequest();
  request.delivery.raw = JSON.stringify({ body: '', properties: { delivery_tag: 'tag' } });
  expect(memory.load(request, () => request.body)).toBe(true);
  expect([request.heldBytes, memory.room]).toEqual([0, Infinity]);
});

test('a message over the whole budget is taken alone, and counts until its request has left', () => {
  const { memory } = rig();
  const request = large();
  expect(memory.load(request, () => bodyOf(20))).toBe(true);
  expect(memory.room).toBe(0);
  memory.left(request);
  expect(memory.room).toBe(1);
});

test.each([false, true])('the rest of a batch is requeued in order, undecoded (asynchronous: %s)', async (isAsync) => {
  const { memory, requeued, background } = rig();
  const batch = Array.from({ length: 5 }, large);
  const read = jest.fn(() => (isAsync ? Promise.resolve(bodyOf(8)) : bodyOf(8)));
  const loaded = await Promise.all(batch.map(async (request) => memory.load(request, read)));
  await background.idle();
  expect(loaded).toEqual([true, true, false, false, false]);
  expect(read).toHaveBeenCalledTimes(2);
  expect(requeued.map((call) => call.map((request) => batch.indexOf(request)))).toEqual([[2, 3, 4]]);
});

test('a body that cannot be decoded does not hold up the next one', async () => {
  const { memory } = rig();
  const broken = memory.load(large(), () => Promise.reject(new Error('corrupt')));
  const next = memory.load(large(), () => bodyOf(1));
  await expect(broken).rejects.toThrow('corrupt');
  expect([await next, memory.room]).toEqual([true, 9]);
});

test('a broadcast is never requeued', () => {
  const { memory } = rig({ isBroadcast: true });
  expect([large(), large()].map((request) => memory.load(request, () => bodyOf(20)))).toEqual([true, true]);
});

test.each([
  ['async', 240, 8000, 60],
  ['async', 4000, 400, 50],
  ['prefork', 4000, 400, 25],
  ['async', 240, -10, 4],
])('pool %s with %i MiB of heap and %i MiB of memory has a budget of %i MiB', (pool, heap, free, budget) => {
  expect(budgetBytes(pool, heap * MIB, free * MIB)).toBe(budget * MIB);
});

test('the estimate covers Maps and Sets, and counts a cycle once', () => {
  const value = new Map<string, unknown>([['bytes', new Set([Buffer.alloc(MIB)])]]);
  value.set('self', value);
  expect(estimateBytes(value, Infinity) / MIB).toBeCloseTo(1);
});
