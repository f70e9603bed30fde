/** The API without a worker: authentication, rate limiting, and responses while Redis is unreachable. */
import { beforeAll, expect, test } from '@jest/globals';
import { exportJWK, generateKeyPair, SignJWT, type JWK } from 'jose';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import WebSocket, { type ClientOptions } from 'ws';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { serve, type RunningServer } from '../../../src/manager/api/server.ts';
import { autoClose, keepForFile, onCleanup } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { SECRET, tokenOf } from '../../support/job-api.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const ALICE = 'alice-key-0123456789';
const BOB = 'bob-key-0123456789ab';

type Signer = Awaited<ReturnType<typeof generateKeyPair>>['privateKey'];

let redis: TestServer;
let keySet: Server;
/** The keys that the identity provider currently serves. Null simulates an outage. */
let shown: JWK[] | null = [];
const lines: string[] = [];

beforeAll(async () => {
  redis = await startServer();
  keySet = createServer((_request, response) => {
    response.statusCode = shown === null ? 500 : 200;
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ keys: shown ?? [] }));
  });
  await new Promise<void>((resolve) => keySet.listen(0, '127.0.0.1', resolve));
  onCleanup(() => new Promise((resolve) => keySet.close(resolve)));
});

async function start(settings: Record<string, unknown>): Promise<RunningServer> {
  const app = autoClose(
    new Celeriac('jobs', {
      brokerUrl: redis.url,
      resultBackend: redis.url,
      celeriacManagerApiKeys: { alice: { key: ALICE }, bob: { key: BOB } },
      ...settings,
    }),
  );
  app.configure({ logger: keepingLogger(lines) });
  return autoClose(await serve(new JobManager(app), { port: 0 }));
}

async function ask(
  server: RunningServer,
  path: string,
  headers: Record<string, string>,
  method = 'GET',
): Promise<{ status: number; headers: Headers; body: Record<string, unknown> }> {
  const response = await fetch(`${server.url}/api/v1${path}`, { method, headers });
  return {
    status: response.status,
    headers: response.headers,
    body: (await response.json()) as Record<string, unknown>,
  };
}

async function newKey(kid: string): Promise<{ sign: Signer; shown: JWK }> {
  const { privateKey, publicKey } = await generateKeyPair('RS256');
  return { sign: privateKey, shown: { ...(await exportJWK(publicKey)), kid, alg: 'RS256', use: 'sig' } };
}

async function bearer(sign: Signer, kid: string, user: string): Promise<{ authorization: string }> {
  const token = await new SignJWT({ role: 'user' })
    .setProtectedHeader({ alg: 'RS256', kid })
    .setSubject(user)
    .setExpirationTime('1h')
    .sign(sign);
  return { authorization: `Bearer ${token}` };
}

test('tokens are verified against the JWKS, and a rotation enables the new key and disables the old one', async () => {
  const [first, second, strange] = await Promise.all([newKey('one'), newKey('two'), newKey('one')]);
  shown = [first.shown];
  const { port } = keySet.address() as AddressInfo;
  const server = await start({ celeriacManagerJwksUrl: `http://127.0.0.1:${port}/keys`, celeriacManagerApiKeys: {} });
  const old = await bearer(first.sign, 'one', 'ann');
  // Retry, because a stalled machine may exceed the 5 s timeout for fetching the key set.
  await until('the key set to be read', async () => (await ask(server, '/jobs', old)).status !== 503);
  const { status, body } = await ask(server, '/jobs', old);
  expect([status, body]).toEqual([200, { jobs: [], count: 0, total: 0, next_cursor: null }]);
  // A different key with the same key id is rejected.
  expect((await ask(server, '/jobs', await bearer(strange.sign, 'one', 'ann'))).status).toBe(401);
  // The public key must not be accepted as an HMAC secret.
  const forged = await new SignJWT({ role: 'admin' })
    .setProtectedHeader({ alg: 'HS256', kid: 'one' })
    .setSubject('eve')
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(JSON.stringify(first.shown)));
  expect((await ask(server, '/jobs', { authorization: `Bearer ${forged}` })).status).toBe(401);
  shown = [second.shown];
  const fresh = await bearer(second.sign, 'two', 'ann');
  await until('the new key to be known', async () => (await ask(server, '/jobs', fresh)).status === 200);
  expect((await ask(server, '/jobs', old)).status).toBe(401);
});

test('tokens get 503 while the JWKS is unavailable, and only the log reveals its address and the reason', async () => {
  shown = null;
  lines.length = 0;
  const { port } = keySet.address() as AddressInfo;
  const server = await start({ celeriacManagerJwksUrl: `http://127.0.0.1:${port}/keys` });
  const key = await newKey('one');
  const headers = await bearer(key.sign, 'one', 'ann');
  const { status, body } = await ask(server, '/jobs', headers);
  expect(status).toBe(503);
  expect(JSON.stringify(body)).not.toContain(String(port));
  expect((await ask(server, '/jobs', { 'x-api-key': ALICE })).status).toBe(200);
  expect((await ask(server, '/jobs', headers)).status).toBe(503);
  shown = [key.shown];
  await until('it to be read', async () => (await ask(server, '/jobs', headers)).status === 200);
  expect(lines.filter((line) => /^(?:error|info).*key set/iu.test(line))).toEqual([
    expect.stringContaining(`127.0.0.1:${port}/keys cannot be fetched, so tokens get 503: Expected 200 OK`),
    expect.stringContaining('is available again'),
  ]);
});

test.each([
  [null, undefined, 200],
  [null, 'wiki', 401],
  [null, [], 401],
  ['jobs', undefined, 401],
  ['jobs', 'wiki', 401],
  ['jobs', ['wiki', 'jobs'], 200],
])('with the audience %j, a token for %j gets %i', async (audience, aud, expected) => {
  const key = await newKey('one');
  const secret = SECRET;
  shown = [key.shown];
  lines.length = 0;
  const server = await start({
    celeriacManagerJwksUrl: `http://127.0.0.1:${(keySet.address() as AddressInfo).port}/keys`,
    celeriacManagerJwtSecret: secret,
    celeriacManagerJwtAudience: audience,
  });
  expect(lines.join().includes('celeriac_manager_jwt_audience is not set')).toBe(audience === null);
  for (const [alg, signer] of [
    ['RS256', key.sign],
    ['HS256', new TextEncoder().encode(secret)],
  ] as const) {
    const token = await new SignJWT({ sub: 'ann', ...(aud === undefined ? {} : { aud }) })
      .setProtectedHeader({ alg, kid: 'one' })
      .setExpirationTime('1h')
      .sign(signer);
    const headers = { authorization: `Bearer ${token}` };
    await until('the key set to be read', async () => (await ask(server, '/jobs', headers)).status !== 503);
    const { status, body } = await ask(server, '/jobs', headers);
    expect([status, JSON.stringify(body).includes('celeriac_manager_jwt_audience')]).toEqual([
      expected,
      expected === 401,
    ]);
  }
});

test.each<[object, number]>([
  [{}, 200],
  [{ type: 'access', token_type: 'sliding', typ: 'Bearer' }, 200],
  [{ type: 'refresh' }, 401],
  [{ token_type: 'refresh' }, 401],
  [{ typ: 'Refresh' }, 401],
  [{ exp: undefined }, 401],
])('a token with the claims %j gets %i', async (claims, expected) => {
  const server = await start({ celeriacManagerJwtSecret: SECRET });
  const token = await new SignJWT({ sub: 'ann', exp: Date.now() / 1000 + 3600, ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .sign(new TextEncoder().encode(SECRET));
  expect((await ask(server, '/me', { authorization: `Bearer ${token}` })).status).toBe(expected);
});

test.each<[object, string | null, string | number]>([
  [{ token_type: 'access', user_id: 7 }, null, '7'],
  [{ token_type: 'access', user_id: 7, sub: 'ann' }, null, 'ann'],
  [{ token_type: 'access', user_id: 7, sub: null }, null, 401],
  [{ token_type: 'verify', user_id: 7 }, null, 401],
  [{ user_id: 7 }, null, 401],
  [{ sub: 'ann', token_use: 'access', client_id: 'jobs' }, 'jobs', 'ann'],
  [{ sub: 'ann', token_use: 'access', client_id: 'jobs' }, null, 'ann'],
  [{ sub: 'ann', token_use: 'access', client_id: 'wiki' }, 'jobs', 401],
  [{ sub: 'ann', token_use: 'access', client_id: 'jobs', aud: 'wiki' }, 'jobs', 401],
  [{ sub: 'ann', client_id: 'jobs' }, 'jobs', 401],
])(
  'only an access token may name its user or audience otherwise: %j for %j gives %j',
  async (claims, aud, expected) => {
    const server = await start({ celeriacManagerJwtSecret: SECRET, celeriacManagerJwtAudience: aud });
    const token = await new SignJWT({ ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('1h')
      .sign(new TextEncoder().encode(SECRET));
    const { status, body } = await ask(server, '/me', { authorization: `Bearer ${token}` });
    expect(body['user'] ?? status).toBe(expected);
  },
);

test('the secret of tokens needs 32 bytes', async () => {
  await expect(start({ celeriacManagerJwtSecret: 'x'.repeat(31) })).rejects.toThrow('must have 32 bytes or more');
  await expect(start({ celeriacManagerJwtSecret: 'é'.repeat(16) })).resolves.toBeDefined();
});

test('a user over the rate limit gets 429 with Retry-After, while other users and health checks are unaffected', async () => {
  const server = await start({ celeriacManagerRateLimit: 5 });
  const alice = { 'x-api-key': ALICE };
  for (let i = 0; i < 5; i += 1) expect((await ask(server, '/jobs', alice)).status).toBe(200);
  const { status, headers, body } = await ask(server, '/jobs', alice);
  expect([status, body['status']]).toEqual([429, 429]);
  expect((await fetch(`${server.url}/openapi.json`)).status).toBe(200);
  for (let i = 0; i < 7; i += 1) expect((await fetch(`${server.url}/`)).status).toBe(200);
  expect(headers.get('content-type')).toContain('application/problem+json');
  expect(Number(headers.get('retry-after'))).toBeGreaterThan(0);
  expect((await ask(server, '/jobs', { 'x-api-key': BOB })).status).toBe(200);
  for (let i = 0; i < 7; i += 1) expect((await ask(server, '/health-check/redis', {})).status).toBe(200);
});

test("a user's API keys, tokens and WebSockets share one rate limit, and failed WebSocket logins are limited by address", async () => {
  const server = await start({ celeriacManagerRateLimit: 6, celeriacManagerJwtSecret: SECRET });
  const open = async (protocols: string[]): Promise<string> => {
    const socket = new WebSocket(`${server.url.replace('http', 'ws')}/api/v1/jobs/some/events`, protocols);
    return new Promise((resolve) => socket.on('error', ({ message }) => resolve(message)));
  };
  for (let i = 0; i < 2; i += 1) {
    expect((await ask(server, '/jobs', { 'x-api-key': ALICE })).status).toBe(200);
    expect((await ask(server, '/jobs', await tokenOf('alice'))).status).toBe(200);
    expect(await open(['bearer', ALICE])).toContain('404');
  }
  expect(await open(['bearer', ALICE])).toContain('429');
  expect((await ask(server, '/jobs', await tokenOf('alice'))).status).toBe(429);
  for (let i = 0; i < 6; i += 1) expect(await open(['bearer', `guess-0123456789-${i}`])).toContain('401');
  expect(await open(['bearer', 'guess-0123456789-6'])).toContain('429');
  expect((await ask(server, '/jobs', { 'x-api-key': BOB })).status).toBe(200);
});

test('wrong API keys are rate-limited by address, without locking out valid keys or probes', async () => {
  const server = await start({ celeriacManagerRateLimit: 5 });
  const statuses: number[] = [];
  for (let i = 0; i < 7; i += 1)
    statuses.push((await ask(server, '/jobs', { 'x-api-key': `guess-0123456789-${i}` })).status);
  expect(statuses).toEqual([401, 401, 401, 401, 401, 429, 429]);
  expect((await ask(server, '/jobs', { 'x-api-key': BOB })).status).toBe(200);
});

test('open access rejects requests with a foreign Origin or Host header', async () => {
  const server = await start({ celeriacManagerApiKeys: {}, celeriacManagerOpenAccess: true });
  const elsewhere = { origin: 'https://elsewhere.example' };
  expect((await ask(server, '/jobs', {})).status).toBe(200);
  expect((await ask(server, '/jobs', { origin: server.url })).status).toBe(200);
  expect((await ask(server, '/jobs/some/cancel', elsewhere, 'POST')).status).toBe(403);
  const refused = async (options: ClientOptions): Promise<unknown> => {
    const socket = new WebSocket(`${server.url.replace('http', 'ws')}/api/v1/jobs/some/events`, options);
    return new Promise((resolve) => socket.on('error', ({ message }) => resolve(message)));
  };
  expect(await refused(elsewhere)).toContain('403');
  expect(await refused({ headers: { host: 'rebound.example' } })).toContain('403');
  expect(await refused({})).toContain('404');
});

test('during a Redis outage the API returns 503 without revealing the Redis address, and it recovers afterwards', async () => {
  const server = await start({});
  const alice = { 'x-api-key': ALICE };
  expect((await ask(server, '/jobs', alice)).status).toBe(200);
  const { port } = redis;
  await redis.kill();
  const askedAt = performance.now();
  const answers = await Promise.all([
    ask(server, '/jobs', alice),
    ask(server, '/jobs/some', alice),
    ask(server, '/jobs/some/cancel', alice, 'POST'),
    ask(server, '/queues', alice),
    ask(server, '/health-check/redis', {}),
    ask(server, '/health-check/celery', {}),
  ]);
  // This takes about a second. The margin is for a busy machine.
  expect(performance.now() - askedAt).toBeLessThan(60_000);
  expect(answers.map(({ status }) => status)).toEqual([503, 503, 503, 503, 503, 503]);
  for (const { headers, body } of answers) {
    expect(headers.get('content-type')).toContain('application/problem+json');
    expect(headers.get('retry-after')).toBe('5');
    expect(JSON.stringify(body)).not.toContain(String(port));
  }
  redis = await keepForFile(() => startServer([], { port }));
  await until('the API to recover', async () => (await ask(server, '/jobs', alice)).status === 200);
  expect((await ask(server, '/jobs/some', alice)).status).toBe(404);
  expect((await ask(server, '/health-check/redis', {})).status).toBe(200);
});
