/** How `celeriac adopt` translates the settings of database and cache result backends. It opens no connections. */
import { expect, test } from '@jest/globals';
import { adopt } from '../../../src/cli/adopt/settings.ts';
import { inspectPythonApp } from '../../../src/cli/adopt/python-app.ts';
import { isBlocker } from '../../../src/cli/adopt/report.ts';
import { Project } from '../../support/adopting.ts';
import { findPython } from '../../support/processes.ts';

const project = new Project();
process.env['PYTHONPATH'] = project.folder;

function adopted(django: string, backend: string, more = ''): Record<string, unknown> {
  project.write(
    'shop.py',
    `import django, pymysql, ssl
from celery import Celery
from django.conf import settings
from kombu import Queue
pymysql.version_info = (2, 2, 1)
pymysql.install_as_MySQLdb()
settings.configure(INSTALLED_APPS=['django_celery_results'], ${django})
django.setup()
app = Celery('shop', broker='redis://127.0.0.1:1/0', backend='${backend}')
${more}`,
  );
  const { settings, variables, findings } = adopt(inspectPythonApp('shop', findPython() as string));
  // Every Django app gets the note about sending on commit.
  const listed = (blocks: boolean): string[] =>
    findings
      .filter((each) => each.kind !== 'commit' && isBlocker(each) === blocks)
      .map(({ subject, details }) => `${subject}: ${details.join(', ')}`);
  return { ...settings, ...variables, blockers: listed(true), notes: listed(false) };
}

const database = (engine: string, fields: string): string =>
  `DATABASES={'default': {'ENGINE': 'django.db.backends.${engine}', ${fields}}}`;
const djangoRedis = (options: string): string =>
  `CACHES={'default': {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': 'rediss://127.0.0.1:1/4', 'OPTIONS': {${options}}}}`;

test('adopt keeps an empty PostgreSQL host empty, and reports unsupported options as blockers', () => {
  const options =
    "'dbname': 'other', 'user': 'ignored', 'assume_role': 'owner', 'pool': False, 'gssencmode': 'disable', 'sslcrl': 'a'";
  expect(
    adopted(database('postgresql', `'NAME': 'shop', 'USER': 'ann', 'PORT': 1, 'OPTIONS': {${options}}`), 'django-db'),
  ).toMatchObject({
    celeriac_django_database_url: 'postgres://ann@:1/other?assume_role=owner',
    celeriac_django_database_timezone: 'UTC',
    blockers: ["DATABASES['default']['OPTIONS']: gssencmode, sslcrl"],
  });
});

test("MySQL's options override Django's fields, which override the option file", () => {
  project.write('my.cnf', '[client]\ndatabase = shop\nuser = file\npassword = "a b"\nhost = 127.0.0.1\nport = 2\n');
  const options = `'read_default_file': '${project.path('my.cnf')}', 'port': 1, 'init_command': 'SET x'`;
  const fields = `'USER': 'ann', 'PORT': 3, 'TIME_ZONE': 'Europe/Rome', 'OPTIONS': {${options}}`;
  expect(adopted(database('mysql', fields), 'django-db')).toMatchObject({
    CELERIAC_DJANGO_DATABASE_URL: 'mysql://ann:**@127.0.0.1:1/shop',
    celeriac_django_database_timezone: 'Europe/Rome',
    blockers: [],
    notes: ["DATABASES['default']['OPTIONS']: init_command"],
  });
});

test('adopt parses comments, escapes and indentation in a MySQL option file, and reports its includes', () => {
  const lines = [
    '[client]',
    'user = ann # the owner',
    'no-auto-rehash',
    '  host = 127.0.0.1',
    'database = "a#b\\sc" # é',
  ];
  project.write('my.cnf', [...lines, '!include other.cnf', '[mysqld]', 'user = mysql'].join('\r\n'));
  const fields = `'OPTIONS': {'read_default_file': '${project.path('my.cnf')}'}`;
  expect(adopted(database('mysql', fields), 'django-db', "pymysql.__name__ = 'MySQLdb'")).toMatchObject({
    celeriac_django_database_url: 'mysql://ann@127.0.0.1/a%23b%20c',
    notes: ["DATABASES['default']['OPTIONS']['read_default_file']: !include other.cnf, no_auto_rehash"],
  });
});

test('adopt reports Redis settings that would prevent a worker from starting as blockers', () => {
  const more = `app.conf.broker_url = 'redis://127.0.0.1:1/0?credential_provider=shop.Tokens'
@app.task(throws=KeyError)
def find(): pass`;
  expect(adopted('', 'sentinel://127.0.0.1:1/0', more)['blockers']).toEqual([
    expect.stringMatching(/^broker_url: credential_provider names a Python class/u),
    expect.stringMatching(/^result_backend: .*must name the master/u),
  ]);
  expect(adopted('', 'disabled', "app.conf.broker_url = 'rediscluster://127.0.0.1:1/0'")['blockers']).toEqual([
    'broker_url: rediscluster://127.0.0.1:1/0',
  ]);
});

test("adopt copies SQLAlchemy's connect_args into the db+ URL", () => {
  const engine =
    "{'pool_size': 3, 'execution_options': {}, 'connect_args': {'options': '-c timezone=CET', 'sslmode': 'require'}}";
  expect(
    adopted('', 'db+postgresql://127.0.0.1:1/shop?colour=red', `app.conf.database_engine_options = ${engine}`),
  ).toMatchObject({
    result_backend: 'db+postgresql://127.0.0.1:1/shop?colour=red&options=-c%20timezone%3DCET&sslmode=require',
    celeriac_database_result_format: 'serializer',
    notes: [
      'database_engine_options: execution_options',
      'result_backend: the option "colour" of the URL has no effect',
    ],
  });
});

test('adopt reports a result table for each tenant of some type as a blocker, and writes no database URL', () => {
  const apps = "{'APPS': ['django_celery_results.apps.CeleryResultConfig']}";
  const types = `HAS_MULTI_TYPE_TENANTS=True, TENANT_TYPES={'public': ${apps}, 'shop': ${apps}, 'blog': {'APPS': []}}`;
  const found = adopted(`${database('sqlite3', "'NAME': 'db'")}, ${types}`, 'django-db');
  expect([found['celeriac_django_database_url'], found['blockers']]).toEqual([
    undefined,
    ["django_celery_results_taskresult: TENANT_TYPES['shop']['APPS']"],
  ]);
});

test('adopt adds django-redis options to the cache URL unless the URL already sets them', () => {
  const options =
    "'DB': 9, 'USERNAME': 'ann', 'CLIENT_CLASS': 'django_redis.client.DefaultClient', 'COLOUR': 1, 'CONNECTION_POOL_KWARGS': {'ssl_cert_reqs': ssl.CERT_NONE, 'max_connections': 9}";
  expect(adopted(djangoRedis(options), 'django-cache')).toMatchObject({
    celeriac_django_cache_url: 'rediss://ann@127.0.0.1:1/4?ssl_cert_reqs=none',
    blockers: [],
    notes: ["CACHES['default']['OPTIONS']: COLOUR"],
  });
});

test('adopt reports a custom django-redis serializer or compressor as a blocker, and writes no cache URL', () => {
  const found = adopted(djangoRedis("'SERIALIZER': 'own.Json', 'COMPRESSOR': 'own.Zlib'"), 'django-cache');
  expect([found['celeriac_django_cache_url'], found['blockers']]).toEqual([
    undefined,
    ["CACHES['default']['OPTIONS']['COMPRESSOR']: own.Zlib", "CACHES['default']['OPTIONS']['SERIALIZER']: own.Json"],
  ]);
});

test("adopt reports multi-queue django-health-check and an rpc backend as blockers, and copies RedBeat's prefix but no beat setting", () => {
  const more = `app.conf.update(task_queues=[Queue('celery'), Queue('node')], beat_scheduler='redbeat.RedBeatScheduler')
@app.task(name='health_check.contrib.celery.tasks.add')
def add(x, y): pass`;
  const found = adopted('', 'rpc://', more);
  expect(found).toMatchObject({
    redbeat_key_prefix: 'redbeat:',
    blockers: ['health_check.contrib.celery.tasks.add: celery, node', expect.stringMatching(/^result_backend: .*rpc/u)],
  });
  expect(Object.keys(found).filter((name) => name.startsWith('beat_'))).toEqual([]);
});

test("adopt reads RedBeat's settings in either case, and keeps a lock key of None", () => {
  const more =
    "app.conf.update(beat_scheduler='redbeat.RedBeatScheduler', REDBEAT_KEY_PREFIX='shop:', redbeat_lock_key=None)";
  expect(adopted('', 'redis://127.0.0.1:1/0', more)).toMatchObject({
    redbeat_key_prefix: 'shop:',
    redbeat_lock_key: null,
  });
});

test('adopt reports an unnamed local time zone instead of assuming UTC', () => {
  const more = `import os, shutil, time
os.environ['TZ'] = shutil.copy('/usr/share/zoneinfo/Asia/Tokyo', '${project.path('localtime')}')
time.tzset()`;
  const found = adopted(`${database('sqlite3', "'NAME': 'db'")}, USE_TZ=False`, 'django-db', more);
  expect([found['celeriac_django_database_timezone'], found['notes']]).toEqual([
    undefined,
    [expect.stringMatching(/^celeriac_django_database_timezone: .*no name/u)],
  ]);
});

test('adopt generates a type of bounded size for mutually recursive models', () => {
  const names = ['A', 'B', 'C', 'D', 'E', 'F', 'G', 'H'];
  const fields = names.map((name) => `    ${name.toLowerCase()}: '${name}'`).join('\n');
  const models = names.map((name) => `class ${name}(TypedDict):\n${fields}`).join('\n');
  project.write(
    'graph.py',
    `from typing import TypedDict\nfrom celery import Celery\napp = Celery()\n${models}\n@app.task\ndef load() -> A: pass`,
  );
  const result = inspectPythonApp('graph', findPython() as string).tasks[0]?.result ?? '';
  expect(result.slice(0, 25)).toBe('{ "a": unknown; "b": { "a');
  expect(result.length).toBeLessThan(30_000);
});
