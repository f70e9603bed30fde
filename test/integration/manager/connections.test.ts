/** HTTP edge cases: request bodies that never end, reverse proxies, and cross-origin requests. */
import { beforeAll, expect, test } from '@jest/globals';
import { connect, type Socket } from 'node:net';
import WebSocket from 'ws';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const redis = useRedis();
let api: JobApi;

beforeAll(async () => {
  api = await startJobApi(redis.freshDb(), { celeriacManagerMaxBodyBytes: 10_000 });
});

/** Sends a request body until the server closes the connection. Returns the first line of the response. */
async function endlessly(headers: Readonly<Record<string, string>>): Promise<string | undefined> {
  const socket: Socket = connect(api.server.port, '127.0.0.1');
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  socket.write(
    `POST /api/v1/jobs HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n${lines.join('')}\r\n`,
  );
  let answer = '';
  let isClosed = false;
  socket.on('data', (data) => (answer += data.toString()));
  socket.on('error', () => undefined);
  socket.on('close', () => (isClosed = true));
  await until('the connection to be closed', () => {
    if (!isClosed) socket.write(`400\r\n${' '.repeat(0x400)}\r\n`);
    return isClosed;
  });
  return answer.split('\r\n')[0];
}

test('the server closes the connection of an endless request body after responding with 401 or 413', async () => {
  expect(await endlessly({})).toBe('HTTP/1.1 401 Unauthorized');
  expect(await endlessly(keyOf('alice'))).toBe('HTTP/1.1 413 Payload Too Large');
});

test('behind a trusted proxy, X-Forwarded-For identifies the client for rate limits, the audit log and WebSockets', async () => {
  const url = redis.freshDb();
  const trusting = await startJobApi(url, {
    celeriacManagerTrustedProxies: ['loopback'],
    celeriacManagerRateLimit: 2,
  });
  const from = (address: string): Record<string, string> => ({ 'x-forwarded-for': address });
  for (const expected of [401, 401, 429]) {
    expect((await trusting.ask(from('203.0.113.1'), 'GET', '/jobs')).status).toBe(expected);
  }
  const socket = new WebSocket(`${trusting.server.url.replace('http', 'ws')}/api/v1/jobs/x/events`, {
    headers: from('203.0.113.1'),
  });
  expect(await new Promise((resolve) => socket.on('error', ({ message }) => resolve(message)))).toContain('429');
  expect((await trusting.ask(from('203.0.113.2'), 'GET', '/jobs')).status).toBe(401);
  await trusting.ask({ ...keyOf('alice'), ...from('203.0.113.3') }, 'DELETE', '/jobs/x');
  const { store } = await trusting.manager.parts();
  const entries = JSON.stringify(await store.redis.command('XRANGE', store.keys.audit, '-', '+'));
  expect(entries).toContain('203.0.113.3');
  await expect(startJobApi(url, { celeriacManagerTrustedProxies: ['nonsense'] })).rejects.toThrow('trusted_proxies');
});

test('CORS allows only the configured origins, and responses have no HSTS header', async () => {
  const page = { origin: 'https://app.example' };
  const preflight = { ...page, 'access-control-request-method': 'POST' };
  const closed = await api.ask(preflight, 'OPTIONS', '/jobs');
  expect([closed.status, closed.headers.get('access-control-allow-origin')]).toEqual([401, null]);
  expect(closed.headers.get('strict-transport-security')).toBeNull();
  const open = await startJobApi(redis.freshDb(), { celeriacManagerCorsOrigins: [page.origin] });
  const allowed = await open.ask(preflight, 'OPTIONS', '/jobs');
  expect([allowed.status, allowed.headers.get('access-control-allow-origin')]).toEqual([204, page.origin]);
  // Tracing libraries in the browser add this header.
  const traced = { ...preflight, 'access-control-request-headers': 'traceparent,x-api-key' };
  const { headers } = await open.ask(traced, 'OPTIONS', '/jobs');
  expect(headers.get('access-control-allow-headers')).toBe('traceparent,x-api-key');
  const other = await open.ask({ ...keyOf('alice'), origin: 'https://other.example' }, 'GET', '/jobs');
  expect([other.status, other.headers.get('access-control-allow-origin')]).toEqual([200, null]);
});

test('DELETE with forget=true deletes a finished job, and refuses an unfinished one', async () => {
  const alice = keyOf('alice');
  const id = await api.create(alice, { task_name: 'x' });
  expect((await api.ask(alice, 'DELETE', `/jobs/${id}?forget=true`)).status).toBe(409);
  expect((await api.ask(alice, 'DELETE', `/jobs/${id}?forget=yes`)).status).toBe(400);
  expect((await api.ask(alice, 'DELETE', `/jobs/${id}`)).body).toMatchObject({ status: 'cancelled' });
  expect((await api.ask(keyOf('bob'), 'DELETE', `/jobs/${id}?forget=true`)).status).toBe(403);
  expect((await api.ask(alice, 'DELETE', `/jobs/${id}?forget=true`)).body).toMatchObject({ job_id: id });
  expect((await api.ask(alice, 'GET', `/jobs/${id}`)).status).toBe(404);
});

test('an event stream answers HEAD requests, and open streams close cleanly when the manager stops', async () => {
  const other = await startJobApi(redis.freshDb());
  const alice = keyOf('alice');
  const id = await other.create(alice, { task_name: 'x' });
  const url = `${other.server.url}/api/v1/jobs/${id}/events`;
  const head = await fetch(url, { method: 'HEAD', headers: alice });
  expect([head.status, head.headers.get('content-type')]).toEqual([200, 'text/event-stream; charset=utf-8']);
  const stream = await fetch(url, { headers: alice });
  const reader = (stream.body as ReadableStream<Uint8Array>).getReader();
  expect(Buffer.from((await reader.read()).value ?? []).toString()).toContain('"pending"');
  const socket = new WebSocket(url.replace('http', 'ws'), { headers: alice });
  await new Promise((resolve) => socket.once('message', resolve));
  const code = new Promise((resolve) => socket.once('close', resolve));
  const stopped = other.stop();
  // The streams end cleanly, instead of with a broken connection.
  expect([await reader.read(), await code]).toEqual([{ done: true, value: undefined }, 1001]);
  await stopped;
});

test('responses are marked private and no-cache, and an unescaped plus in a query timestamp is accepted', async () => {
  const alice = keyOf('alice');
  for (const path of ['/jobs?since=2026-12-01T23:59:00+01:00', '/jobs/none', '/queues']) {
    const { status, headers } = await api.ask(alice, 'GET', path);
    expect([path, status, headers.get('cache-control')]).toEqual([
      path,
      path === '/jobs/none' ? 404 : 200,
      'private, no-cache',
    ]);
  }
});

test('an EventSource that reconnects after the final event gets 204', async () => {
  const alice = keyOf('alice');
  const id = await api.create(alice, { task_name: 'x' });
  await api.ask(alice, 'DELETE', `/jobs/${id}`);
  const { status, text } = await api.ask(alice, 'GET', `/jobs/${id}/events`);
  expect(status).toBe(200);
  const [, last = ''] = /^id: (.*)$/mu.exec(text) ?? [];
  expect((await api.ask({ ...alice, 'last-event-id': last }, 'GET', `/jobs/${id}/events`)).status).toBe(204);
  // A client that missed the final event still receives it.
  expect((await api.ask({ ...alice, 'last-event-id': '1' }, 'GET', `/jobs/${id}/events`)).text).toContain('cancelled');
});

test('the stream of a failed job goes on while the job that continues it has not finished', async () => {
  const alice = keyOf('alice');
  const url = redis.freshDb();
  const own = await startJobApi(url);
  const shop = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  shop.configure({ logger: keepingLogger([]) });
  shop.task('fails', { bind: true, job: true }, (task) => task.step('only', () => Promise.reject(new Error('no'))));
  const worker = testWorker(shop);
  await worker.start();
  const id = await own.create(alice, { task_name: 'fails' });
  await expect(own.app.asyncResult(id).get({ timeout: 60 })).rejects.toThrow('no');
  await worker.stop();
  const next = (await own.ask(alice, 'POST', `/jobs/${id}/resume`)).body['new_job_id'];
  const shown = { job_id: id, status: 'failed', latest: { job_id: next, status: 'pending' } };
  expect((await own.ask(alice, 'GET', `/jobs/${id}`)).body).toMatchObject(shown);
  expect((await own.ask(alice, 'GET', '/jobs?status=failed')).body).toMatchObject({ jobs: [shown] });

  const headers = { ...alice, 'last-event-id': '1-ended' };
  const stream = await fetch(`http://127.0.0.1:${own.server.port}/api/v1/jobs/${id}/events`, { headers });
  await own.ask(alice, 'POST', `/jobs/${id}/cancel`);
  const events = Array.from((await stream.text()).matchAll(/^id: (.*)\nevent: job\ndata: (.*)$/gmu), (match) => ({
    isLast: match[1]?.endsWith('-ended'),
    job: JSON.parse(match[2] ?? '') as unknown,
  }));
  expect(events).toMatchObject([
    { isLast: false, job: shown },
    { isLast: true, job: { ...shown, latest: { job_id: next, status: 'cancelled' } } },
  ]);
});

test('a restart that repeats its idempotency key gets the same new job, even after that job was cancelled', async () => {
  const alice = keyOf('alice');
  const id = await api.create(alice, { task_name: 'x' });
  await api.ask(alice, 'DELETE', `/jobs/${id}`);
  const restart = async (key: string): Promise<unknown[]> => {
    const { body, headers } = await api.ask({ ...alice, 'idempotency-key': key }, 'POST', `/jobs/${id}/restart`);
    return [body['new_job_id'], headers.get('idempotent-replayed')];
  };
  const [first, isReplayed] = await restart('one');
  expect([first, isReplayed]).toEqual([expect.any(String), null]);
  await api.ask(alice, 'DELETE', `/jobs/${String(first)}`);
  expect(await restart('one')).toEqual([first, 'true']);
  const [second] = await restart('two');
  expect(await api.manager.getJob(String(second))).toMatchObject({ status: 'pending', originalJobId: id });
});

test('with a rate limit of 0, requests are not counted', async () => {
  const unlimited = await startJobApi(redis.freshDb(), { celeriacManagerRateLimit: 0 });
  const answers = [await unlimited.ask(keyOf('alice'), 'GET', '/jobs'), await unlimited.ask({}, 'GET', '/jobs')];
  expect(answers.map(({ status, headers }) => [status, headers.get('ratelimit')])).toEqual([
    [200, null],
    [401, null],
  ]);
  expect((await api.ask(keyOf('alice'), 'GET', '/jobs')).headers.get('ratelimit')).not.toBeNull();
});

test.each(['', '/api/v1'])(
  'the script of the page %s/docs finds the OpenAPI document without a login',
  async (base) => {
    const page = `${api.server.url}${base}/docs`;
    const script = await fetch(`${page}/start.js`);
    expect(script.headers.get('content-type')).toContain('text/javascript');
    const [, url = ''] = /url: '(.*?)'/u.exec(await script.text()) ?? [];
    expect(await (await fetch(new URL(url, page))).json()).toHaveProperty('openapi');
  },
);
