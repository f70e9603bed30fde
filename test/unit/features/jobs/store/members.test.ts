/** A job's worker counts as dead if it is not a live member. A worker that has only just joined does not. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../../src/broker/base/keys.ts';
import { Members } from '../../../../../src/features/jobs/store/access/members.ts';
import type { RedisPort } from '../../../../../src/redis/base/port.ts';

function open(): { readonly members: Members; readonly leases: Map<string, number>; readonly reads: () => number } {
  const leases = new Map<string, number>();
  let reads = 0;
  const command = (name: string): Promise<unknown[]> => {
    if (name === 'TIME') return Promise.resolve(['1000', '0']);
    reads += 1;
    return Promise.resolve([...leases].flatMap(([instance, until]) => [instance, String(until)]));
  };
  const pipeline = (): Promise<unknown[]> => Promise.resolve(['uptime_in_seconds:100000']);
  const port = { isReady: true, on: () => undefined, command, pipeline } as unknown as RedisPort;
  return { members: new Members(port, new BrokerKeys(), 60), leases, reads: () => reads };
}

test('a worker that joined after the list of workers was cached counts as live', async () => {
  const { members, leases } = open();
  leases.set('old', 2000);
  expect(await members.liveInstances(['old'])).toEqual(new Set(['old']));
  leases.set('new', 2000);
  expect(await members.liveInstances(['old', 'new'])).toEqual(new Set(['old', 'new']));
});

test('repeated lookups of dead workers reload the list of workers only once', async () => {
  const { members, leases, reads } = open();
  leases.set('old', 2000).set('dead', 500);
  for (let i = 0; i < 5; i += 1) expect(await members.liveInstances(['old', 'dead', 'gone'])).toEqual(new Set(['old']));
  expect(reads()).toBe(2);
});
