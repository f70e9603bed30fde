/** The responses of real HTTP clients as the results of steps and items. */
import { beforeAll, expect, test } from '@jest/globals';
import axios from 'axios';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import superagent from 'superagent';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/keys.ts';
import { onCleanup } from '../../../../../support/cleanup.ts';
import { newJob } from '../runs.ts';

const headers = { authorization: 'Bearer hunter2', cookie: 'session=hunter2' };
const body = { card: 'hunter2' };
let url: string;

beforeAll(async () => {
  const server = createServer((request, response) => {
    request.resume();
    response.writeHead(201, { 'content-type': 'application/json', etag: 'a' }).end('{"id":7}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => server.close().closeAllConnections());
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/pay?key=hunter2`;
});

const ofAxios = { status: 201, headers: { etag: 'a' }, data: { id: 7 } };

test.each<[string, () => Promise<unknown>, Record<string, unknown>]>([
  ['axios with fetch', () => axios.post(url, body, { headers, adapter: 'fetch', proxy: false }), ofAxios],
  ['axios with http', () => axios.post(url, body, { headers, adapter: 'http', proxy: false }), ofAxios],
  [
    'superagent',
    async () => superagent.post(url).set(headers).send(body),
    { status: 201, header: { etag: 'a' }, text: '{"id":7}' },
  ],
])('a response of %s is stored without its request, with one warning', async (_, post, kept) => {
  const run = newJob();
  const results = await run(async (task) => [
    await task.step('whole', post),
    await task.step('nested', async () => ({ all: [await post()] })),
    (await task.processWithCheckpoints([1], post, { collect: true })).results,
  ]);
  expect(results).toMatchObject([kept, { all: [kept] }, [kept]]);
  const stored = JSON.stringify(await (await run.runtime.values()).getFields(keys.results('id')));
  expect(stored).toContain('etag');
  expect(stored).not.toContain('hunter2');
  expect(run.warnings()).toEqual([expect.stringContaining('its HTTP request')]);
});
