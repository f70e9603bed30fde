import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { LeaseRenewal, type LeaseReport } from '../../../../src/broker/leases/lease-renewal.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';

const START_MS = 1_000_000;
const LEASE_SECONDS = 20;

beforeEach(() => void jest.useFakeTimers({ now: START_MS }));
afterEach(() => void jest.useRealTimers());

/** Renews once. Redis gives the replies in turn, each after its number of seconds. */
async function renew(replies: { seconds: number; lost?: string[] }[]) {
  const [confirmed, reports] = [new BigInt64Array(new SharedArrayBuffer(8)), [] as LeaseReport[]];
  let calls = 0;
  const run = (): Promise<string[]> => {
    const { seconds = 0, lost = [] } = replies[calls] ?? {};
    calls += 1;
    jest.advanceTimersByTime(seconds * 1000);
    return Promise.resolve(lost);
  };
  const lease = { instance: 'i', held: 'held', member: 'member', answers: 'answers', consumers: [] };
  const config = { keys: new BrokerKeys(), lease, leaseSeconds: LEASE_SECONDS, confirmed };
  await new LeaseRenewal({ run } as unknown as RedisPort, config, (report) => reports.push(report), Date.now).renew();
  return { calls, reports, confirmedAtMs: Number(confirmed[0]) };
}

test('a renewal counts from the time of its request', async () => {
  expect(await renew([{ seconds: LEASE_SECONDS - 1 }])).toMatchObject({ calls: 1, confirmedAtMs: START_MS });
});

test('a renewal that has waited out an outage longer than the lease is repeated at once', async () => {
  expect(await renew([{ seconds: 30 }, { seconds: 0 }])).toMatchObject({ calls: 2, confirmedAtMs: START_MS + 30_000 });
});

test('a renewal that finds lost messages reports them, and does not make the lease valid', async () => {
  const { reports, confirmedAtMs } = await renew([{ seconds: 0, lost: ['tag'] }]);
  expect(reports).toContainEqual({ kind: 'lost', instance: 'i', fields: ['tag'] });
  expect(confirmedAtMs).toBe(0);
});

test('the clock of leases is real, even if it is loaded under a fake date', async () => {
  await jest.isolateModulesAsync(async () => {
    const { leaseClock } = await import('../../../../src/broker/leases/lease-clock.ts');
    expect(Math.abs(leaseClock() - jest.getRealSystemTime())).toBeLessThan(60_000);
  });
});
