/** Follows docs/start/django.md in a project with django-tenants and tenant-schemas-celery on PostgreSQL. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import type { Ended } from '../../support/adopting.ts';
import { activeProject, block, CELERY_PY, inShell, type } from '../../support/django-guide.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { findPython, launch } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

const root = join(import.meta.dirname, '..', '..', '..');
const TENANTS = ['acme', 'globex'];
const [, TENANT_TABLE = ''] =
  /^## Django$[^]*?^```ts\n([^]*?)^```/mu.exec(readFileSync(join(root, 'docs/write/tenants.md'), 'utf8')) ?? [];

const MOVED = `import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { currentTask } from 'celeriac';
import pg from 'pg';
import { note } from '../python-tasks.ts';
import { app } from '../tasks.ts';
import { tenantTable } from '../tenant-table.ts';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const title = async (id) => (await pool.query(\`SELECT title FROM \${tenantTable(currentTask(), 'billing_invoice')} WHERE id = $1\`, [id])).rows[0].title;
let runs = 0;

app.task('billing.title', title);
app.task('billing.call', async (id) => void (await note.delay(await title(id), 'call')));
app.task('billing.fragile', (id) => (existsSync('repaired') ? title(id) : Promise.reject(new Error('the printer is down'))));
app.task('billing.replace', { bind: true }, async (task, id) => task.replace(note.s(await title(id), 'replace')));
app.task('billing.retry', { bind: true }, (task, id) => {
  if (task.request.retries === 0) throw task.retry({ countdown: 0.1 });
  return title(id);
});
app.task('billing.cached', { cache: { key: '{id}' } }, async (id) => [await title(id), ++runs]);
app.task('billing.unique', { unique: { by: 'id' } }, async (id) => {
  while (!existsSync('released')) await setTimeout(50);
  return title(id);
});
`;

const server = useRedis();
const project = activeProject(findPython() as string);
let database: pg.Client;
let report: string;
let printed: string;

const step = (name: string): Promise<string> =>
  type(project, `python -m django shell -v 0 -c "import scenario; scenario.${name}()"`);
const start = (line: string): Promise<unknown> =>
  launch('sh', ['-c', `cd "${project.folder}" && exec env ${inShell(line)}`], project.env, / ready\./u);
const rerun = (words: string[], env = {}): Promise<Ended> =>
  project.celeriac(['-A', 'worker/tasks.ts', 'tasks', 'rerun', ...words], env);

/** Waits until a query of one column has at least `count` rows, and returns their values. */
async function values(count: number, query: string): Promise<unknown[]> {
  const read = async (): Promise<unknown[]> =>
    (await database.query<unknown[]>({ text: query, rowMode: 'array' })).rows.map(([value]) => value);
  await until(`${count} rows of ${query}`, async () => (await read()).length >= count);
  return read();
}

const notes = (tenant: string, path: string, count = 1): Promise<unknown[]> =>
  values(count, `SELECT value FROM ${tenant}.billing_note WHERE path = '${path}'`);
const tasksIn = (state: string, count: number): Promise<unknown[]> =>
  values(count, `SELECT task_id FROM django_celery_results_taskresult WHERE status = '${state}' ORDER BY 1`);

async function expectOwnInvoices(path: string): Promise<void> {
  for (const tenant of TENANTS) expect(await notes(tenant, path)).toEqual([`invoice of ${tenant}`]);
}

beforeAll(async () => {
  const postgresql = autoClose(await startDatabase('postgresql', { port: await freePort(), log: silentLog }));
  const url = await postgresql.create('site');
  database = new pg.Client(url);
  await database.connect();
  onCleanup(() => database.end());
  Object.assign(project.env, {
    DATABASE_URL: url,
    SITE_BROKER: server.freshDb(),
    DJANGO_SETTINGS_MODULE: 'mysite.settings',
  });
  cpSync(join(root, 'test/support/python/tenant_site'), project.folder, { recursive: true });
  project.write(
    'mysite/celery.py',
    CELERY_PY.replace('celery import', 'tenant_schemas_celery.app import CeleryApp as'),
  );
  project.write('mysite/__init__.py', 'from .celery import app as celery_app\n');
  for (const app of ['billing', 'customers', 'shop']) project.write(`${app}/__init__.py`, '');
  project.write('shop/tasks.py', block(/^# shop\/tasks\.py/u));
  project.write('mysite/settings.py', project.read('mysite/settings.py') + block(/^# mysite\/settings\.py/u));
  await step('create_tenants');

  report = await type(project, block(/adopt .* --task/u));
  project.env['CELERIAC_DJANGO_DATABASE_URL'] = url;
  symlinkSync(join(root, 'node_modules/pg'), project.path('node_modules/pg'), 'dir');
}, 180_000);

test('adopt makes the schema the scope, and --verify checks it in a chain', async () => {
  expect(report).toMatch(/### Tenants\n\n- `tenant-schemas-celery`: _schema_name\n[^]*No blockers/u);
  expect(JSON.parse(project.read('worker/settings.json'))).toMatchObject({ celeriac_scope_headers: ['_schema_name'] });
  expect(project.read('worker/moved/resize.ts')).toContain("task.request.headers['_schema_name']");
  const verified = await type(project, block(/--verify/u));
  expect(verified).toMatch(/^ok +a chain .* keeps _schema_name$/mu);
  expect(verified).not.toContain('skipped');
});

test('a result table for each tenant is a blocker, with which --verify fails', async () => {
  const { code, stdout } = await project.celeriac(['adopt', 'mysite', '--out', 'other', '--verify'], {
    SITE_TENANT_APPS: 'django_celery_results',
  });
  expect(stdout).toMatch(
    /## Blockers[^#]*### Results in a table for each tenant[^]*FAILED .*\(TENANT_APPS\).*PENDING/u,
  );
  expect(code).toBe(1);
});

describe('two tenants that both have an invoice 7', () => {
  beforeAll(async () => {
    project.write('worker/moved/resize.ts', block(/^\/\/ worker/u));
    project.write('worker/tenant-table.ts', TENANT_TABLE);
    project.write('worker/moved/billing.ts', MOVED);
    await Promise.all([
      // Each tenant's unique task blocks a slot, and adopt has written one slot for each core.
      start(block(/ worker -Q/u).replace(' worker -Q', ' worker -c 10 -Q')),
      start('python -m celery -A mysite worker -P solo -l info --without-mingle'),
    ]);
    printed = await step('send_calls');
  }, 180_000);

  test("callers in a tenant's schema get the result of the moved task", () => {
    expect(printed).toBe(TENANTS.map((tenant) => `${tenant}.png is at most 800 wide, says Node.js\n`).join(''));
  });

  test.each(['chain', 'call', 'link', 'errback', 'replace', 'retry'])(
    "the Python task after a moved task's %s runs in its tenant's schema",
    expectOwnInvoices,
  );

  test("the body of a chord runs in its tenant's schema", async () => {
    for (const tenant of TENANTS) expect(await notes(tenant, 'chord')).toEqual([Array(2).fill(`invoice of ${tenant}`)]);
  });

  test('each tenant has its own cached result', async () => {
    expect(await notes('acme', 'cache', 2)).toEqual(Array(2).fill(['invoice of acme', 1]));
    expect(await notes('globex', 'cache', 2)).toEqual(Array(2).fill(['invoice of globex', 2]));
  });

  test('a unique call is a duplicate only within its tenant', async () => {
    await tasksIn('REVOKED', 2);
    project.write('released', '');
    await expectOwnInvoices('unique');
  });

  test("a rerun keeps its message's tenant, and one from a stored result needs the scope", async () => {
    expect(await tasksIn('FAILURE', 2)).toEqual(['node-acme', 'node-globex']);
    project.write('repaired', '');
    expect(await rerun(['node-acme', 'node-globex'])).toMatchObject({ code: 0 });
    await expectOwnInvoices('rerun');

    const inRedis = { CELERY_RESULT_BACKEND: project.env['SITE_BROKER'] };
    const refused = await rerun(['python-globex'], inRedis);
    expect([refused.code, refused.stdout + refused.stderr]).toEqual([1, expect.stringContaining('scope')]);
    expect(await rerun(['python-globex', '--scope', '{"_schema_name": "globex"}'], inRedis)).toMatchObject({ code: 0 });
    expect(await notes('globex', 'Python rerun')).toEqual(['invoice of globex']);
  });
});
