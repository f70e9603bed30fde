/** A killed worker leaves its remote control mailbox in Redis. Operations must not wait for it again and again. */
import { beforeEach, expect, test } from '@jest/globals';
import { Fleet } from '../../../src/operations/base/fleet.ts';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

/** A request that waited for this many seconds would fail its test. */
const FOREVER = 3600;
const server = useRedis();
let url: string;
let app: Celeriac;

beforeEach(async () => {
  url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url }));
  await app.broker.command('SADD', '_kombu.binding.celery.pidbox', '\x06\x16\x06\x16killed@h.celery.pidbox');
});

async function start(hostname: string): Promise<void> {
  const own = autoClose(new Celeriac('shop', { brokerUrl: url }));
  autoClose(await startTestWorker(own, { hostname }));
  await until('the worker to reply', async () => (await own.control.ping({ destination: [hostname] })).length === 1);
}

async function ping(timeout: number, destination?: string[]): Promise<string[]> {
  const fleet = await Fleet.open(app.history.watchPorts(AbortSignal.any([])).operations, timeout);
  return [...(await fleet.request('ping', {}, destination)).keys()].sort();
}

test('only the first remote control request waits for a killed worker, whose replies arrive again after it restarts', async () => {
  await start('alive@h');
  await until('a reply in time', async () => (await ping(0.2)).length === 1);
  expect(await ping(FOREVER)).toEqual(['alive@h']);
  expect([await ping(FOREVER, ['alive@h', 'killed@h']), await ping(FOREVER, ['killed@h'])]).toEqual([['alive@h'], []]);
  await start('killed@h');
  expect(await ping(FOREVER)).toEqual(['alive@h', 'killed@h']);
  expect(await ping(FOREVER, ['killed@h'])).toEqual(['killed@h']);
});

test('if the only worker was killed, only the first remote control request waits for its reply', async () => {
  expect([await ping(0.05), await ping(FOREVER)]).toEqual([[], []]);
});
