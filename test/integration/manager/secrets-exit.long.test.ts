/** Plants a secret wherever a task or an operator can put one, and reads every GET operation as a viewer. */
import { beforeAll, expect, test } from '@jest/globals';
import express from 'express';
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { JobDocument, LimitList } from '../../../src/manager/api/documents.ts';
import { outgoingText } from '../../../src/manager/api/exit.ts';
import { OPERATIONS } from '../../../src/manager/api/operations/operations.ts';
import { useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, tokenOf, type Headers, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const SECRET = 'hunter2';
const URL = `https://ann:${SECRET}@example.com/?token=${SECRET}`;
const MASKED_URL = 'https://ann:**@example.com/?token=********';
const DATA = {
  visible: 'harmless',
  password: SECRET,
  nested: [{ customerIban: SECRET, credentials: { a: SECRET } }, ['Cookie', SECRET], { name: 'Cookie', value: SECRET }],
  [URL]: URL,
};
const server = useRedis();
const jobs = { completed: '', failed: '', paused: '', scheduled: '' };
let api: JobApi;

beforeAll(async () => {
  const beatSchedule = { nightly: { task: 'leak', schedule: 3600, kwargs: DATA } };
  const settings = { celeriacSecretNames: ['iban'], resultExtended: true, workerSendTaskEvents: true, beatSchedule };
  api = await startJobApi(server.freshDb(), settings, (app) => {
    app.task('leak', { bind: true, job: true }, async (task, end: string, password: string, data: unknown) => {
      task.log.info(`calling ${URL}`, { password });
      await task.checkpoint.save({ data });
      if (end === 'failed') throw new Error(`cannot reach ${URL}`);
      return data;
    });
  });
  await testWorker(api.app).start();
  for (const end of ['completed', 'failed', 'paused', 'scheduled'] as const) {
    const countdown = end === 'paused' || end === 'scheduled' ? 3600 : null;
    const job = { task_name: 'leak', args: [end, SECRET, DATA], metadata: DATA, description: URL, countdown };
    jobs[end] = await api.create(keyOf('alice'), job);
    if (end === 'paused') {
      // A worker that receives the job after its pause would overwrite the state that is planted below.
      await until('it to be parked', () => api.app.broker.command('EXISTS', 'celeriac:parked:celery'));
      await api.manager.pauseJob(jobs[end]);
    }
    await until(end, async () => (await api.manager.getJob(jobs[end])).status === end);
  }
  const progress = JSON.stringify({ task_id: jobs.paused, status: 'PAUSED', result: DATA });
  await api.app.broker.command('SET', `celery-task-meta-${jobs.paused}`, progress);
  await api.app.sendTask('unregistered', { kwargs: DATA });
  await until('a dead letter', async () => (await get(keyOf('root'), '/dead-letters')).includes('unregistered'));
  await api.ask(keyOf('root'), 'POST', '/cluster/send-task', { name: 'unregistered', kwargs: DATA });
});

async function get(caller: Headers, path: string): Promise<string> {
  const { status, text } = await api.ask(caller, 'GET', path);
  expect([path, status < 500 && status !== 429]).toEqual([path, true]);
  return text;
}

test.each(OPERATIONS.filter(({ method }) => method === 'get'))('$path shows no secret', async ({ id, path }) => {
  const ids = id === 'streamJob' ? [jobs.completed, jobs.failed] : [...Object.values(jobs), 'celery'];
  const paths = [...new Set(ids.map((each) => path.replace('{id}', each)))];
  const texts = await Promise.all(paths.flatMap((each) => [get(keyOf('vera'), each), get(keyOf('bob'), each)]));
  expect(texts.join('\n')).not.toContain(SECRET);
});

test('the owner and admins see a job unmasked except for its error and log, and a viewer sees the rest of it', async () => {
  const ofFailed = ['', '/checkpoint', '/events'].map((part) => `/jobs/${jobs.failed}${part}`);
  for (const path of ['/jobs', `/jobs/${jobs.paused}`, ...ofFailed]) {
    for (const caller of [keyOf('alice'), keyOf('root'), await tokenOf('alice', 'viewer')])
      expect((await get(caller, path)).replaceAll(`cannot reach ${MASKED_URL}`, '')).not.toContain('**');
    expect(await get(keyOf('alice'), path)).toContain(URL);
    expect(await get(keyOf('vera'), path)).toContain(MASKED_URL);
  }
  for (const user of ['alice', 'root', 'vera'] as const) {
    expect(await get(keyOf(user), `/jobs/${jobs.failed}`)).toContain(`cannot reach ${MASKED_URL}`);
    expect(await get(keyOf(user), `/jobs/${jobs.failed}/logs`)).toContain(`calling ${MASKED_URL}`);
  }
  const { body } = await api.ask(keyOf('vera'), 'GET', `/jobs/${jobs.paused}`);
  expect(body['progress']).toMatchObject({ visible: 'harmless', password: '********' });
});

test("a job's arguments are masked for its owner too, and stay as their sender has hidden them after a restart", async () => {
  const argumentsOf = async (id: string) => (await api.ask(keyOf('root'), 'GET', `/jobs/${id}/arguments`)).body;
  const text = await get(keyOf('alice'), `/jobs/${jobs.scheduled}/arguments`);
  expect([text.includes("('scheduled', '********', {'visible': 'harmless'"), text.includes(SECRET)]).toEqual([
    true,
    false,
  ]);
  const id = await api.manager.createJob('other', { args: ['private'], argsrepr: '(hidden,)', queue: 'idle' });
  await api.manager.restartJob(await api.manager.pauseJob(id).then(() => id));
  expect(await argumentsOf((await api.manager.getJob(id)).resumedAs ?? '')).toMatchObject({ args: '(hidden,)' });
  expect(JSON.stringify(await api.app.broker.command('LRANGE', 'idle', 0, -1))).not.toContain('private');
  // Neither a record without these texts nor the history knows what the sender has hidden.
  await api.app.broker.command(
    'HSET',
    `celeriac:job:${id}`,
    'message',
    '{"task": "other", "args": ["private"], "kwargs": {}, "headers": {}}',
  );
  expect(await argumentsOf(id)).toEqual({ job_id: id, args: null, kwargs: null });
});

test.each(['vera', 'alice'] as const)('a WebSocket shows %s what a GET does', async (user) => {
  const path = `/jobs/${jobs.failed}`;
  const socket = new WebSocket(`${api.server.url}/api/v1${path}/events`, { headers: keyOf(user) });
  const [frame] = (await once(socket, 'message')) as [Buffer];
  socket.terminate();
  expect(String(frame)).toBe(await get(keyOf(user), path));
});

test('the audit log has no arguments', async () => {
  const [key = ''] = (await api.app.broker.command('KEYS', '*audit*')) as string[];
  const entries = JSON.stringify(await api.app.broker.command('XRANGE', key, '-', '+'));
  expect([entries.includes('alice'), entries.includes(SECRET)]).toEqual([true, false]);
});

test("unknown fields are masked, and the API's own names and identifiers are kept", () => {
  const { request } = express;
  const job = { later: [{ error: { message: URL }, token: SECRET }], result: Buffer.from(SECRET) };
  expect(outgoingText(request, job, JobDocument)).not.toMatch(/hunter2|Buffer/u);
  const limits = { limits: [{ name: 'auth:login', keys: [{ key: 'tenant-7' }] }] };
  expect(outgoingText(request, limits, LimitList)).toBe(JSON.stringify(limits));
});
