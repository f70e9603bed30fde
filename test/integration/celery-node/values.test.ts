/** A program of celery-node gets the values that `JSON.stringify` and `JSON.parse` would give it. */
import { beforeAll, expect, test } from '@jest/globals';
import { createClient, createWorker, type Client } from '../../../src/celery-node/celery-node.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';

const server = useRedis();
const TIMEOUT_MS = 60_000;
const NATIVE = [new Date(0), Buffer.from('a'), { id: 7, describe() {} }, new Map([[1, 2]]), Number.NaN, 1.7e18];
const AS_JSON = ['1970-01-01T00:00:00.000Z', { type: 'Buffer', data: [97] }, { id: 7 }, {}, null, 1.7e18];

let url: string;
let client: Client;
let got: unknown[];

function start(queue: string, settings = {}): Client {
  const worker = createWorker(url, url, queue, settings);
  worker.register('echo', (...all: unknown[]) => (got = all));
  worker.register('native', () => NATIVE);
  void worker.start();
  const started = createClient(url, url, queue, settings);
  onCleanup(() => Promise.all([worker.stop(), started.disconnect()]));
  return started;
}

beforeAll(() => {
  url = server.freshDb();
  client = start('plain');
});

test('arguments and results are sent as plain JSON', async () => {
  await client.sendTask('echo', NATIVE, { nested: NATIVE }).get(TIMEOUT_MS);
  expect(got).toEqual([...AS_JSON, { nested: AS_JSON }]);
  expect(await client.sendTask('native').get(TIMEOUT_MS)).toEqual(AS_JSON);
});

test("Python's typed values reach a handler and a caller as they are written", async () => {
  const typed = [
    { __type__: 'uuid', __value__: { hex: 'a'.repeat(32) } },
    { __type__: 'date', __value__: '2026-01-02' },
    { __type__: 'datetime', __value__: '2026-01-02T03:04:05.000006+05:30' },
    { __type__: 'decimal', __value__: '1.10' },
    { __type__: 'bytes', __value__: 'a' },
  ];
  const result = client.sendTask('echo', typed, { typed });
  const expected = [...typed, { typed }];
  expect([await result.get(TIMEOUT_MS), await result.result(), got]).toEqual([expected, expected, expected]);
});

test('another serializer keeps its own types', async () => {
  const packed = start('packed', {
    taskSerializer: 'msgpack',
    resultSerializer: 'msgpack',
    acceptContent: ['msgpack'],
  });
  expect(await packed.sendTask('echo', [Buffer.from('a')]).get(TIMEOUT_MS)).toEqual([Buffer.from('a'), {}]);
});
