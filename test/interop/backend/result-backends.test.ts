/**
 * Tests every result backend against the contract and with a real Django project, on SQLite and Redis. Database servers
 * are covered in result-backends.long.test.ts.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { openBackend } from '../../../src/backend/open.ts';
import { otherBackendFindings } from '../../../src/cli/doctor/other-backend.ts';
import { chord, JobManager } from '../../../src/index.ts';
import { serve } from '../../../src/manager/api/server.ts';
import { bodyBytes, decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { EncodedJson } from '../../../src/protocol/serializers/json.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import type { CeleryVersion } from '../../support/processes.ts';
import { until } from '../../support/until.ts';
import { recordingLogger } from '../../unit/backend/recording-logger.ts';
import { backendContract, record } from './contract.ts';
import { djangoChords, inDatabase, killedAtTheBody } from './database.ts';
import { Site, type Kind } from './site.ts';
import { worksWithPython } from './with-python.ts';

const redis = useRedis();

describe.each<[Kind, CeleryVersion]>([
  ['redis', 'today'],
  ['django-db', '5.6'],
  ['db+', '5.6'],
  ['django-cache', 'today'],
])('%s with Celery %s', (kind, celery) => {
  let site: Site;
  beforeAll(async () => {
    site = await new Site({ redis, kind, celery }).migrate();
  });

  backendContract(kind, () => site);
  test('history.workflow() returns the task and no chords, instead of failing, on a backend without chord counters', async () => {
    expect(await site.app().history.workflow('unknown')).toMatchObject({ tasks: [{ id: 'unknown' }], chords: [] });
  });
  if (kind === 'django-db' || kind === 'db+') inDatabase(() => site);
  if (kind !== 'redis') worksWithPython(() => site);
  if (kind === 'django-db') {
    djangoChords(() => site);
    killedAtTheBody(() => site, ['command']);
  }
});

test.each<Kind>(['django-db', 'db+'])('with %s, a chord passes JSON results on exactly', async (kind) => {
  const text = '[2.0, {"2024": 1.0, "7": {"__type__": "money", "__value__": 3.0}}]';
  const site = await new Site({ redis, kind, celery: '5.6' }).migrate();
  const settings = kind === 'db+' ? { celeriac_database_result_format: 'serializer' } : {};
  const app = site.app(settings);
  await site.startWorker({ settings });
  // A stored SUCCESS is not overwritten, so it stands for the result of a Python task.
  await (await app.backend()).store(record('part', 'SUCCESS', new EncodedJson(text)));
  const body = app.signature('py.echo');
  if (kind === 'django-db') await chord([app.signature('node.echo', { args: [0], taskId: 'part' })], body).delay();
  else {
    const kwargs = { result: [app.asyncResult('part').asTuple()] };
    await app.sendTask('celery.chord_unlock', { args: ['group', body], kwargs, queue: 'node' });
  }
  await until('the body', async () => (await app.broker.command('LLEN', 'celery')) === 1);
  const envelope = decodeEnvelope(String(await app.broker.command('RPOP', 'celery')));
  expect(bodyBytes(envelope).toString()).toContain(`[[[${text}]], {}, `);
});

/** Opens the backend with the options that a worker uses. */
function openOwn(site: Site): ReturnType<typeof openBackend> {
  const app = site.app();
  return openBackend(app.config, recordingLogger(site.log), { retryForever: true, broker: () => app.broker });
}

test("a worker refuses to start without Django's tables, and suggests the migrate command", async () => {
  const site = new Site({ redis, kind: 'django-db' });
  await expect(openOwn(site)).rejects.toThrow(/no such file: .*db\.sqlite3; apply .*`python manage\.py migrate/u);
  await site.python('from django.db import connection\nconnection.cursor()');
  expect(await otherBackendFindings(site.app())).toMatchObject([
    { text: expect.stringContaining('manage.py migrate') },
  ]);
  const worker = await site.startWorker({ awaitReady: false });
  expect(await worker.ended).not.toBe(0);
  expect(worker.output()).toMatch(
    /no such table: django_celery_results_taskresult; apply .*`python manage\.py migrate/u,
  );
  expect(worker.output()).not.toMatch(/^\s+at /mu);
});

test("until Python creates SQLAlchemy's tables, tasks read as PENDING and results are buffered", async () => {
  const site = new Site({ redis, kind: 'db+' });
  const backend = autoClose(await openOwn(site));
  expect(await backend.fetch('a')).toMatchObject({ status: 'PENDING' });
  const storing = backend.store(record('a', 'SUCCESS', 1));
  await until('the log says why', () =>
    site.log.some(({ message }) => /buffering them: .*Python makes its tables/u.test(message)),
  );
  expect(await site.python("print(app.AsyncResult('a').get(timeout=60, interval=0.05))")).toBe(1);
  await storing;
});

test('the manager starts with a database backend, and its job routes return 501', async () => {
  const site = new Site({ redis, kind: 'django-db' });
  const manager = new JobManager(site.app({ celeriac_manager_open_access: true }));
  const server = autoClose(await serve(manager, { port: 0 }));
  const ask = (path: string): Promise<Response> => fetch(`${server.url}/api/v1/${path}`);
  for (const path of ['health-check/redis', 'queues', 'metrics']) expect((await ask(path)).status).toBe(200);
  for (const path of ['jobs', 'jobs/1/status']) {
    expect(await (await ask(path)).json()).toMatchObject({ status: 501, detail: expect.stringContaining('Redis') });
  }
  await server.stop();
  await expect(manager.getJob('1')).rejects.toThrow('jobs require a Redis result backend');
});
