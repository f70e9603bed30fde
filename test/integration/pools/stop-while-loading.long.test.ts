/** Node.js may abort a process that exits while one of its threads is loading modules. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'slow-spare.mjs');
const server = useRedis();

test.each([
  ['waits for a thread that is still loading', 1000, true],
  ['does not wait for a thread that never loads', 3_600_000, false],
])('a worker with pool threads that is stopped %s', async (_what, ms, hasLoaded) => {
  const env = { FOLDER: tempFolder(), LOAD_MS: String(ms) };
  const worker = await startWorker({ broker: server.freshDb() }, { app, args: ['-P', 'threads', '-c', '1'], env });
  await until('the spare loads', () => worker.output().includes('the spare is loading'));
  expect(await worker.stop()).toBe(0);
  expect(worker.output().includes('the spare has loaded')).toBe(hasLoaded);
});
