/** Jobs over HTTP, from their creation to their end, with a real worker on a real Redis. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { SignJWT } from 'jose';
import WebSocket from 'ws';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { OPERATIONS } from '../../../src/manager/api/operations/operations.ts';
import { serve, type RunningServer } from '../../../src/manager/api/server.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { WhereaboutsDocument } from '../../../src/manager/api/documents.ts';
import { makeDue } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';
import { testPort } from '../../support/channel.ts';

const SECRET = 'a secret that is long enough for a test';
const KEYS = {
  root: { key: 'root-key-0123456789', role: 'admin' },
  alice: { key: 'alice-key-0123456789' },
  bob: { key: 'bob-key-0123456789ab' },
};

const redis = useRedis();
let port: RedisPort;
let server: RunningServer;
let app: Celeriac;
const lines: string[] = [];
/** The processed items, keyed by the job's name in the test. */
const worked = new Map<string, number[]>();
/** The gate that a job's fourth item waits for, keyed by the job's name in the test. */
const gates = new Map<string, PromiseWithResolvers<undefined>>();

function makeApp(url: string): Celeriac {
  const made = autoClose(
    new Celeriac('jobs', {
      brokerUrl: url,
      resultBackend: url,
      celeriacManagerApiKeys: KEYS,
      celeriacManagerJwtSecret: SECRET,
      celeriacManagerUserTasks: ['*'],
      celeriacManagerMaxBodyBytes: 10_000,
    }),
  );
  made.configure({ logger: keepingLogger(lines) });
  made.task('jobs.steps', { bind: true }, async (task, name: string, count: number, ms = 5) => {
    task.log.info(`works on ${count}`, { name });
    const seen = worked.get(name) ?? [];
    worked.set(name, seen);
    const items = Array.from({ length: count }, (_, i) => i);
    const each = async (item: number): Promise<void> => {
      seen.push(item);
      await new Promise((resolve) => setTimeout(resolve, ms));
      if (item === 3) await gates.get(name)?.promise;
    };
    return task.processWithCheckpoints(items, each, { every: 1 });
  });
  made.task('jobs.add', (x: number, y: number) => x + y);
  made.task('jobs.fail', () => {
    throw new Error('as it should');
  });
  return made;
}

beforeAll(async () => {
  const url = redis.freshDb();
  port = testPort(url);
  autoClose(await startTestWorker(makeApp(url), { concurrency: 2 }));
  app = makeApp(url);
  server = autoClose(await serve(new JobManager(app), { port: 0 }));
});

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Record<string, unknown>;
}

async function ask(
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = { 'x-api-key': KEYS.alice.key },
): Promise<Answer> {
  const response = await fetch(`${server.url}/api/v1${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
  const text = await response.text();
  return {
    status: response.status,
    headers: response.headers,
    body: text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : {},
  };
}

async function create(body: Record<string, unknown>): Promise<string> {
  const { status, body: job } = await ask('POST', '/jobs', body);
  expect(status).toBe(201);
  return job['job_id'] as string;
}

async function untilStatus(id: string, status: string): Promise<Record<string, unknown>> {
  let job: Record<string, unknown> = {};
  await until(`job ${id} to be ${status}`, async () => {
    ({ body: job } = await ask('GET', `/jobs/${id}/status`));
    return job['status'] === status;
  });
  return job;
}

test('a paused job resumes from its checkpoint under a new id, and the old id gets the final result', async () => {
  const gate = Promise.withResolvers<undefined>();
  gates.set('paused', gate);
  const id = await create({
    task_name: 'jobs.steps',
    args: ['paused', 60],
    job_type: 'steps',
    metadata: { why: 'a test' },
  });
  await until('some items to be done', () => (worked.get('paused')?.length ?? 0) > 3);
  expect((await ask('POST', `/jobs/${id}/pause`)).status).toBe(200);
  gate.resolve(undefined);
  const paused = await untilStatus(id, 'paused');
  const done = worked.get('paused')?.length ?? 0;
  expect(paused).toMatchObject({ state: 'PAUSED', progress: { current: done, total: 60 }, user_id: 'alice' });
  expect(await port.command('TTL', `job:pause:${id}`)).toBe(-1);
  const { body: saved } = await ask('GET', `/jobs/${id}/checkpoint`);
  expect(saved).toMatchObject({
    job_id: id,
    saved_at: expect.stringMatching(/^2.*\+00:00$/u),
    data: expect.any(Object),
  });
  const { body: resumed } = await ask('POST', `/jobs/${id}/resume`);
  const newId = resumed['new_job_id'] as string;
  expect(newId).not.toBe(id);
  expect(resumed).toMatchObject({ job_id: newId, original_job_id: id, resumed_from: id });
  expect(await untilStatus(newId, 'completed')).toMatchObject({ result: { processed: 60, total: 60 } });
  expect(await untilStatus(id, 'completed')).toMatchObject({ resumed_as: newId, result: { processed: 60, total: 60 } });
  expect(worked.get('paused')).toEqual(Array.from({ length: 60 }, (_, i) => i));
  expect(await app.asyncResult(id).get({ timeout: 60 })).toEqual({ processed: 60, total: 60 });
  await until(
    'the checkpoints to be gone',
    async () => (await port.command('EXISTS', `checkpoint:${id}`, `checkpoint:${newId}`)) === 0,
  );
  expect((await ask('GET', `/jobs/${id}/checkpoint`)).body).toEqual({ job_id: id, saved_at: null, data: null });
  expect((await ask('POST', `/jobs/${id}/resume`)).status).toBe(409);
  const { body: log } = await ask('GET', `/jobs/${id}/logs?tail=10`);
  expect(log['logs']).toMatchObject([{ level: 'INFO', message: 'works on 60', name: 'paused' }]);
});

test('a scheduled job that is paused does not start until it is resumed', async () => {
  const later = await create({ task_name: 'jobs.add', args: [1, 2], countdown: 3600 });
  expect((await ask('GET', `/jobs/${later}`)).body).toMatchObject({ status: 'scheduled' });
  await until('it to be parked', () => port.command('EXISTS', 'celeriac:parked:celery'));
  expect((await ask('POST', `/jobs/${later}/pause`)).body).toMatchObject({ status: 'paused' });
  await makeDue(port);
  await until('it to be held', async () => (await port.command('HEXISTS', `celeriac:job:${later}`, 'held_at')) === 1);
  expect((await ask('GET', `/jobs/${later}`)).body).toMatchObject({ status: 'paused', started_at: null });
  // The ETA has passed for the job's record too, or the resumed job would wait for it.
  await port.command('HSET', `celeriac:job:${later}`, 'eta', 1);
  const { body } = await ask('POST', `/jobs/${later}/resume`);
  expect(await untilStatus(body['job_id'] as string, 'completed')).toMatchObject({ result: 3 });
});

test('cancel stops a waiting, running or paused job, and leaves a completed job unchanged', async () => {
  const waiting = await create({ task_name: 'jobs.add', args: [1, 2], countdown: 3600 });
  expect((await ask('DELETE', `/jobs/${waiting}`)).body).toMatchObject({ status: 'cancelled' });
  const running = await create({ task_name: 'jobs.steps', args: ['cancelled', 100_000] });
  await untilStatus(running, 'running');
  expect((await ask('POST', `/jobs/${running}/cancel`)).status).toBe(200);
  await untilStatus(running, 'cancelled');
  await until('its checkpoint to be gone', async () => (await port.command('EXISTS', `checkpoint:${running}`)) === 0);
  const paused = await create({ task_name: 'jobs.steps', args: ['cancelled too', 100_000] });
  await untilStatus(paused, 'running');
  await ask('POST', `/jobs/${paused}/pause`);
  await untilStatus(paused, 'paused');
  expect((await ask('DELETE', `/jobs/${paused}`)).body).toMatchObject({ status: 'cancelled' });
  expect((await ask('POST', `/jobs/${paused}/resume`)).body).toMatchObject({ status: 409, job_status: 'cancelled' });
  const ended = await create({ task_name: 'jobs.add', args: [1, 2] });
  await untilStatus(ended, 'completed');
  expect((await ask('POST', `/jobs/${ended}/cancel`)).body).toMatchObject({ status: 'completed' });
});

test('a failed job reports its error, and can be restarted', async () => {
  const id = await create({ task_name: 'jobs.fail' });
  expect(await untilStatus(id, 'failed')).toMatchObject({ error: { type: 'Error', message: 'as it should' } });
  const { body } = await ask('POST', `/jobs/${id}/restart`);
  expect(body['job_id']).not.toBe(id);
  await untilStatus(body['job_id'] as string, 'failed');
});

test('100 concurrent jobs complete, and pagination lists each of them once', async () => {
  const ids = await Promise.all(
    Array.from({ length: 100 }, (_, i) => create({ task_name: 'jobs.add', args: [i, 1], job_type: 'many' })),
  );
  await until(
    'all to complete',
    async () => (await ask('GET', '/jobs?job_type=many&status=completed&limit=1000')).body['total'] === 100,
  );
  const found: string[] = [];
  for (let path: string | null = '/jobs?job_type=many&limit=30'; path !== null;) {
    const { body } = await ask('GET', path);
    found.push(...(body['jobs'] as { job_id: string }[]).map((job) => job.job_id));
    path = body['next_cursor'] === null ? null : `/jobs?job_type=many&limit=30&cursor=${body['next_cursor'] as string}`;
  }
  expect(found.toSorted()).toEqual(ids.toSorted());
});

describe('the job API rejects', () => {
  test.each([
    ['an unknown id', 'GET', '/jobs/nobody', undefined, 404],
    ['an unknown id to pause', 'POST', '/jobs/nobody/pause', undefined, 404],
    ['an unknown path', 'GET', '/nothing', undefined, 404],
    ['a body that is not JSON', 'POST', '/jobs', '{', 400],
    ['an unknown status', 'GET', '/jobs?status=odd', undefined, 400],
    ['an invalid cursor', 'GET', '/jobs?cursor=odd', undefined, 400],
    ['an unsupported method', 'PUT', '/jobs', undefined, 405],
    ['a body that is too large', 'POST', '/jobs', { task_name: 'x', parameters: { x: 'y'.repeat(20_000) } }, 413],
  ])('%s, with a problem+json response', async (_what, method, path, body, status) => {
    const answer = await ask(method, path, body);
    expect(answer.status).toBe(status);
    expect(answer.headers.get('content-type')).toContain('application/problem+json');
    expect(answer.body).toMatchObject({ status });
  });

  test('an invalid body, and lists the path of each error', async () => {
    const { status, body } = await ask('POST', '/jobs', { task_name: 5, metadata: [], priorty: 1 });
    expect(status).toBe(400);
    const paths = (body['errors'] as { path: string }[]).map(({ path }) => path);
    expect(paths.toSorted()).toEqual(['metadata', 'priorty', 'task_name']);
  });

  test("arguments that do not match a registered task's parameters", async () => {
    const { status, body } = await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1] });
    expect(status).toBe(400);
    expect(body['detail']).toBe("add() missing 1 required positional argument: 'y'");
  });

  test('missing credentials, wrong API keys, and tokens without a valid signature', async () => {
    expect((await ask('GET', '/jobs', undefined, {})).status).toBe(401);
    expect((await ask('GET', '/jobs', undefined, { 'x-api-key': 'wrong-key-0123456789' })).status).toBe(401);
    const token = await new SignJWT({ role: 'admin' })
      .setProtectedHeader({ alg: 'HS256' })
      .setSubject('eve')
      .setExpirationTime('1h')
      .sign(new TextEncoder().encode('another secret that is long enough'));
    expect((await ask('GET', '/jobs', undefined, { authorization: `Bearer ${token}` })).status).toBe(401);
    const none = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${Buffer.from('{"sub":"eve","role":"admin","exp":9999999999}').toString('base64url')}.`;
    expect((await ask('GET', '/jobs', undefined, { authorization: `Bearer ${none}` })).status).toBe(401);
  });
});

test('users access only their own jobs, admins access all, and changes are audited without arguments', async () => {
  const id = await create({ task_name: 'jobs.add', args: [1, 'a secret argument'] });
  const bob = { 'x-api-key': KEYS.bob.key };
  expect((await ask('GET', `/jobs/${id}`, undefined, bob)).status).toBe(403);
  expect((await ask('DELETE', `/jobs/${id}`, undefined, bob)).status).toBe(403);
  expect((await ask('GET', '/jobs?user_id=alice', undefined, bob)).status).toBe(403);
  expect((await ask('GET', '/jobs', undefined, bob)).body).toMatchObject({ jobs: [], total: 0 });
  const token = await new SignJWT({ role: 'admin' })
    .setProtectedHeader({ alg: 'HS256' })
    .setSubject('boss')
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(SECRET));
  expect((await ask('GET', `/jobs/${id}`, undefined, { authorization: `Bearer ${token}` })).status).toBe(200);
  const stream = JSON.stringify(await port.command('XRANGE', 'celeriac:audit', '-', '+'));
  expect(stream).toContain('"action","create"');
  expect(stream).toContain('"outcome","403"');
  expect(stream).not.toContain('secret');
  const audited = lines.filter((line) => line.includes('audit:'));
  expect(audited.join('\n')).toContain(`bob cancel job ${id}: 403`);
  expect(lines.join('\n')).not.toMatch(/key-0123/);
});

test('a new job cannot claim to continue another job, or use an internal Redis key as its queue', async () => {
  const root = { 'x-api-key': KEYS.root.key };
  const created = await ask(
    'POST',
    '/jobs',
    { task_name: 'jobs.steps', args: ['bobs', 100_000], user_id: 'bob' },
    root,
  );
  const id = created.body['job_id'] as string;
  await until('it to run', () => (worked.get('bobs')?.length ?? 0) > 0);
  await ask('POST', `/jobs/${id}/pause`, undefined, root);
  await until(
    'the job to pause',
    async () => (await ask('GET', `/jobs/${id}`, undefined, root)).body['status'] === 'paused',
  );
  // A worker closes the job that a new job claims to continue, so no user may make that claim, even for their own job.
  for (const headers of [undefined, root]) {
    for (const claim of [
      { kwargs: { original_job_id: id } },
      { parameters: { original_job_id: 'dummy' } },
      { kwargs: { _job_metadata: { metadata: { resumed_from: id } } } },
      { parameters: { _job_metadata: null } },
      { kwargs: { resume_from: { last: 3 } } },
      { parameters: { resume_from_checkpoint: 3 } },
      { metadata: { resumed_from: id } },
      { metadata: { original_job_id: id } },
    ]) {
      const { status, body } = await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1, 2], ...claim }, headers);
      expect([claim, status]).toEqual([claim, 403]);
      const [[place, names]] = Object.entries(claim) as [[string, object]];
      expect(body['detail']).toContain(`${place}.${Object.keys(names).join()} `);
    }
  }
  expect((await ask('GET', `/jobs/${id}`, undefined, root)).body).toMatchObject({ status: 'paused', resumed_as: null });
  for (const queue of ['unacked', 'unacked_mutex', 'celeriac:members', `celery-task-meta-${id}`, 'nobodys']) {
    expect((await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1, 2], queue })).status).toBe(403);
  }
  expect((await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1, 2], queue: 'unacked' }, root)).status).toBe(
    400,
  );
  expect((await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1, 2], queue: 'celery' })).status).toBe(201);
  // An admin's job in a mistyped queue does not give users access to that queue.
  const mistyped = { task_name: 'jobs.add', args: [1, 2], queue: 'celrey' };
  expect((await ask('POST', '/jobs', mistyped, root)).status).toBe(201);
  expect((await ask('POST', '/jobs', mistyped)).status).toBe(403);
});

test('a request that is repeated with the same idempotency key creates one job', async () => {
  const headers = { 'x-api-key': KEYS.alice.key, 'idempotency-key': 'once' };
  const body = { task_name: 'jobs.add', args: [4, 4] };
  const [first, second] = [await ask('POST', '/jobs', body, headers), await ask('POST', '/jobs', body, headers)];
  expect(second.body['job_id']).toBe(first.body['job_id']);
  expect(second.headers.get('idempotent-replayed')).toBe('true');
  expect((await ask('POST', '/jobs', { ...body, args: [5, 5] }, headers)).status).toBe(400);
});

test('an unchanged job status returns 304 for its ETag', async () => {
  const id = await create({ task_name: 'jobs.add', args: [1, 2] });
  await untilStatus(id, 'completed');
  await until('a status that stays', async () => {
    const { headers } = await ask('GET', `/jobs/${id}/status`);
    const again = await ask('GET', `/jobs/${id}/status`, undefined, {
      'x-api-key': KEYS.alice.key,
      'if-none-match': headers.get('etag') ?? '',
    });
    return again.status === 304;
  });
});

test('job updates are streamed as server-sent events and over WebSocket until the job ends', async () => {
  const gate = Promise.withResolvers<undefined>();
  gates.set('told', gate);
  const id = await create({ task_name: 'jobs.steps', args: ['told', 40] });
  const socket = new WebSocket(`${server.url.replace('http', 'ws')}/api/v1/jobs/${id}/events`, [
    'bearer',
    KEYS.alice.key,
  ]);
  const heard: string[] = [];
  socket.on('message', (data: Buffer) => heard.push((JSON.parse(data.toString()) as { status: string }).status));
  const closed = new Promise((resolve) => socket.on('close', resolve));
  const response = await fetch(`${server.url}/api/v1/jobs/${id}/events`, { headers: { 'x-api-key': KEYS.alice.key } });
  await until('the first WebSocket message', () => heard.length > 0);
  let text = '';
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk).toString();
    if (text.includes('"running"')) gate.resolve(undefined);
  }
  await closed;
  const told = [...text.matchAll(/^data: (.*)$/gm)].map(
    ([, data = '']) => (JSON.parse(data) as { status: string }).status,
  );
  expect(told).toContain('running');
  expect(told.at(-1)).toBe('completed');
  expect(heard.at(-1)).toBe('completed');
  const stranger = new WebSocket(`${server.url.replace('http', 'ws')}/api/v1/jobs/${id}/events`);
  const refusal = await new Promise((resolve) => stranger.on('error', (error) => resolve(error.message)));
  expect(refusal).toContain('401');
});

test('a job with corrupt JSON reports an error, and the job list still loads', async () => {
  const id = await create({ task_name: 'jobs.add', args: [1, 2] });
  await untilStatus(id, 'completed');
  await port.command('SET', `job_meta:${id}`, '{');
  await port.command('SET', `celery-task-meta-${id}`, 'nonsense');
  const admin = { 'x-api-key': KEYS.root.key };
  const { status, body } = await ask('GET', `/jobs/${id}`, undefined, admin);
  expect(status).toBe(200);
  expect((body['problems'] as { key: string }[]).map(({ key }) => key)).toEqual([`job_meta:${id}`, 'result']);
  const page = await ask('GET', '/jobs?limit=1000', undefined, admin);
  expect(page.status).toBe(200);
  expect(JSON.stringify(page.body)).toContain(id);
});

test('the API reports health, queues, workers, registered tasks and metrics', async () => {
  // Poll, because each health check times out after about a second.
  const wellness = async (what: string): Promise<unknown> =>
    (await ask('GET', `/health-check/${what}`, undefined, {})).body['status'];
  await until('the worker to answer', async () => (await wellness('celery')) === 'healthy');
  await until('Redis to answer', async () => (await wellness('redis')) === 'healthy');
  expect((await ask('GET', '/health-check/celery', undefined, {})).body['workers']).toEqual(['***']);
  expect((await ask('GET', '/health-check/redis', undefined, {})).body).toMatchObject({
    redis_url: '***',
    result_backend: '***',
  });
  // A queue without consumers is listed if messages wait in it.
  await port.command('LPUSH', 'nobodys', 'task');
  await port.command('SADD', '_kombu.binding.nobodys', 'nobodys\x06\x16\x06\x16nobodys', 'empty\x06\x16\x06\x16empty');
  const queues = async (): Promise<string[]> =>
    ((await ask('GET', '/queues')).body['queues'] as { name: string }[]).map(({ name }) => name);
  await until('both queues to be there', async () => (await queues()).includes('nobodys'));
  expect(await queues()).toContain('celery');
  expect(await queues()).not.toContain('empty');
  await until('the worker to be named', async () => String((await ask('GET', '/workers')).body['workers']) !== '');
  expect((await ask('GET', '/workers')).body).toMatchObject({ workers: [expect.stringContaining('test@')] });
  expect((await ask('GET', '/tasks')).body['tasks']).toContain('jobs.add');
  const metrics = await fetch(`${server.url}/api/v1/metrics`, { headers: { 'x-api-key': KEYS.root.key } });
  expect(await metrics.text()).toContain('celeriac_jobs{status="completed"}');
  expect((await ask('GET', '/metrics')).status).toBe(403);
});

test('GET /tasks/{id}/why explains why a task waits, in the documented schema', async () => {
  const admin = { 'x-api-key': KEYS.root.key };
  const { body: job } = await ask('POST', '/jobs', { task_name: 'jobs.add', args: [1, 2], countdown: 3600 });
  const why = async () => (await ask('GET', `/tasks/${String(job['job_id'])}/why`, undefined, admin)).body;
  await until('the job to be parked', async () => (await why())['place'] === 'scheduled');
  const body = await why();
  expect(WhereaboutsDocument.parse(body)).toEqual(body);
  expect(body).toMatchObject({ task_name: 'jobs.add', queue: 'celery', waits_for: { kind: 'time' } });
});

test('/openapi.json is an OpenAPI 3.1 document that lists every route', async () => {
  const document = (await (await fetch(`${server.url}/openapi.json`)).json()) as {
    openapi: string;
    paths: Record<string, unknown>;
  };
  expect(document.openapi).toBe('3.1.0');
  const paths = Object.keys(document.paths);
  expect(new Set(paths)).toEqual(new Set(OPERATIONS.map(({ path }) => `/api/v1${path}`)));
  expect(paths).toEqual(
    expect.arrayContaining(
      [
        '',
        '/{id}',
        '/{id}/status',
        '/{id}/pause',
        '/{id}/resume',
        '/{id}/restart',
        '/{id}/cancel',
        '/{id}/arguments',
        '/{id}/checkpoint',
        '/{id}/logs',
        '/{id}/events',
      ]
        .map((path) => `/api/v1/jobs${path}`)
        .concat(
          [
            'me',
            'tasks',
            'tasks/{id}/why',
            'queues',
            'workers',
            'metrics',
            'health-check/celery',
            'health-check/redis',
          ].map((path) => `/api/v1/${path}`),
        ),
    ),
  );
});

test('the server refuses to start without authentication, and allows open access only on a loopback address', async () => {
  const url = redis.freshDb();
  const closed = autoClose(new Celeriac('closed', { brokerUrl: url, resultBackend: url }));
  await expect(serve(new JobManager(closed), { port: 0 })).rejects.toThrow('no authentication configured');
  const open = autoClose(new Celeriac('open', { brokerUrl: url, resultBackend: url, celeriacManagerOpenAccess: true }));
  await expect(serve(new JobManager(open), { host: '0.0.0.0', port: 0 })).rejects.toThrow('loopback');
});
