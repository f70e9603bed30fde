/** `resourceLimits.memory` in pool `threads`, under a `--max-old-space-size` that overrides V8's limit for a thread. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'thread-memory.mjs');
const server = useRedis();
let client: Celeriac;

beforeAll(async () => {
  const url = server.freshDb();
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const env = { NODE_OPTIONS: '--max-old-space-size=1024' };
  await startWorker({ broker: url }, { app, args: ['-P', 'threads', '-c', '1'], env });
});

const run = async (task: string, kind: string): Promise<unknown> =>
  (await client.sendTask(task, { args: [kind] })).get({ timeout: 60 });

test.each(['arrays', 'Buffers', 'SharedArrayBuffers'])('a task that keeps too many %s fails', async (kind) => {
  await expect(run('keep', kind)).rejects.toMatchObject({ excType: 'MemoryError' });
});

test.each(['arrays', 'Buffers'])('%s that are garbage do not count', async (kind) => {
  expect(await run('drop', kind)).toBe('done');
});
