/** Results in databases as teams really run them: local times, old character sets, long transactions, mixed versions. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Backend } from '../../../src/backend/backend.ts';
import type { Row } from '../../../src/backend/sql/driver.ts';
import { Session } from '../../../src/backend/sql/session.ts';
import { Statement } from '../../../src/backend/sql/statement.ts';
import { parseDatabaseUrl } from '../../../src/backend/sql/url.ts';
import { driverOf } from '../../../src/backend/tables/open-tables.ts';
import { chord } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { freePort } from '../../support/redis.ts';
import { script, type DatabaseServer } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';
import { endedParts, FAILURE, record } from './contract.ts';
import { Site, type Kind, type Settings } from './site.ts';
import { calling } from './with-python.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

/** A zone west of Greenwich, where a recent local time looks old if it is read as UTC. */
const ZONE = 'America/Chicago';
const HOUR = 3_600_000;

const redis = useRedis();

/** Opens a connection for SQL, which is closed after the test. */
function connect(url: string): (text: string) => Promise<readonly Row[]> {
  const session = autoClose(new Session(driverOf(parseDatabaseUrl(url, 'test')), 1000));
  return async (text) => (await session.run((query) => query(new Statement([text], [])))).rows;
}

describe.each(['postgresql', 'mariadb', 'sqlite'] as const)('%s', (engine) => {
  let server: DatabaseServer | undefined;
  beforeAll(async () => {
    if (engine !== 'sqlite')
      server = autoClose(await startDatabase(engine, { port: await freePort(), log: silentLog }));
  });

  if (engine === 'postgresql') {
    test('a login with a missing role fails with an access error, so that the result is not discarded', async () => {
      const sql = connect(`${await server?.create('roles')}?assume_role=missing`);
      await expect(sql('SELECT 1')).rejects.toMatchObject({ kind: 'denied', message: 'role "missing" does not exist' });
    });
  }

  describe.each<Kind>(['django-db', 'db+'])('%s', (kind) => {
    const isDjango = kind === 'django-db';
    const [tasks, groups] = isDjango
      ? ['django_celery_results_taskresult', 'django_celery_results_groupresult']
      : ['celery_taskmeta', 'celery_tasksetmeta'];
    const stated = isDjango ? { celeriac_django_database_timezone: ZONE } : {};
    const open = (settings: Settings = {}): Promise<Backend> => site.app({ ...stated, ...settings }).backend();
    let site: Site;
    let backend: Backend;

    beforeAll(async () => {
      const name = kind.replace(/\W/u, '_');
      const database = await server?.create(name);
      const django = { USE_TZ: false, TIME_ZONE: ZONE };
      site = new Site({
        redis,
        kind,
        celery: '5.6',
        settings: { timezone: ZONE },
        django,
        ...(database && { database }),
      });
      const sql = connect(site.database);
      if (engine === 'postgresql') {
        await sql(`ALTER DATABASE ${name} SET timezone = 'America/Los_Angeles'`);
        await sql(`ALTER DATABASE ${name} SET bytea_output = 'escape'`);
      } else if (engine === 'mariadb') {
        await sql(`ALTER DATABASE ${name} CHARACTER SET utf8mb3`);
        await sql("SET GLOBAL sql_mode = ''");
      }
      await site.python(`
${isDjango ? "from django.core.management import call_command; call_command('migrate', 'django_celery_results', verbosity=0)" : ''}
app.backend.mark_as_done('python', 'a\\\\b é')
app.GroupResult('python', []).save()`);
      backend = await open();
    });

    test("timestamps are written in the same time zone as Python's, and read back correctly", async () => {
      await backend.store(record('node', 'SUCCESS'));
      await backend.groups.save('node', [['node', null], []]);
      const sql = connect(site.database);
      for (const table of [tasks, groups]) {
        const rows = await sql(`SELECT date_done FROM ${table} ORDER BY id`);
        const [theirs = 0, ours = 0] = rows.map((row) => Date.parse(`${String(row['date_done']).slice(0, 19)}Z`));
        expect(Math.abs(ours - theirs)).toBeLessThan(HOUR / 4);
      }
      for (const id of ['python', 'node']) {
        const { dateDone } = await backend.fetch(id);
        expect(Math.abs(Date.parse(dateDone ?? '') - Date.now())).toBeLessThan(HOUR / 4);
      }
      expect(await backend.fetch('python')).toMatchObject({ result: 'a\\b é' });
    });

    test("the cleanup keeps recent rows in local time, even if Django's time zone is not configured", async () => {
      await backend.store(record('old', 'SUCCESS'));
      const old = new Date(Date.now() - 24 * HOUR).toISOString().slice(0, 19).replace('T', ' ');
      await connect(site.database)(`UPDATE ${tasks} SET date_done = '${old}' WHERE task_id = 'old'`);
      for (const zone of [null, ZONE]) {
        await (await open({ result_expires: 3600, celeriac_django_database_timezone: zone })).cleanup?.();
      }
      expect(await backend.fetchMany(['python', 'old'])).toMatchObject([{ status: 'SUCCESS' }, { status: 'PENDING' }]);
      expect(await backend.groups.restore('python')).not.toBeNull();
    });

    if (engine === 'postgresql') {
      test("timestamps are read the same regardless of the server's DateStyle", async () => {
        const setting = isDjango ? 'celeriac_django_database_url' : 'result_backend';
        const german = await open({ [setting]: `${String(site.settings[setting])}?options=-c DateStyle=German` });
        expect(await german.fetch('python')).toEqual(await backend.fetch('python'));
      });
    }

    if (engine === 'mariadb') {
      test('error details that the database cannot store are escaped or truncated, and the write order is kept', async () => {
        const id = randomUUID();
        await Promise.all([
          backend.store({ ...record(id, 'RETRY', FAILURE), traceback: 'first 😀' }),
          backend.store({ ...record(id, 'FAILURE', FAILURE), traceback: 'no such user: 😀' }),
        ]);
        const traceback = String.raw`no such user: \u{1f600}`;
        expect(await backend.fetch(id)).toMatchObject({ status: 'FAILURE', result: FAILURE, traceback });
        // More than a packet, and far more than the 64 KB of SQLAlchemy's columns.
        const long = `start ${'x'.repeat(17_000_000)} end`;
        await backend.store({ ...record(id, 'FAILURE', { ...FAILURE, exc_message: [long] }), traceback: long });
        const shortened = expect.stringMatching(/^start x+ \[\.\.\.\] x+ end$/u);
        expect(await backend.fetch(id)).toMatchObject({
          result: { exc_type: 'ValueError', exc_message: [shortened] },
          traceback: shortened,
        });
      });
    }

    if (engine === 'mariadb' && !isDjango) {
      test('an oversized return value is rejected, but oversized arguments do not prevent storing the result', async () => {
        const large = 'x'.repeat(70_000);
        await expect(backend.store(record('large', 'SUCCESS', large))).rejects.toThrow(/too long for column 'result'/u);
        const extended = { name: 'n', args: [large], kwargs: {}, worker: 'w', retries: 0, queue: 'q' };
        await backend.store({ ...record('large', 'SUCCESS', 1), extended });
        expect(await backend.fetch('large')).toMatchObject({ result: 1, extra: { name: 'n' } });
      });
    }

    if (engine !== 'sqlite') {
      test('a locked row delays only the writes to that row, and their order is kept', async () => {
        const [inserted, updated, forgotten, other] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()];
        const view = connect(site.database);
        for (const id of [inserted, updated, forgotten]) await backend.store(record(id, 'PENDING'));
        const ahead = `${inserted}-ahead`;
        await view('BEGIN');
        await view(`UPDATE ${tasks} SET task_id = '${ahead}' WHERE task_id = '${inserted}'`);
        for (const id of [updated, forgotten]) await view(`UPDATE ${tasks} SET status = 'X' WHERE task_id = '${id}'`);
        let done = 0;
        const waiting = [
          backend.store(record(ahead, 'SUCCESS', 1)),
          backend.store(record(updated, 'STARTED')),
          backend.forget(forgotten),
        ];
        await Promise.all([backend.store(record(other, 'STARTED')), backend.forget('old')]);
        waiting.push(backend.store(record(updated, 'FAILURE', FAILURE)));
        const all = Promise.all(waiting.map((write) => write.then(() => (done += 1))));
        await backend.store(record(other, 'SUCCESS', 2));
        expect([(await backend.fetch(other)).result, done]).toEqual([2, 0]);
        await view('COMMIT');
        await all;
        const metas = await backend.fetchMany([ahead, updated, forgotten]);
        expect(metas).toMatchObject([{ result: 1 }, { status: 'FAILURE' }, { status: 'PENDING' }]);
      });
    }

    if (engine !== 'sqlite' && isDjango) {
      test("a database lock on one chord's counter row does not delay other chords", async () => {
        const [[locked], [free]] = [await endedParts(backend, 2), await endedParts(backend, 2)];
        const other = connect(site.database);
        await other('BEGIN');
        await other(`SELECT 1 FROM django_celery_results_chordcounter WHERE group_id = '${locked.groupId}' FOR UPDATE`);
        const counting = backend.chords.add(locked, 'a');
        expect(await Promise.race([counting.then(() => 'locked'), backend.chords.add(free, 'b')])).toBe('counted');
        await other('COMMIT');
        expect(await counting).toBe('counted');
      });
    }

    if (!isDjango) {
      test('the result format is chosen by the setting, else by the latest results, else by the schema', async () => {
        const sql = connect(site.database);
        const store = async (settings?: Settings): Promise<string> => {
          await (await open(settings)).store(record(randomUUID(), 'SUCCESS', 4));
          const [row] = await sql(`SELECT result FROM ${tasks} ORDER BY id DESC LIMIT 1`);
          return String(row?.['result']) === '4' ? 'serializer' : 'pickle';
        };
        const serializer = { celeriac_database_result_format: 'serializer' };
        await sql(`ALTER TABLE ${tasks} ADD COLUMN children ${engine === 'postgresql' ? 'bytea' : 'blob'}`);
        await sql(`DELETE FROM ${tasks} WHERE task_id <> 'python'`);
        expect([await store(), await store(serializer), await store()]).toEqual(['pickle', 'serializer', 'pickle']);
        for (let count = 0; count < 3; count += 1) await store(serializer);
        expect(await store()).toBe('serializer');
        await sql(`DELETE FROM ${tasks}`);
        expect([await store(), await store({ celeriac_database_result_format: 'pickle' })]).toEqual([
          'serializer',
          'pickle',
        ]);
      });
    }

    test('a worker keeps storing results after a migration drops a column', async () => {
      autoClose(await site.startWorker({ settings: stated }));
      const echo = async (): Promise<unknown> =>
        (await calling(site.app())('node.echo', 1).applyAsync()).get({ timeout: 60 });
      expect(await echo()).toBe(1);
      await connect(site.database)(`ALTER TABLE ${tasks} DROP COLUMN ${isDjango ? 'task_kwargs' : 'queue'}`);
      expect(await echo()).toBe(1);
    });

    if (engine === 'sqlite') {
      test('the backend switches to the new SQLite file after the file is replaced', async () => {
        const [file, copy] = [join(site.folder, 'db.sqlite3'), join(site.folder, 'copy')];
        copyFileSync(file, copy);
        await backend.store(record('lost', 'SUCCESS'));
        renameSync(copy, file);
        expect(await backend.fetch('lost')).toMatchObject({ status: 'PENDING' });
        await backend.store(record('after', 'SUCCESS', 1));
        expect(await (await open()).fetch('after')).toMatchObject({ result: 1 });
      });
    }
  });
});

describe.each<Kind>(['db+', 'django-cache'])('%s, which pickles results', (kind) => {
  let site: Site;
  beforeAll(async () => {
    site = new Site({ redis, kind, celery: '5.6' });
    await site.python(`
import collections, enum, pathlib
from django.db.models import TextChoices
from django.utils.safestring import mark_safe
Point = collections.namedtuple('Point', 'x y')
class Status(TextChoices):
    PAID = 'paid'
    # Some versions of Python pickle the name instead.
    __reduce_ex__ = lambda self, protocol: (type(self), (self.value,))
app.backend.mark_as_done('plain', {Status.PAID: [Point(1, Status.PAID), mark_safe('<b>')]})
app.backend.mark_as_done('path', pathlib.PurePosixPath('a'))
app.backend.store_result('running', {'at': pathlib.PurePosixPath('a')}, 'PROGRESS')`);
  });

  test('a chord unpickles plain values, tolerates unreadable progress, and fails on an unreadable result', async () => {
    const app = site.app();
    const s = calling(app);
    const chordOf = (...ids: string[]) =>
      chord(
        ids.map((taskId) => s('py.echo').set({ taskId })),
        s('node.echo'),
      ).applyAsync();
    const [plain, unreadable] = [await chordOf('plain', 'running'), await chordOf('plain', 'path')];
    const worker = await site.startWorker();
    await expect(unreadable.get({ timeout: 60, followParents: false })).rejects.toThrow(
      /the result of task path cannot be read: the pickle contains the class "pathlib.*PurePosixPath".*return its fields/u,
    );
    await until('the other chord has been checked', () => /chord_unlock.*retry/u.test(worker.output()));
    await (await app.backend()).store(record('running', 'SUCCESS', 2));
    expect(await plain.get({ timeout: 60, followParents: false })).toEqual([{ paid: [[1, 'paid'], '<b>'] }, 2]);
  });
});

test('Celery 5.7 reads the results and groups that are pickled for Celery 5.6', async () => {
  const site = await new Site({ redis, kind: 'db+', celery: 'today' }).migrate();
  const backend = await site.app({ celeriac_database_result_format: 'pickle' }).backend();
  await backend.store({ ...record('part', 'SUCCESS', { a: 1 }), children: [[['child', null], null]] });
  await backend.groups.save('group', [['group', null], [[['part', null], null]]]);
  const program = `part = app.GroupResult.restore('group').results[0]
print(json.dumps([part.result, [child.id for child in part.children]]))`;
  expect(await site.python(program)).toEqual([{ a: 1 }, ['child']]);
});

test('errbacks run even if the database refuses to store the failure', async () => {
  const site = await new Site({ redis, kind: 'db+' }).migrate();
  await connect(site.database)(`CREATE TRIGGER refuse BEFORE INSERT ON celery_taskmeta WHEN NEW.status = 'FAILURE'
    BEGIN SELECT RAISE(ABORT, 'no failures'); END`);
  const app = site.app();
  const s = calling(app);
  const worker = await site.startWorker();
  const errback = app.signature('node.echo', { args: ['ran'], immutable: true }).set({ taskId: 'errback' });
  await s('node.fail', 'no').set({ linkError: errback }).applyAsync();
  expect(await app.asyncResult('errback').get({ timeout: 60 })).toBe('ran');
  await until('the log names the cause', () => worker.output().includes('(FAILURE) not stored: no failures'));
});
