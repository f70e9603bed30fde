/** The backends `django-db` and `db+...` on SQLite, without Python. test/interop/backend compares them with Celery. */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { build } from 'esbuild';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { SqliteHost } from '../../../src/backend/sql/sqlite-host.ts';
import type { Settings } from '../../../src/config/config.ts';
import { BackendError, Celeriac, chain, chord, group, type TaskContext } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

const ID = 'id INTEGER PRIMARY KEY';
const CONTENT = 'content_type, content_encoding, result, date_created, date_done';
const RESULTS = 'django_celery_results_taskresult';
const COUNTERS = 'django_celery_results_chordcounter';
const DJANGO_TABLES = `
  CREATE TABLE ${RESULTS} (${ID}, task_id UNIQUE, status, ${CONTENT}, traceback, meta, task_name, task_args, task_kwargs, worker);
  CREATE TABLE django_celery_results_groupresult (${ID}, group_id UNIQUE, ${CONTENT});
  CREATE TABLE ${COUNTERS} (${ID}, group_id UNIQUE, sub_tasks, count);`;
const SQLALCHEMY_TABLE = `CREATE TABLE celery_taskmeta (${ID}, task_id UNIQUE, status, result, date_done, traceback)`;
const NO_ADD_TO_CHORD = 'addToChord needs results in Redis, as in Celery: use task.replace() with a group instead';

/** Creates a database file, and an app that keeps its results there. */
function open(
  schema: string,
  settingsOf: (url: string) => Settings,
  mode = 'WAL',
): { app: Celeriac; file: DatabaseSync; path: string } {
  const path = join(tempFolder(), 'results.sqlite3');
  const file = autoClose(new DatabaseSync(path));
  file.exec(`PRAGMA journal_mode = ${mode}; ${schema}`);
  const app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb(), ...settingsOf(`sqlite:///${path}`) }));
  app.configure({ logger: keepingLogger() });
  return { app, file, path };
}

const django = (url: string): Settings => ({ resultBackend: 'django-db', celeriacDjangoDatabaseUrl: url });
const sqlalchemy = (url: string): Settings => ({ resultBackend: `db+${url}` });

describe('a chord with django-db', () => {
  let app: Celeriac;
  const call = (task: string, ...args: unknown[]): ReturnType<Celeriac['signature']> => app.signature(task, { args });

  beforeAll(async () => {
    ({ app } = open(DJANGO_TABLES, django));
    app.task('same', (value: unknown) => value);
    app.task('add', (x: number, y: number) => x + y);
    app.task('adding', { bind: true }, (task: TaskContext, _x: number) => task.addToChord(call('same', 1)));
    autoClose(await startTestWorker(app));
  });

  test('passes the results of a nested group to its body as a nested list', async () => {
    const nested = chain(call('same', 10), group(call('add', 1), call('add', 2), call('add', 3)));
    const result = await chord([call('same', 0), nested], call('same')).delay();
    expect(await result.get({ timeout: 30 })).toEqual([0, [11, 12, 13]]);
  });

  test('fails with the error of a task in a nested group, such as that addToChord is not supported', async () => {
    const nested = chain(call('same', 10), group(call('add', 1), call('adding')));
    const { id } = await chord([call('same', 0), nested], call('same')).delay();
    const body = app.asyncResult(id);
    await expect(body.get({ timeout: 30 })).rejects.toThrow(NO_ADD_TO_CHORD);
    expect((await body.meta()).result).toMatchObject({ exc_type: 'ChordError' });
  });
});

describe('django-db', () => {
  test.each(['not JSON', '{}', '[1]', '[[[7, null], null]]'])(
    "a chord's counter with the tasks %s is reported as unreadable",
    async (subTasks) => {
      const { app, file } = open(DJANGO_TABLES, django);
      file.exec(`INSERT INTO ${COUNTERS} (group_id, sub_tasks, count) VALUES ('g', '${subTasks}', 1)`);
      await expect((await app.backend()).chords.size('g')).rejects.toThrow(
        "the column sub_tasks of the chord's counter is not a list of results",
      );
    },
  );

  test('arguments that an old version stored as plain text are returned as text', async () => {
    const { app, file } = open(DJANGO_TABLES, django);
    file.exec(`INSERT INTO ${RESULTS} (task_id, status, content_type, result, task_name, task_args, task_kwargs)
      VALUES ('a', 'SUCCESS', 'application/json', '3', 'add', '(1, 2)', '{"z": 0}')`);
    expect(await app.asyncResult('a').meta()).toMatchObject({
      result: 3,
      extra: { name: 'add', args: '(1, 2)', kwargs: { z: 0 } },
    });
  });

  test('a row that the database refuses to return does not fail the reads of other rows', async () => {
    const { app } = open(
      `CREATE TABLE stored (task_id, status, size);
      INSERT INTO stored VALUES ('huge', 'SUCCESS', 3000000000), ('small', 'STARTED', 1);
      CREATE VIEW ${RESULTS} AS SELECT task_id, status, NULL AS date_done, zeroblob(size) AS padding FROM stored`,
      django,
    );
    const states = ['small', 'huge', 'unknown'].map((id) => app.asyncResult(id).state().catch(String));
    expect(await Promise.all(states)).toEqual(['STARTED', expect.stringMatching(/not read.*too big/u), 'PENDING']);
  });
});

describe('db+sqlite', () => {
  test('a store fails while the table is missing, and succeeds once it exists', async () => {
    const { app, file } = open('', sqlalchemy);
    const backend = await app.backend();
    const record = { taskId: 'a', state: 'SUCCESS', result: 1 };
    await expect(backend.store(record)).rejects.toThrow(/no such table.*Celery in Python makes its tables/su);
    file.exec(SQLALCHEMY_TABLE);
    await backend.store(record);
    expect(await app.asyncResult('a').get()).toBe(1);
  });

  test.each(['mjs', 'cjs'])('a client in one .%s bundle reads results, and lists waiting tasks', async (extension) => {
    const { app, path } = open(SQLALCHEMY_TABLE, sqlalchemy);
    await (await app.backend()).store({ taskId: 'a', state: 'SUCCESS', result: 'stored' });
    const [root, outfile] = [join(import.meta.dirname, '../../..'), join(tempFolder(), `client.${extension}`)];
    const contents = `import { Celeriac } from 'celeriac';
      const app = new Celeriac('shop', { brokerUrl: '${server.freshDb()}', resultBackend: 'db+sqlite:///${path}' });
      Promise.all([app.asyncResult('a').get(), app.control.listWaiting()])
        .then(([result, { tasks }]) => console.log(result, tasks))
        .finally(() => app.close());`;
    const options = { bundle: true, platform: 'node', logLevel: 'silent' } as const;
    await build({
      ...options,
      stdin: { contents, resolveDir: root },
      outfile,
      format: extension === 'mjs' ? 'esm' : 'cjs',
    });
    expect(execFileSync(process.execPath, [outfile], { cwd: root, encoding: 'utf8' })).toBe('stored []\n');
  });

  test('a client under node --watch reads each result', async () => {
    const { app, path } = open(SQLALCHEMY_TABLE, sqlalchemy);
    for (const id of ['a', 'b']) await (await app.backend()).store({ taskId: id, state: 'SUCCESS', result: id });
    const file = join(tempFolder(), 'client.mjs');
    writeFileSync(
      file,
      `import { Celeriac } from '${new URL('../../../dist/index.js', import.meta.url).href}';
      const app = new Celeriac('shop', { brokerUrl: '${server.freshDb()}', resultBackend: 'db+sqlite:///${path}' });
      const read = (id) => app.asyncResult(id).get({ timeout: 60 }).catch(String);
      console.log(await read('a'), await read('b'));
      await app.close();`,
    );
    const client = spawn(process.execPath, ['--watch', file]);
    onCleanup(() => void client.kill());
    expect(String(await once(client.stdout, 'data'))).toMatch(/^a b\n/u);
  });

  test('a chord has no size and cannot grow, and a result has no Redis key', async () => {
    const { chords, metas } = await open(SQLALCHEMY_TABLE, sqlalchemy).app.backend();
    await chords.setSize('g', 2);
    expect(await chords.size('g')).toBeNull();
    await expect(chords.addToSize('g')).rejects.toThrow(NO_ADD_TO_CHORD);
    expect(() => metas.key('a')).toThrow(new BackendError('these results are not in Redis'));
  });
});

describe("SQLite's own process", () => {
  const record = (taskId: string): { taskId: string; state: string; result: number } => ({
    taskId,
    state: 'SUCCESS',
    result: 1,
  });

  function hostsOf(parent = process.pid): number[] {
    const lines = execFileSync('ps', ['-A', '-o', 'ppid=,pid=,args='], { encoding: 'utf8' }).split('\n');
    return lines.flatMap((line) => {
      const [, ppid, pid] = /^\s*(\d+)\s+(\d+) celeriac sqlite/u.exec(line) ?? [];
      return Number(ppid) === parent ? [Number(pid)] : [];
    });
  }

  /**
   * A process without a parent may stay a zombie, if nothing reaps it. Linux shows `Zl` while only its main thread has ended,
   * and the other threads still keep its locks.
   */
  function hasEnded(pid: number): boolean {
    try {
      return /^\s*Z(?!.*l)/u.test(execFileSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }));
    } catch {
      return true;
    }
  }

  test.each(['WAL', 'DELETE'])('tasks that use the file in mode %s meet no lock, and lose no result', async (mode) => {
    const { app, file, path } = open(`${DJANGO_TABLES} CREATE TABLE orders (n);`, django, mode);
    const order = app.task('order', async (n: number) => {
      // Closing any descriptor of a file releases all locks that the process has on it.
      readFileSync(path);
      for (let turns = 0; turns < n; turns += 1) await Promise.resolve();
      // This connection does not wait, so it fails at any lock.
      file.exec(`INSERT INTO orders VALUES (${n})`);
      return n;
    });
    const numbers = Array.from({ length: 60 }, (_, n) => n);
    const results = await Promise.all(numbers.map((n) => order.delay(n)));
    autoClose(await startTestWorker(app, { concurrency: 8 }));
    expect(await Promise.all(results.map((result) => result.get({ timeout: 30 })))).toEqual(numbers);
    expect(file.prepare('PRAGMA integrity_check').all()).toEqual([{ integrity_check: 'ok' }]);
  });

  test('a write that waits for a reader has no lock meanwhile', async () => {
    const { app, file } = open(`${SQLALCHEMY_TABLE}; CREATE TABLE orders (n)`, sqlalchemy, 'DELETE');
    const backend = await app.backend();
    file.exec('BEGIN; SELECT * FROM orders');
    const stored = backend.store(record('a'));
    await until('the write has been tried', () => hostsOf().length > 0);
    for (let turns = 0; turns < 20; turns += 1) await new Promise((done) => setImmediate(done));
    file.exec('INSERT INTO orders VALUES (1); COMMIT');
    await stored;
    expect(await app.asyncResult('a').get()).toBe(1);
  });

  test('is shared by all files, ignores stop signals, and is replaced if it is killed', async () => {
    const backends = await Promise.all([0, 1].map(() => open(SQLALCHEMY_TABLE, sqlalchemy).app.backend()));
    const store = (id: string): Promise<unknown> => Promise.all(backends.map((backend) => backend.store(record(id))));
    await store('a');
    const hosts = hostsOf();
    expect(hosts).toHaveLength(1);
    const [host] = hosts as [number];
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP']) process.kill(host, signal);
    await store('b');
    expect(hostsOf()).toEqual([host]);
    process.kill(host, 'SIGKILL');
    await until('it has ended', () => hasEnded(host));
    await store('c');
    expect(hostsOf()).toHaveLength(1);
  });

  test('is replaced if it does not reply, which releases its lock', async () => {
    const { file, path } = open('CREATE TABLE orders (n)', sqlalchemy);
    const others = hostsOf();
    const host = new SqliteHost(60_000);
    const frozen = host.open(path);
    frozen.exec('BEGIN EXCLUSIVE; INSERT INTO orders VALUES (1)');
    const [pid] = hostsOf().filter((each) => !others.includes(each)) as [number];
    process.kill(pid, 'SIGSTOP');
    // Only this wait is shortened, because the first one includes the start of the process.
    const wait = Atomics.wait.bind(Atomics) as (...args: unknown[]) => ReturnType<typeof Atomics.wait>;
    const shortened = jest.spyOn(Atomics, 'wait');
    onCleanup(() => shortened.mockRestore());
    shortened.mockImplementation((flag, index, value, ms = Infinity) => wait(flag, index, value, ms / 600));
    expect(() => frozen.exec('COMMIT')).toThrow('no reply within 60 s');
    shortened.mockRestore();
    expect(frozen.isOpen()).toBe(false);
    await until('it has ended', () => hasEnded(pid));
    file.exec('INSERT INTO orders VALUES (2)');
    expect(autoClose(host.open(path)).query('SELECT n FROM orders', []).rows).toEqual([{ n: 2 }]);
  });

  test.each(['exits', 'is killed'])('ends with a client that %s', async (how) => {
    const { path } = open(SQLALCHEMY_TABLE, sqlalchemy);
    const program = `const { Celeriac } = await import(${JSON.stringify(new URL('../../../dist/index.js', import.meta.url).href)});
      const app = new Celeriac('shop', { resultBackend: ${JSON.stringify(`db+sqlite:///${path}`)}, brokerUrl: '${server.freshDb()}' });
      console.log(await app.asyncResult('a').state());
      process.stdin.resume();`;
    const client = spawn(process.execPath, ['--input-type=module', '-e', program]);
    onCleanup(() => void client.kill('SIGKILL'));
    expect(String(await once(client.stdout, 'data'))).toBe('PENDING\n');
    const [host] = hostsOf(client.pid) as [number];
    expect(hasEnded(host)).toBe(false);
    if (how === 'exits') client.stdin.end();
    else client.kill('SIGKILL');
    await once(client, 'exit');
    await until('it has ended', () => hasEnded(host));
  });
});
