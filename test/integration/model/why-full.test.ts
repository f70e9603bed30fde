/** Answers of `why` while the worker's only slot is busy. The random scenarios rarely reach these cases. */
import { beforeAll, expect, test } from '@jest/globals';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { QUICK_DISCOVERY } from '../../support/worker.ts';
import type { Kind } from './model.ts';
import { World } from './world.ts';

const plain: Kind = {
  limit: 'none',
  hasRate: false,
  rateLimit: 'none',
  unique: 'none',
  until: 'done',
  acksLate: false,
  isJob: false,
};
const kinds = [plain, { ...plain, limit: 'one' }, { ...plain, hasRate: true }] as const;
const server = useRedis();
let world: World;

async function send(label: string, kind: number, place: string): Promise<void> {
  await world.do({ do: 'send', label, kind, key: 'a', queue: 'celery', timing: 'now', inChord: false });
  await until(`${label} to be ${place}`, async () => (await world.see(label)).why.place === place);
}

beforeAll(async () => {
  world = await World.open(server.freshDb(), {
    kinds,
    workers: 1,
    slots: 1,
    prefetchMultiplier: 0,
    isFair: false,
    hasDeadLetters: true,
    replies: 'prompt',
    seed: 0,
    workerSettings: QUICK_DISCOVERY,
  });
  autoClose(world);
  await world.do({ do: 'start', worker: 0 });
  await send('first', 2, 'running');
});

test('why reports that a prefetched task that has expired will be discarded', async () => {
  await world.do({ do: 'send', label: 'brief', kind: 0, key: 'a', queue: 'celery', timing: 'brief', inChord: false });
  // On a busy machine it expires before the worker takes it, and ends at once.
  await until('it to leave its list', async () => (await world.see('brief')).why.place !== 'queued');
  await until('it to be dead', async () => {
    const { why, state } = await world.see('brief');
    return why.willBeDiscarded === 'expired' || state === 'REVOKED';
  });
});

test('why reports that a task whose limit was lifted waits for a worker slot, not for the limit', async () => {
  await send('second', 2, 'limited');
  expect((await world.see('second')).why.waitsFor).toMatchObject({ kind: 'limit', rate: '1/h' });
  await world.do({ do: 'lift rates' });
  expect((await world.see('second')).why.waitsFor).toEqual({ kind: 'slot' });
});

test('why reports that a task whose limit has spare capacity waits for a worker slot', async () => {
  await world.do({ do: 'send', label: 'third', kind: 1, key: 'a', queue: 'celery', timing: 'now', inChord: false });
  await until('it to leave its list', async () => (await world.see('third')).why.place !== 'queued');
  await until('it to wait for a slot', async () => (await world.see('third')).why.waitsFor?.kind === 'slot');
  expect((await world.see('third')).why.waitsFor).toEqual({ kind: 'slot' });
});

test('why advises more workers or slots for a prefetched task', async () => {
  await send('fourth', 0, 'reserved');
  expect((await world.see('fourth')).why).toMatchObject({ advice: 'Wait, or add workers or slots' });
});
