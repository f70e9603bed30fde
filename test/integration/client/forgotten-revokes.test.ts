/** Revokes beyond `worker_revokes_max` are forgotten, and a warning says so. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let log: string[];

beforeEach(() => {
  [url, log] = [server.freshDb(), []];
});

function open(settings: object = {}): Celeriac {
  const app = autoClose(new Celeriac('test', { brokerUrl: url, workerRevokesMax: 3, ...settings }));
  app.configure({ logger: keepingLogger(log) });
  return app;
}

const warnings = (): string[] => log.filter((line) => /^WARNING .*worker_revokes_max/u.test(line));

test.each([true, false])(
  'one revoke of too many ids warns (celeriacRevokedStore: %s)',
  async (celeriacRevokedStore) => {
    const { control } = open({ celeriacRevokedStore });
    await control.revoke(['a', 'b', 'c', 'a']);
    expect(warnings()).toEqual([]);
    await control.revoke(['a', 'b', 'c', 'd', 'e']);
    expect(warnings()).toEqual([expect.stringContaining('(2 just now)')]);
  },
);

test('a revoke that evicts those of another client warns, and the next does not repeat the warning', async () => {
  await open().control.revoke(['a', 'b', 'c']);
  const { control } = open();
  for (const id of ['d', 'e']) await control.revoke(id);
  expect(warnings()).toEqual([expect.stringContaining('(1 just now)')]);
});

test('expired revokes make room without a warning', async () => {
  const { control, broker } = open();
  await control.revoke(['a', 'b', 'c']);
  await broker.command('ZADD', 'celeriac:revoked', 'XX', 1, 'a');
  await control.revoke('d');
  expect(warnings()).toEqual([]);
});

test('too many revoked stamps cause the warning too', async () => {
  await open().control.revokeByStampedHeaders({ order: ['a', 'b', 'c', 'd'] });
  expect(warnings()).toHaveLength(1);
});

test("a worker warns of a sender's revokes that the sender has not stored, as with Python", async () => {
  await testWorker(open()).start();
  await open({ celeriacRevokedStore: false, workerRevokesMax: 50_000 }).control.revoke(['a', 'b', 'c', 'd']);
  await until('the warning', () => warnings().length > 0);
  expect(warnings()).toEqual([expect.stringContaining('(1 just now)')]);
});
