/** The samples that need more than Redis, as the documents print them: with a real NestJS, and with PostgreSQL. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import ts from 'typescript';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const packages = join(root, 'test', 'fixtures', 'samples');

const redis = useRedis();
let folder: string;

beforeAll(async () => {
  await (await script('bootstrap/node-modules')).ensureNodeModules({ log: keptLog(), folder: packages });
  folder = tempFolder();
  mkdirSync(join(folder, 'node_modules'));
  const link = (name: string, to: string): void => symlinkSync(to, join(folder, 'node_modules', name), 'dir');
  link('celeriac', root);
  for (const name of ['pg', 'postgres', '@types']) link(name, join(root, 'node_modules', name));
  link('@nestjs', join(packages, 'node_modules', '@nestjs'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(
    join(folder, 'tasks.ts'),
    `import { Celeriac } from 'celeriac';
    export const app = new Celeriac('shop', { brokerUrl: process.env['URL']!, resultBackend: process.env['URL']! });`,
  );
  const files = [
    copySample('write/embedding.md', 'tasks.module.ts'),
    copySample('write/tasks.md', 'transaction.ts'),
    copySample('write/middleware.md', 'orders.ts'),
    copySample('reference/checkpoints.md', 'events.ts'),
  ];
  // The compiler options of Nest's project template.
  const program = ts.createProgram(files, {
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    strict: true,
    skipLibCheck: true,
    rewriteRelativeImportExtensions: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
    types: ['node'],
    typeRoots: [join(folder, 'node_modules', '@types')],
  });
  const faults = [...ts.getPreEmitDiagnostics(program), ...program.emit().diagnostics];
  expect(faults.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
}, 600_000);

/** Writes the code block that begins with the name of a file into that file. */
function copySample(page: string, name: string): string {
  const [, rest = ''] = readFileSync(join(root, 'docs', page), 'utf8').split(`\`\`\`ts\n// ${name}\n`);
  writeFileSync(join(folder, name), rest.slice(0, rest.indexOf('\n```')));
  return join(folder, name);
}

/** Runs a program and parses its output as JSON. */
async function output(program: string, variables: NodeJS.ProcessEnv = {}): Promise<unknown> {
  writeFileSync(join(folder, 'main.js'), program);
  const env = { ...process.env, ...variables, URL: redis.freshDb(), NODE_OPTIONS: '' };
  const { stdout } = await promisify(execFile)(process.execPath, ['main.js'], { cwd: folder, env, timeout: 120_000 });
  return JSON.parse(stdout);
}

test('in the NestJS example, concurrent tasks each get their own request-scoped provider', async () => {
  const printed = await output(`
    import { NestFactory } from '@nestjs/core';
    import { app } from './tasks.js';
    import { TasksModule } from './tasks.module.js';
    const send = (tenant) => app.sendTask('invoices.send', { kwargs: { order: 'A1' }, headers: { tenant } });
    const results = await Promise.all(['acme', 'bolt', 'core'].map(send));
    const nest = await NestFactory.createApplicationContext(TasksModule, { logger: false });
    console.log(JSON.stringify(await Promise.all(results.map((result) => result.get({ timeout: 60 })))));
    await nest.close();`);
  expect(printed).toEqual(['A1 of acme', 'A1 of bolt', 'A1 of core']);
});

test('in the transaction example, an error in the handler or the commit fails the task and rolls back', async () => {
  const { startDatabase } = await script('bootstrap/databases');
  const server = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
  const { hostname, port, username, password } = new URL(await server.create('shop'));
  const login = { PGUSER: username, PGPASSWORD: decodeURIComponent(password) };
  const printed = await output(ORDERS, { PGHOST: hostname, PGPORT: port, PGDATABASE: 'shop', ...login });
  expect(printed).toEqual([
    ['Error: the transaction was rolled back', 'A1', 'check', 'unique'],
    [{ id: 'A1', items: 3 }],
  ]);
}, 600_000);

/** The second order fails in a statement, and the third at its commit. */
const ORDERS = `
  import { startWorker } from 'celeriac';
  import './orders.js';
  import { app } from './tasks.js';
  import { sql, transaction } from './transaction.js';
  await sql.unsafe(\`CREATE TABLE orders (id text UNIQUE DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE stock (items int CHECK (items >= 0)); INSERT INTO stock VALUES (5)\`);
  // The driver prints PostgreSQL's notice for a rollback that follows a failed commit.
  console.log = console.error;
  app.task('orders.ignore_errors', { bind: true }, async (task) => {
    const db = await task.resource(transaction);
    await db.unsafe('UPDATE stock SET items = -1').catch(() => undefined);
  });
  const worker = await startWorker(app);
  const ends = [await (await app.sendTask('orders.ignore_errors')).get({ timeout: 60 }).catch(({ message }) => message)];
  for (const kwargs of [{ order: 'A1', amount: 2 }, { order: 'B2', amount: 9 }, { order: 'A1' }]) {
    const result = await app.sendTask('orders.place', { kwargs });
    ends.push(await result.get({ timeout: 60 }).catch(({ message }) => /check|unique/.exec(message)?.[0] ?? message));
  }
  process.stdout.write(JSON.stringify([ends, await sql\`SELECT id, items FROM orders, stock\`]));
  await worker.stop();
  await sql.end();`;

test("the manual's cursor by time reads each row once on PostgreSQL, in both directions", async () => {
  const { startDatabase } = await script('bootstrap/databases');
  const server = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
  const newestFirst = readFileSync(join(folder, 'events.js'), 'utf8')
    .replace("'-infinity'", "'infinity'")
    .replace(') > (', ') < (')
    .replace('ORDER BY time, id', 'ORDER BY time DESC, id DESC');
  writeFileSync(join(folder, 'reversed.js'), newestFirst);
  const ids = Array.from({ length: 30 }, (_, i) => i + 1);
  expect(await output(EVENTS, { DATABASE_URL: await server.create('shop') })).toEqual([ids, ids.toReversed()]);
}, 600_000);

/** All rows lie within one millisecond, and each job is snoozed after ten of them. */
const EVENTS = `
  import { startWorker } from 'celeriac';
  import * as oldest from './events.js';
  import * as newest from './reversed.js';
  import { app } from './tasks.js';
  await oldest.sql.unsafe(\`CREATE TABLE events AS SELECT id,
    timestamptz '2026-01-02 03:04:05.678901Z' + id / 7 * interval '1 microsecond' AS time FROM generate_series(1, 30) id\`);
  const seen = [[], []];
  app.task('export', { bind: true, job: true }, (task, order) => {
    let count = 0;
    const each = ({ id }) => ((count += 1) > 10 ? task.snooze(0) : seen[order].push(id));
    return task.processWithCursor([oldest, newest][order].oldestFirst, each);
  });
  const worker = await startWorker(app);
  for (const order of [0, 1]) await (await app.sendTask('export', { args: [order] })).get({ timeout: 60 });
  console.log(JSON.stringify(seen));
  await worker.stop();
  await Promise.all([oldest.sql.end(), newest.sql.end()]);`;

describe("the manual's listeners for a pool of pg", () => {
  const page = readFileSync(join(root, 'docs', 'run', 'pools.md'), 'utf8');
  const [, listeners = ''] = /`(pool\.on\('error'[^`]*)`/u.exec(page) ?? [];
  let database: string;
  let admin: pg.Client;

  beforeAll(async () => {
    const { startDatabase } = await script('bootstrap/databases');
    const server = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
    database = await server.create('shop');
    admin = new pg.Client(database);
    await admin.connect();
    onCleanup(() => admin.end());
  }, 600_000);

  /** Ends the pool's connection while it is in `state`, and a task that does not use it is running. */
  async function endConnection(state: string, line: string) {
    const app = join(folder, 'pooled.js');
    writeFileSync(app, pooledTasks(line));
    const broker = redis.freshDb();
    const worker = await startWorker({ broker }, { app, env: { URL: broker, DATABASE_URL: database } });
    const shop = openShop(broker);
    const send = (name: string) => shop.app.sendTask(name);
    const beside = await send('beside');
    const transaction = state === 'idle' ? undefined : await send('transaction');
    await until('the task beside it runs', () => worker.output().includes('beside has started'));
    const end = 'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1 AND state = $2';
    await until(`a connection is ${state}`, async () => (await admin.query(end, [broker, state])).rowCount === 1);
    return { worker, send, beside, transaction };
  }

  describe.each(['idle', 'idle in transaction'])('when PostgreSQL ends a connection that is %s,', (state) => {
    test('let a task beside it succeed, and the next task connect again', async () => {
      const { worker, send, beside, transaction } = await endConnection(state, listeners);
      expect(await beside.get({ timeout: 60 })).toBe('done');
      await transaction?.get({ timeout: 60, propagate: false });
      expect(await transaction?.state()).toBe(state === 'idle' ? undefined : 'FAILURE');
      expect(await (await send('select')).get({ timeout: 60 })).toBe(1);
      expect(worker.output()).toContain('logged: terminating connection');
      expect(await worker.stop()).toBe(0);
    });

    test('are needed, because the worker ends otherwise', async () => {
      const { worker } = await endConnection(state, state === 'idle' ? '' : "pool.on('error', log)");
      expect(await worker.ended).not.toBe(0);
      expect(worker.output()).toContain('terminating connection');
    });
  });
});

/** The pool's connection is opened outside a task. Both waiting tasks go on when it has ended. */
const pooledTasks = (listeners: string): string => `
  import pg from 'pg';
  import { app } from './tasks.js';
  export { app };
  const log = (error) => console.error('logged:', error.message);
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, application_name: process.env.URL, idleTimeoutMillis: 0 });
  ${listeners};
  const first = await pool.connect();
  const ended = new Promise((resolve) => first.once('end', resolve));
  first.release();
  app.task('beside', async () => {
    console.error('beside has started');
    await ended;
    return 'done';
  });
  app.task('transaction', async () => {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await ended;
      await client.query('COMMIT');
    } finally {
      client.release();
    }
  });
  app.task('select', async () => (await pool.query('SELECT 1 AS one')).rows[0].one);`;
