/** A task's credentials reach no log, stored error or result, and a job's owner sees no more of an error than a viewer. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Writable } from 'node:stream';
import { beforeAll, expect, test } from '@jest/globals';
import axios from 'axios';
import { pino } from 'pino';
import superagent from 'superagent';
import { chain, createLogger } from '../../../src/index.ts';
import { adaptLogger } from '../../../src/log/custom-logger.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const WAIT = { timeout: 60 };
const TOKEN = 'made-up-token';
const REQUEST = { method: 'POST', headers: { Authorization: `Basic ${TOKEN}` } };

let api: Awaited<ReturnType<typeof startJobApi>>;
let address: string;
let log = '';
const stream = new Writable({
  write(chunk, _encoding, done) {
    log += String(chunk);
    done();
  },
});

const THROWN: Record<string, () => unknown> = {
  cause: () => new Error('the API refused', { cause: REQUEST }),
  object: () => ({ status: 401, config: REQUEST }),
  message: () => new Error(`GET /orders?access_token=${TOKEN} failed`),
  // Only the wider names of a viewer's mask find this one.
  key: () => new Error(`the API refused key=${TOKEN}`),
};
const CLIENTS: Record<string, () => PromiseLike<unknown>> = {
  axios: () => axios.post(address, { card: TOKEN }, { headers: REQUEST.headers, proxy: false }),
  superagent: () => superagent.post(address).set(REQUEST.headers).send({ card: TOKEN }),
};

beforeAll(async () => {
  const http = createServer((_request, response) => response.end('ok')).listen(0, '127.0.0.1');
  await once(http, 'listening');
  onCleanup(() => http.close().closeAllConnections());
  address = `http://127.0.0.1:${(http.address() as AddressInfo).port}/`;
  const resultAcceptContent = ['json', 'msgpack', 'yaml', 'pickle'];
  api = await startJobApi(server.freshDb(), { resultAcceptContent });
  const { app } = api;
  app.configure({ logger: createLogger({ level: 'info', stream }) });
  app.task('push', { bind: true, job: true }, (task, form: string) => {
    const error = THROWN[form]?.();
    task.log.error(error, { error });
    throw error;
  });
  for (const resultSerializer of resultAcceptContent)
    app.task(`post.${resultSerializer}`, { resultSerializer }, (client: string) => CLIENTS[client]?.());
  app.task('keys', (response: object) => Object.keys(response));
  autoClose(await startTestWorker(app));
});

async function failedJob(form: string): Promise<string> {
  const id = await api.manager.createJob('push', { args: [form], userId: 'alice' });
  await until('the job to fail', async () => (await api.manager.getJob(id)).status === 'failed');
  await until('its line in the log', () => log.includes(`[${id}] raised`));
  return id;
}

const stored = async (id: string): Promise<string> =>
  String(await api.app.broker.command('GET', `celery-task-meta-${id}`));

test.each(['cause', 'object', 'message'])(
  "a token in an error's %s is in neither log, and is not stored",
  async (form) => {
    log = '';
    const id = await failedJob(form);
    const jobLog = JSON.stringify(await api.manager.getJobLogs(id));
    for (const text of [log, jobLog]) expect(text).toContain('********');
    expect([log, jobLog, await stored(id)].join()).not.toContain(TOKEN);
  },
);

test("a job's owner sees its errors masked, and an admin as they are stored", async () => {
  const id = await failedJob('key');
  const shown = async (user: 'alice' | 'root', path: string): Promise<unknown> =>
    /refused key=([\w*-]+)/u.exec(JSON.stringify((await api.ask(keyOf(user), 'GET', path)).body))?.[1];
  for (const path of [`/jobs/${id}`, `/jobs/${id}/logs`, '/jobs'])
    expect([await shown('alice', path), await shown('root', path)]).toEqual(['********', TOKEN]);
  expect(JSON.stringify((await api.ask(keyOf('alice'), 'GET', `/jobs/${id}/logs`)).body)).not.toContain(TOKEN);
});

test.each(Object.keys(CLIENTS))(
  'a returned response of %s is stored and passed on without its request',
  async (client) => {
    log = '';
    for (const serializer of ['json', 'msgpack', 'yaml', 'pickle']) {
      const result = await api.app.sendTask(`post.${serializer}`, { args: [client] });
      expect(await result.get(WAIT)).toMatchObject({ status: 200 });
      await until('its line in the log', () => log.includes(`[${result.id}] succeeded`));
      expect(log + (await stored(result.id))).not.toContain(TOKEN);
    }
    const sent = await chain(
      api.app.signature('post.json', { args: [client] }),
      api.app.signature('keys'),
    ).applyAsync();
    expect(String(await sent.get(WAIT))).toMatch(/^(?!.*(?:config|req)).*status/u);
  },
);

test('a pino logger and a logger of your own get no request', async () => {
  log = '';
  const response = await CLIENTS['axios']?.();
  const error = await axios
    .post(address, TOKEN, { validateStatus: () => false, proxy: false })
    .catch((each: unknown) => each);
  const write = (...line: unknown[]): void => void stream.write(JSON.stringify(line));
  const own = {
    debug: write,
    info: write,
    warn: write,
    error: write,
    critical: write,
    isEnabled: () => true,
    child: () => own,
  };
  for (const logger of [pino(stream), own])
    adaptLogger(logger).child({ token: TOKEN }).error('refused', { response, error });
  expect([log.match(/"data":"ok"/gu)?.length, log.includes(TOKEN)]).toEqual([3, false]);
});

test.each([
  ['forgetJob', (id: string) => api.manager.forgetJob(id)],
  [
    'the cleanup task',
    async () => (await api.app.sendTask('celery.cleanup_completed_jobs', { args: [0, ['failed']] })).get(WAIT),
  ],
])('%s deletes the kept failure of a job', async (_how, forget) => {
  const id = await failedJob('cause');
  const kept = (): Promise<unknown> => api.app.broker.command('HEXISTS', 'celeriac:failed', `f:${id}`);
  await until('the failure to be kept', async () => (await kept()) === 1);
  await until('the job to be marked as ended', async () => (await api.manager.getJob(id)).completedAt !== null);
  await forget(id);
  expect([await kept(), await api.app.broker.command('ZSCORE', 'celeriac:failed-index', id)]).toEqual([0, null]);
});
