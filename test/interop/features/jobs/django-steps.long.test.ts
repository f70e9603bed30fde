/** Steps that are Django tasks: Python keeps the ORM on PostgreSQL, and Node.js posts the webhooks. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import postgres from 'postgres';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { findPython, launch, startPythonWorker, startWorker, type CeleryVersion } from '../../../support/processes.ts';
import { freePort } from '../../../support/redis.ts';
import { keptLog, script } from '../../../support/scripts.ts';
import { until } from '../../../support/until.ts';

const tests = join(import.meta.dirname, '../../..');
const PARENTS = 200;
const SLOTS = 10;
const TIMEOUT_MS = 480_000;

const server = useRedis();
let postgresql: { create(name: string): Promise<string> };
let sites = 0;

beforeAll(async () => {
  const { startDatabase } = await script('bootstrap/databases');
  postgresql = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
}, 180_000);

const statusOf = (id: number): number => (id % 7 === 0 ? 410 : 200);

/** Starts the server that receives the webhooks. It answers only while `isOpen`. */
async function startReceiver(isOpen: boolean) {
  const posts: { id: number; call: unknown }[] = [];
  const http = createServer((request, response) => {
    void text(request).then(
      (body) => {
        const { id } = JSON.parse(body) as { id: number };
        posts.push({ id, call: request.headers['webhook-id'] });
        if (receiver.isOpen) response.writeHead(statusOf(id)).end();
      },
      () => response.destroy(), // The sender was killed.
    );
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => http.close().closeAllConnections());
  const receiver = { url: `http://127.0.0.1:${(http.address() as AddressInfo).port}/`, posts, isOpen };
  return receiver;
}

/** Creates a Django site with its own database and broker, and with webhooks 1 to `PARENTS` that point at `url`. */
async function openSite(celery: CeleryVersion, results: 'Redis' | 'django-db', url: string) {
  const database = await postgresql.create(`site${++sites}`);
  const broker = server.freshDb();
  const shared = {
    broker_url: broker,
    result_backend: results === 'Redis' ? broker : results,
    // Celery 5.7 then restores a killed Python worker's messages in seconds, instead of an hour.
    broker_transport_options: {
      visibility_timeout: 20,
      unacked_mutex_expire: 5,
      unacked_restore_interval: 1,
      unacked_restore_throttle: 1,
    },
    task_routes: { 'webhooks.*': { queue: 'node' } },
  };
  const settings = { ...shared, ...(results === 'django-db' && { celeriac_django_database_url: database }) };
  const env = {
    PYTHONPATH: join(tests, 'support/python'),
    DJANGO_SETTINGS_MODULE: 'django_site.settings',
    SITE_DATABASE: database.replace(/^postgres:/u, 'postgresql:'),
    SITE_CELERY: JSON.stringify(shared),
    SITE_DJANGO: JSON.stringify({
      INSTALLED_APPS: ['django_celery_results', 'webhooks'],
      ROOT_URLCONF: null,
      DEFAULT_AUTO_FIELD: 'django.db.models.AutoField',
    }),
  };
  const words = ['-m', 'django', 'migrate', '--run-syncdb', '-v', '0'];
  const migration = await launch(findPython(celery) as string, words, { ...process.env, ...env }, null);
  if ((await migration.ended) !== 0) throw new Error(migration.output());
  const sql = postgres(database);
  onCleanup(() => sql.end({ timeout: 0 }));
  await sql`INSERT INTO webhooks_webhook (id, url, body)
    SELECT id, ${url}, '{"id": ' || id || '}' FROM generate_series(1, ${PARENTS}::int) id`;
  return {
    sql,
    database,
    app: autoClose(new Celeriac('client', settings)),
    startPython: () => startPythonWorker({ broker }, { app: 'django_site', celery, env }),
    startNode: () =>
      startWorker(
        { broker },
        {
          app: join(tests, 'fixtures/apps/webhooks.mjs'),
          args: ['-Q', 'node', '-c', String(SLOTS)],
          settings: { ...settings, celeriac_lease_seconds: 6, celeriac_recovery_interval: 0.5 },
        },
      ),
  };
}

test(
  '200 parents on 10 slots save every delivery with one call for each step, although both workers are killed',
  async () => {
    const receiver = await startReceiver(false);
    const { app, sql, startNode, startPython } = await openSite('today', 'Redis', receiver.url);
    const ids = Array.from({ length: PARENTS }, (_, index) => index + 1);
    // All parents are queued before the first child.
    const parents = await Promise.all(ids.map((id) => app.sendTask('webhooks.notify', { args: [id] })));
    const [python, first] = await Promise.all([startPython(), startNode()]);

    // Node.js dies with a post in each slot.
    await until('a post in each slot', () => receiver.posts.length === SLOTS, TIMEOUT_MS / 2);
    await first.kill();
    receiver.isOpen = true;

    // Python dies while it saves a delivery.
    const second = await sql.begin(async (tx) => {
      await tx`LOCK TABLE webhooks_delivery IN SHARE MODE`;
      const node = await startNode();
      const writers = () => sql`pg_locks WHERE relation = to_regclass('webhooks_delivery') AND NOT granted`;
      await until('a save', async () => (await sql`SELECT FROM ${writers()}`).count > 0, TIMEOUT_MS / 2);
      await python.kill();
      await sql`SELECT pg_terminate_backend(pid) FROM ${writers()}`;
      return node;
    });
    const [interrupted] = await sql`SELECT call FROM webhooks_run WHERE task = 'shop.save_delivery'`;

    // Node.js dies again, while its tasks wait for calls that no worker runs.
    const logged = second.output().length;
    await until('a suspension', () => /webhooks\.deliver\S+ waits in step/u.test(second.output().slice(logged)));
    await second.kill();
    await Promise.all([startPython(), startNode()]);

    expect(await Promise.all(parents.map((parent) => parent.get()))).toEqual(ids.map(statusOf));
    const deliveries = await sql`SELECT webhook_id, status FROM webhooks_delivery ORDER BY 1`.values();
    expect([...deliveries]).toEqual(ids.map((id) => [id, statusOf(id)]));
    for (const task of ['shop.load_webhook', 'shop.save_delivery']) {
      const calls = await sql`SELECT webhook, count(DISTINCT call)::int FROM webhooks_run
        WHERE task = ${task} GROUP BY 1 ORDER BY 1`.values();
      expect([...calls]).toEqual(ids.map((id) => [id, 1]));
    }
    const postsOf = (id: number) => receiver.posts.filter((post) => post.id === id);
    expect(ids.map((id) => new Set(postsOf(id).map(({ call }) => call)).size)).toEqual(ids.map(() => 1));

    // A kill repeats only the work that was in a slot.
    expect((await sql`SELECT FROM webhooks_run WHERE call = ${String(interrupted?.['call'])}`).count).toBeGreaterThan(
      1,
    );
    expect((await sql`SELECT FROM webhooks_run`).count).toBeLessThanOrEqual(2 * PARENTS + 1 + 2 * SLOTS);
    expect(receiver.posts.length).toBeGreaterThanOrEqual(PARENTS + SLOTS);
    expect(receiver.posts.length).toBeLessThanOrEqual(PARENTS + 2 * SLOTS);
  },
  TIMEOUT_MS,
);

describe.each([
  ['today', 'django-db'],
  ['5.6', 'Redis'],
] as const)('with Celery (%s) and results in %s', (celery, results) => {
  let site: Awaited<ReturnType<typeof openSite>>;
  const run = async (task: string, id: number) => (await site.app.sendTask(task, { args: [id] })).get();

  beforeAll(async () => {
    site = await openSite(celery, results, (await startReceiver(true)).url);
    await Promise.all([site.startPython(), site.startNode()]);
  }, 180_000);

  test('a task loads and saves through Python', async () => {
    expect(await run('webhooks.deliver', 7)).toBe(410);
    expect([...(await site.sql`SELECT webhook_id, status FROM webhooks_delivery`.values())]).toEqual([[7, 410]]);
  });

  test('a cursor over a pool of two connections makes a call for each row', async () => {
    const result = await site.app.sendTask('webhooks.bodies', { args: [site.database, 4] });
    expect(await result.get()).toEqual([1, 2, 3, 4].map((id) => `{"id": ${id}}`));
  });

  test("a Python child's exception fails the parent after one call, and no further step runs", async () => {
    await expect(run('webhooks.deliver', 404)).rejects.toMatchObject({
      excType: 'Webhook.DoesNotExist',
      excModule: 'webhooks.models',
      excMessage: ['Webhook matching query does not exist.'],
    });
    const runs = await site.sql`SELECT task FROM webhooks_run WHERE webhook = 404`.values();
    expect([...runs]).toEqual([['shop.load_webhook']]);
  });

  test('a Python child with ignore_result=True returns its result, and throws its error', async () => {
    expect(await run('webhooks.body', 1)).toBe('{"id": 1}');
    await expect(run('webhooks.body', 404)).rejects.toMatchObject({ excType: 'Webhook.DoesNotExist' });
  });
});
