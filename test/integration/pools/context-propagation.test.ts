/** In every pool, a canvas has one trace and one tenant, in handlers, hooks and log lines. Nothing buffered is lost at the end. */
import { beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'around.mjs');
const TRACE = 'a'.repeat(32);
const headers = { tenant: 'acme', traceparent: `00-${TRACE}-${'b'.repeat(16)}-01` };

const server = useRedis();
let root: string;

beforeAll(() => {
  root = tempFolder();
});

type Item = Record<string, unknown>;

test.each([
  ['async', 'winston', []],
  ['prefork', 'winston', ['--max-tasks-per-child', '4']],
  ['threads', 'pino', []],
])(
  'the trace and tenant context reach every handler, hook and log line of a canvas (pool %s, logger %s)',
  async (pool, logger, args) => {
    const url = server.freshDb();
    const folder = mkdtempSync(join(root, pool));
    const read = (file: string): Item[] =>
      readFileSync(join(folder, file), 'utf8')
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as Item);
    const env = { AROUND_FOLDER: folder, AROUND_LOGGER: logger };
    const worker = await startWorker(
      { broker: url },
      { app: APP, args: ['-P', pool, '-c', '1', ...args], env, awaitReady: false },
    );
    const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const step = () => client.signature('around.step');
    const callback = client.signature('around.fail', { immutable: true, taskId: 'callback' });
    // Only the first message has the headers.
    const first = client.signature('around.step', { kwargs: { add: 10, value: 0 }, headers });
    const last = client.signature('around.again', { link: callback });
    const result = await chain(first, chord([step(), step()], step()), last).applyAsync();
    expect(await result.get({ timeout: 120 })).toBe(23);
    await until('the callback has failed', async () => (await client.asyncResult('callback').state()) === 'FAILURE');
    expect(await worker.stop()).toBe(0);

    const lines = read('log').map((line): Item => ({ ...line, text: line['message'] ?? line['msg'] }));
    const noted = lines.filter((line) => 'active' in line);
    expect(noted.map(({ text }) => text).sort()).toEqual([
      ...Array<string>(6).fill('handler'),
      'onFailure',
      ...Array<string>(5).fill('onSuccess'),
    ]);
    for (const line of noted) expect(line).toMatchObject({ tenant: 'acme', active: TRACE, trace_id: TRACE });
    expect(lines.map(({ text }) => text)).toContain('written directly');
    const [logged, failed] = [/^no receipt/u, /raised unexpected/u].map((text) =>
      lines.find((line) => text.test(String(line['text']))),
    );
    expect(failed).toMatchObject({ task_id: 'callback', trace_id: TRACE });
    if (logger === 'pino') {
      expect(logged?.['err']).toMatchObject({ type: 'TypeError', message: 'printer is offline' });
      expect(failed?.['err']).toMatchObject({
        type: 'RangeError',
        message: 'declined',
        stack: expect.stringContaining('around.mjs'),
      });
    }

    const spans = read('spans');
    const runs = spans.filter(({ name }) => String(name).startsWith('run '));
    const sends = spans.filter((span) => !runs.includes(span));
    expect([runs.length, sends.length]).toEqual([7, 6]);
    expect(new Set(spans.map(({ traceId }) => traceId))).toEqual(new Set([TRACE]));
    // The parent of each send span is a run span, and the parent of each run span but the first is a send span.
    for (const { parent } of sends) expect(runs.map(({ spanId }) => spanId)).toContain(parent);
    expect(runs.map(({ parent }) => parent).sort()).toEqual(
      [...sends.map(({ spanId }) => spanId), 'b'.repeat(16)].sort(),
    );
  },
);
