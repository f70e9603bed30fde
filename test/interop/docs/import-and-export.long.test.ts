/** Runs the manual's import into PostgreSQL, its test and the export to a file as printed, through pauses, deploys and kills. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script, type DatabaseServer } from '../../support/scripts.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { usageWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const redis = useRedis();
let postgresql: DatabaseServer;

beforeAll(async () => {
  const { startDatabase } = await script('bootstrap/databases');
  postgresql = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
}, 600_000);

const skuOf = (row: number): string => `é${String(row).padStart(5, '0')}`;
const productsUpTo = (length: number) => Array.from({ length }, (_, price) => ({ sku: skuOf(price), price }));

/** `passes(sku)` blocks while the test holds the advisory lock of that row. */
const SCHEMA = `
  CREATE FUNCTION passes(sku text) RETURNS boolean LANGUAGE sql
    RETURN CASE WHEN sku LIKE '%50' THEN pg_advisory_xact_lock_shared(hashtext(sku)) IS NOT NULL ELSE true END;
  CREATE TABLE products (sku text PRIMARY KEY CHECK (passes(sku)), price int)`;

async function openProject(database: string) {
  const [folder, broker, url] = [tempFolder(), redis.freshDb(), await postgresql.create(database)];
  for (const name of ['node_modules', 'moved']) mkdirSync(join(folder, name));
  symlinkSync(root, join(folder, 'node_modules', 'celeriac'), 'dir');
  for (const name of ['postgres']) symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(
    join(folder, 'tasks.ts'),
    `import { Celeriac } from 'celeriac';
    export const app = new Celeriac('shop', { brokerUrl: '${broker}', resultBackend: '${broker}' });`,
  );
  const pages = ['start/pausable-job.md', 'write/lists.md'].map((page) =>
    readFileSync(join(root, 'docs', page), 'utf8'),
  );
  for (const [, name = '', code = ''] of pages.join('').matchAll(/^```ts\n\/\/ (\S+)\n([^]*?)^```/gmu))
    writeFileSync(join(folder, name), code);
  const db = new pg.Client(url);
  await db.connect();
  onCleanup(() => db.end());
  await db.query(SCHEMA);
  const { hostname, port, username, password } = new URL(url);
  const login = { PGUSER: username, PGPASSWORD: decodeURIComponent(password) };
  return { folder, broker, db, env: { PGHOST: hostname, PGPORT: port, PGDATABASE: database, ...login } };
}

/** Runs a job that is paused, killed and stopped coldly at these three rows, and returns its result. */
async function runThroughStops(
  { folder, broker, db, env }: Awaited<ReturnType<typeof openProject>>,
  { module, task, path }: Readonly<Record<'module' | 'task' | 'path', string>>,
  [paused, killed, stopped]: readonly [number, number, number],
  afterKill = (): void => undefined,
): Promise<unknown> {
  const { app, jobs, reaches } = openShop(broker);
  const recovery = { CELERIAC_LEASE_SECONDS: '5', CELERIAC_RECOVERY_INTERVAL: '0.5' };
  const start = () => startWorker({ broker }, { app: join(folder, module), env: { ...env, ...recovery } });
  const lock = (row: number) => db.query('SELECT pg_advisory_lock(hashtext($1))', [skuOf(row)]);
  const unlock = () => db.query('SELECT pg_advisory_unlock_all()');
  const countWaiting = async () => (await db.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount;
  const untilBlocked = () => until('the job has reached the locked row', countWaiting);

  await lock(paused);
  const first = await start();
  const id = await jobs.createJob(task, { args: [path] });
  await untilBlocked();
  await jobs.pauseJob(id);
  await unlock();
  await until('the run has ended', async () => (await app.asyncResult(id).state()) === 'PAUSED');

  await lock(killed);
  const resumed = await jobs.resumeJob(id);
  await untilBlocked();
  await first.kill('SIGKILL').then(() => first.ended);
  await unlock();
  afterKill();

  await lock(stopped);
  const second = await start();
  await untilBlocked();
  await second.kill('SIGQUIT').then(() => second.ended);
  await unlock();

  const third = await start();
  expect(await reaches(resumed, 'completed', 'failed')).toBe('completed');
  expect(usageWarnings([first, second, third].map((worker) => worker.output()).join(''))).toEqual([]);
  return app.asyncResult(id).get({ timeout: 60 });
}

test('the import stores every row', async () => {
  const project = await openProject('import');
  const [path, products] = [join(project.folder, 'products.json'), productsUpTo(2500)];
  writeFileSync(path, JSON.stringify(products));
  const job = { module: 'moved/import-rows.ts', task: 'shop.import_rows', path };
  expect(await runThroughStops(project, job, [250, 1050, 1850])).toBe(2500);
  expect((await project.db.query('SELECT * FROM products ORDER BY sku')).rows).toEqual(products);
}, 300_000);

test('the export writes every row once', async () => {
  const project = await openProject('export');
  const [path, products] = [join(project.folder, 'products.jsonl'), productsUpTo(12_500)];
  await project.db.query('INSERT INTO products SELECT * FROM json_populate_recordset(null::products, $1)', [
    JSON.stringify(products),
  ]);
  // With the index, a query evaluates `passes` only for the rows that it returns.
  await project.db.query(`ALTER TABLE products RENAME TO stored; ALTER DATABASE export SET enable_sort = off;
    CREATE VIEW products AS SELECT * FROM stored WHERE passes(sku)`);
  const job = { module: 'export.ts', task: 'products.export', path };
  const bytes = await runThroughStops(project, job, [2550, 8550, 10_550], () => appendFileSync(path, '{"sku":"half a'));
  const expected = products.map((product) => `${JSON.stringify(product)}\n`).join('');
  expect(readFileSync(path, 'utf8')).toBe(expected);
  expect(bytes).toBe(Buffer.byteLength(expected));
}, 300_000);

test("the tutorial's test passes, and fails with one transaction around the list", async () => {
  const { folder, env } = await openProject('tested');
  const options = { cwd: folder, env: { ...process.env, ...env, NODE_OPTIONS: '' } };
  const runTest = () => promisify(execFile)(process.execPath, ['--test', 'import-rows.test.ts'], options);
  expect((await runTest()).stdout).toMatch(/pass 1/u);

  const file = join(folder, 'moved', 'import-rows.ts');
  const parts = /(task\.processWithCheckpoints\(.*\)), \(batch\) =>\s+sql\.begin\(async \(tx\) =>/u;
  writeFileSync(file, readFileSync(file, 'utf8').replace(parts, 'sql.begin((tx) => $1, async (batch) =>'));
  await expect(runTest()).rejects.toMatchObject({ stdout: expect.stringContaining('50 !== 250') });
}, 300_000);
