/** Event streams and WebSockets whose clients are slow, silent or gone. The tests fire the manager's long timers themselves. */
import { afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import WebSocket from 'ws';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { API_KEYS, keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const UPGRADE = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
];
/** More than the buffers of a loopback connection can take. */
const HUGE_BYTES = 12_000_000;

const root = keyOf('root');
const redis = useRedis();
let proxy: Proxy;
let api: JobApi;
let timers: { run: () => void; ms: number; stack: string }[];

beforeAll(async () => {
  proxy = await Proxy.start(redis.freshDb());
  api = await startJobApi(proxy.url, { celeriacHistoryMaxBytes: 0 });
  // Without the background maintenance, only requests read jobs.
  await api.manager.close();
});

beforeEach(() => {
  timers = [];
  for (const name of ['setTimeout', 'setInterval'] as const) {
    const real = globalThis[name];
    jest.spyOn(globalThis, name).mockImplementation(((run: () => void, ms: number, ...rest: []) => {
      timers.push({ run, ms, stack: new Error('a timer').stack ?? '' });
      return real(run, ms, ...rest);
    }) as never);
  }
});

afterEach(() => void jest.restoreAllMocks());

const timersOf = (file: string, seconds: number) =>
  timers.filter(({ ms, stack }) => ms === seconds * 1000 && stack.includes(`/api/${file}.ts`));

/** Runs the latest timer with this delay that a file of the API has set. */
async function fire(file: string, seconds: number): Promise<void> {
  await until(`a timer of ${seconds} s`, () => timersOf(file, seconds).length > 0);
  timersOf(file, seconds).at(-1)?.run();
}

async function completedJob(result: string): Promise<string> {
  const id = await api.manager.createJob('x');
  await (await api.app.backend()).store({ taskId: id, state: 'SUCCESS', result, traceback: null, children: [] });
  return id;
}

/** Requests a job's events on a connection that reads nothing. */
function request(id: string, headers: readonly string[] = []): Socket {
  const socket = autoClose(connect(api.server.port, '127.0.0.1'));
  const lines = [`GET /api/v1/jobs/${id}/events HTTP/1.1`, 'Host: x', `X-API-Key: ${API_KEYS.root.key}`, ...headers];
  socket.on('error', () => undefined).write(`${lines.join('\r\n')}\r\n\r\n`);
  return socket;
}

async function openWebSocket(options: WebSocket.ClientOptions = {}): Promise<WebSocket> {
  const url = `${api.server.url.replace('http', 'ws')}/api/v1/jobs/${await api.manager.createJob('x')}/events`;
  const socket = new WebSocket(url, { headers: root, ...options });
  onCleanup(() => socket.terminate());
  await once(socket, 'message');
  return socket;
}

test('an idle event stream gets a comment every 15 seconds', async () => {
  const id = await api.manager.createJob('x');
  const response = await fetch(`${api.server.url}/api/v1/jobs/${id}/events`, { headers: root });
  await fire('stream', 15);
  await api.manager.cancelJob(id);
  expect(await response.text()).toMatch(/^id: 1\n.*"pending".*\n\n: still here\n\n.*"cancelled"/su);
});

test('an event that is larger than the write buffer arrives whole', async () => {
  const result = 'large '.repeat(50_000);
  const { text } = await api.ask(root, 'GET', `/jobs/${await completedJob(result)}/events`);
  expect(JSON.parse(/^data: (.*)$/mu.exec(text)?.[1] ?? '')).toMatchObject({ status: 'completed', result });
});

test('a client of an event stream or a WebSocket that reads nothing for 30 seconds is disconnected', async () => {
  const id = await completedJob(' '.repeat(HUGE_BYTES));
  for (const [file, headers] of Object.entries({ stream: [], websocket: UPGRADE })) {
    const socket = request(id, headers);
    await fire(file, 30);
    let bytes = 0;
    socket.on('data', (chunk: Buffer) => (bytes += chunk.length));
    await until('the connection to be closed', () => socket.closed);
    expect([file, bytes < HUGE_BYTES]).toEqual([file, true]);
  }
});

test.each([
  ['stream', 15, []],
  ['websocket', 25, UPGRADE],
])('no %s is started for a client that disconnects while its job is read', async (file, seconds, headers) => {
  const id = await api.manager.createJob('x');
  const reading = proxy.hold('command', (command) => command.some((word) => word.includes(id)));
  const socket = request(id, headers);
  const held = await reading;
  await once(socket.resetAndDestroy(), 'close');
  // The manager handles the reset before this later request, which needs no Redis.
  expect((await api.ask({}, 'GET', '/jobs')).status).toBe(401);
  held.pass();
  expect((await api.ask(root, 'GET', `/jobs/${id}`)).status).toBe(200);
  expect(timersOf(file, seconds)).toHaveLength(0);
});

test('a WebSocket stays open while its client answers pings, and is closed after one without an answer', async () => {
  const socket = await openWebSocket({ autoPong: false });
  await Promise.all([once(socket, 'ping'), fire('websocket', 25)]);
  socket.pong();
  // The answer to this ping shows that the manager has read the pong.
  socket.ping();
  await once(socket, 'pong');
  await Promise.all([once(socket, 'ping'), fire('websocket', 25)]);
  const [closing] = await Promise.all([once(socket, 'close'), fire('websocket', 25)]);
  expect(closing[0]).toBe(1006);
});

test('a WebSocket whose client sends more than 1 KiB is closed as "message too big"', async () => {
  const socket = await openWebSocket();
  socket.send('x'.repeat(1025));
  expect((await once(socket, 'close'))[0]).toBe(1009);
});

test('a manager that stops waits 5 seconds for an unfinished request, and then closes its connection', async () => {
  const other = await startJobApi(redis.freshDb());
  const socket = autoClose(connect(other.server.port, '127.0.0.1')).on('error', () => undefined);
  const lines = ['POST /api/v1/jobs HTTP/1.1', 'Host: x', `X-API-Key: ${API_KEYS.root.key}`, 'Expect: 100-continue'];
  socket.write(`${[...lines, 'Content-Type: application/json', 'Content-Length: 10'].join('\r\n')}\r\n\r\n`);
  expect(String((await once(socket, 'data'))[0])).toContain('100 Continue');
  const stopped = other.stop();
  await fire('server', 5);
  await stopped;
  await until('the connection to be closed', () => socket.closed);
});
