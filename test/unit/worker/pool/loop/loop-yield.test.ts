/** Consecutive CPU-bound handlers in the async pool. */
import { expect, test } from '@jest/globals';
import type { Outcome } from '../../../../../src/tasks/outcome/outcome.ts';
import { AsyncPool } from '../../../../../src/worker/pool/loop/async.ts';
import type { Request } from '../../../../../src/worker/request/request.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { recordingRuntime } from '../../../tasks/runtime.ts';
import { makeRequest } from '../../requests.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Starts a request the way the dispatcher does. */
async function start(pool: AsyncPool, request: Request, hasPermit = false): Promise<Outcome> {
  const wait = pool.turn(hasPermit);
  if (wait !== undefined) await wait;
  return pool.run(request);
}

/** Returns a pool, and requests whose handlers block for the given milliseconds. */
function computing(...lengths: readonly number[]) {
  const clock = new FakeClock();
  const begun: number[] = [];
  const pool = new AsyncPool({
    name: 'async',
    concurrency: 100,
    runtime: recordingRuntime(),
    logger: keepingLogger([]),
    clock,
  });
  const requests = lengths.map((ms, i) => {
    const handler = (): number => {
      begun.push(i);
      clock.block(ms);
      return i;
    };
    return makeRequest({ handler }).request;
  });
  return { pool, begun, requests };
}

test('the pool yields to the event loop between long CPU-bound handlers', async () => {
  const { pool, begun, requests } = computing(12, 12, 4, 4, 4, 1);
  const runs = requests.map((request) => start(pool, request));
  expect(begun).toEqual([0]);
  await turn();
  expect(begun).toEqual([0, 1]);
  // Short handlers share a turn of the event loop until their total time is too long.
  await turn();
  expect(begun).toEqual([0, 1, 2, 3, 4]);
  expect(await Promise.all(runs)).toMatchObject(requests.map((_, value) => ({ kind: 'success', value })));
});

test('tasks with a permit take turns with the others, and each kind keeps its order', async () => {
  const { pool, begun, requests } = computing(12, 12, 12, 12, 12, 12, 12);
  await Promise.all(requests.map((request, i) => start(pool, request, i >= 3)));
  expect(begun).toEqual([0, 3, 1, 4, 2, 5, 6]);
});

test('the pool starts short handlers without yielding', () => {
  const { pool, begun, requests } = computing(3, 3, 3, 3);
  for (const request of requests) void start(pool, request);
  expect(begun).toEqual([0, 1, 2, 3]);
});
