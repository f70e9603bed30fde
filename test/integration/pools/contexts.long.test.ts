/** An async context that a task enters, directly or in a signal receiver, does not leak into other tasks. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'contexts.mjs');

const server = useRedis();

test.each([
  ['solo', []],
  ['async', ['-c', '2']],
  ['threads', ['-c', '1']],
  ['prefork', ['-c', '1']],
  ['prefork', ['-c', '1', '--child-concurrency', '2']],
])("a task's async context does not leak into other tasks (pool %s %j)", async (pool, args) => {
  const url = server.freshDb();
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  // Queue the tasks before the worker starts, so that each run begins right after another one ends.
  const names = Array.from({ length: 20 }, (_, nth) => (nth % 2 === 0 ? 'contexts.enter' : 'contexts.entered'));
  const sent = [];
  for (const name of names) sent.push(await client.sendTask(name));
  const worker = await startWorker({ broker: url }, { app: APP, args: ['-P', pool, ...args] });
  const seen = await Promise.all(sent.map((result) => result.get({ timeout: 60 })));
  expect(seen).toEqual(names.map((name) => (name === 'contexts.enter' ? 'taskPrerun' : null)));
  expect(await worker.stop()).toBe(0);
});
