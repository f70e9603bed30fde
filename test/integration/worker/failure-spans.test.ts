/** The spans of failed tasks, with OpenTelemetry's own SDK. */
import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const server = useRedis();
const [trace, parent] = ['a'.repeat(32), 'b'.repeat(16)];
const FAILURES = [
  ['traced.dies', 'lost', 'WorkerLostError', 'SIGKILL'],
  ['traced.hangs', 'timeout', 'TimeLimitExceeded', '0.3'],
  ['traced.throws', 'failure', 'TypeError', 'card declined'],
] as const;

test.each(['async', 'prefork'])('each failure in pool %s has one span, with its exception', async (pool) => {
  const [url, file] = [server.freshDb(), join(tempFolder(), 'spans')];
  const worker = await startWorker(
    { broker: url },
    {
      app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'traced.mjs'),
      args: ['-P', pool, '-c', '1', '--without-mingle'],
      env: { TRACED_SPANS: file },
    },
  );
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const failures = FAILURES.slice(pool === 'async' ? 1 : 0);
  for (const [name] of failures) {
    const result = await client.sendTask(name, { headers: { traceparent: `00-${trace}-${parent}-01` } });
    await result.get({ timeout: 60, propagate: false });
  }
  await worker.stop();
  const lines = readFileSync(file, 'utf8').trim().split('\n').sort();
  expect(lines.map((line): unknown => JSON.parse(line))).toMatchObject(
    failures.map(([name, state, type, text]) => ({
      ...{ name: `run ${name}`, trace, parent },
      attributes: { 'celery.state': state, 'error.type': type },
      status: { code: 2, message: expect.stringContaining(text) },
      events: [
        {
          name: 'exception',
          attributes: { 'exception.type': type, 'exception.message': expect.stringContaining(text) },
        },
      ],
    })),
  );
  expect(lines.at(-1)).toMatch(/exception\.stacktrace.*traced\.mjs/u);
});
