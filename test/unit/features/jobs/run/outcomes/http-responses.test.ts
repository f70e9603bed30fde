/** The responses of real HTTP clients as the results of steps and items, and in log lines. */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import axios from 'axios';
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Writable } from 'node:stream';
import superagent from 'superagent';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { createLogger } from '../../../../../../src/log.ts';
import type { TaskLogger } from '../../../../../../src/tasks/outcome/task-logger.ts';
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

const CLIENTS: [string, () => Promise<unknown>, Record<string, unknown>][] = [
  ['axios with fetch', () => axios.post(url, body, { headers, adapter: 'fetch', proxy: false }), ofAxios],
  ['axios with http', () => axios.post(url, body, { headers, adapter: 'http', proxy: false }), ofAxios],
  [
    'superagent',
    async () => superagent.post(url).set(headers).send(body),
    { status: 201, header: { etag: 'a' }, text: '{"id":7}' },
  ],
];

test.each(CLIENTS)('a response of %s is stored without its request, with one warning', async (_, post, kept) => {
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

/** Each returns the lines that one log has received from `write`. */
const LOGS: [string, (write: (log: TaskLogger) => void) => Promise<string[]>][] = [
  ["a job's log", storedLines],
  ['a text log', (write) => printedLines('%(message)s', write)],
  ['a JSON log', (write) => printedLines('json', write)],
];

async function storedLines(write: (log: TaskLogger) => void): Promise<string[]> {
  const run = newJob();
  const append = jest.spyOn(await run.runtime.values(), 'append');
  await run(async (task) => write(task.log));
  return append.mock.calls.flatMap(([, lines]) => lines);
}

async function printedLines(format: string, write: (log: TaskLogger) => void): Promise<string[]> {
  const lines: string[] = [];
  const stream = new Writable({ write: (chunk, _encoding, done) => done(void lines.push(String(chunk))) });
  const logger = createLogger({ format, stream });
  write(logger.child({ order: 17 }));
  await logger.close();
  return lines;
}

describe.each(LOGS)('%s', (_log, linesOf) => {
  test.each(CLIENTS)('has a response of %s without its request, in any argument position', async (_, post) => {
    const response = await post();
    const circular: Record<string, unknown> = {};
    circular['self'] = circular;
    const lines = await linesOf((log) => {
      log.warn(response);
      log.warn('whole', response);
      log.warn(new Error('whole'), response);
      log.warn('field', { response });
      log.warn('nested', { all: [{ response }] });
      log.warn('cause', new Error('refused', { cause: response }));
      log.warn('beside a field without JSON', { response, circular });
    });
    expect(lines).toEqual(Array.from({ length: 7 }, () => expect.stringMatching(/status\W+201/u)));
    expect(lines.join('')).not.toContain('hunter2');
  });

  test("has the message of a client's error, but not its request", async () => {
    const refusals = [
      axios.post(url, body, { headers, proxy: false, validateStatus: () => false }),
      superagent
        .post(url)
        .set(headers)
        .send(body)
        .ok(() => false),
    ];
    const errors = await Promise.all(refusals.map(async (each) => each.catch((error: unknown) => error)));
    const lines = await linesOf((log) => {
      for (const error of errors) for (const fields of [{ error }, { why: error }]) log.warn('refused', fields);
    });
    expect(lines).toEqual(Array.from({ length: 4 }, () => expect.stringMatching(/status code 201|Created/u)));
    expect(lines.join('')).not.toContain('hunter2');
  });

  test('has no request of a response that is a stream', async () => {
    const [response] = (await once(get(url, { headers }), 'response')) as [unknown];
    const lines = await linesOf((log) => [{ response }, response].forEach((fields) => log.warn('answered', fields)));
    expect(lines).toEqual([expect.not.stringContaining('hunter2'), expect.not.stringContaining('hunter2')]);
  });

  test('keeps plain data that looks like a response', async () => {
    const data = { status: 200, config: { headers: { a: 'kept' } }, request: { method: 'GET', url: 'kept' } };
    const [line] = await linesOf((log) => log.warn('data', { data }));
    expect(line?.match(/kept/gu)).toHaveLength(2);
  });
});
