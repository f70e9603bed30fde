/** A TypeScript client sends many tasks at once to an unmodified Python worker. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startPythonWorker } from '../../support/processes.ts';

const server = useRedis();

test('2,000 tasks sent concurrently all return their results', async () => {
  const url = server.freshDb();
  const worker = await startPythonWorker({ broker: url }, { args: ['-P', 'threads', '-c', '4'] });
  const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const results = await Promise.all(
    Array.from({ length: 2000 }, (_, i) => app.sendTask<number>('tasks.add', { args: [i, 1] })),
  );
  // On a busy machine, Python's worker needs over a minute for all of them.
  const sums = await Promise.all(results.map((result) => result.get({ timeout: 480 })));
  expect(sums.reduce((a, b) => a + b, 0)).toBe(2001000);
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).not.toMatch(/CRITICAL|Unrecoverable/);
}, 600_000);
