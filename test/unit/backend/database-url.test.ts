import { afterEach, expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { chooseBackend } from '../../../src/backend/choice.ts';
import { loadPackage } from '../../../src/backend/sql/driver.ts';
import { list, Name, sql, type Value } from '../../../src/backend/sql/statement.ts';
import { parseDatabaseUrl, type ServerTarget } from '../../../src/backend/sql/url.ts';
import { configWith } from './config-with.ts';

const parse = (url: string): ReturnType<typeof parseDatabaseUrl> => parseDatabaseUrl(url, 'the_setting');

test.each<[string, object]>([
  [
    'postgres://u:p%40ss@db:5433/app',
    { engine: 'postgresql', user: 'u', password: 'p@ss', host: 'db', port: 5433, database: 'app' },
  ],
  ['postgresql+psycopg2://u:a@b/c#100%@db/app', { password: 'a@b/c#100%', host: 'db', database: 'app' }],
  ['postgis://[::1]:5432/app', { host: '::1', user: userInfo().username }],
  ['postgresql://u:a?b@db/app?sslmode=disable', { password: 'a?b', host: 'db', tls: null, warnings: [] }],
  ['postgresql://u:12?b@db/app', { user: 'u', password: '12?b', host: 'db', warnings: [] }],
  ['postgresql://db:5433/app?user=ann@db', { user: 'ann@db', host: 'db', port: 5433 }],
  ['postgresql://u@/app?host=db:5433', { host: 'db', port: 5433 }],
  ['postgresql://u@db/app?sslcert=/no/client.crt&sslkey=/no/client.key', { tls: { rejectUnauthorized: false } }],
  ['mysql://u:first@db/first?passwd=a&db=app', { password: 'first', database: 'first' }],
  ['mysql://u@db/?passwd=a&db=app', { password: 'a', database: 'app', warnings: [] }],
  ['postgres://%2Fvar%2Frun%2Fpostgresql/app', { host: '/var/run/postgresql', tls: null }],
  ['postgresql:///app?host=/cloudsql/a:b:c&user=u', { host: '/cloudsql/a:b:c', user: 'u', database: 'app' }],
  ['postgres://u@//cloudsql/a:b:c/app', { host: '/cloudsql/a:b:c', user: 'u', database: 'app', tls: null }],
  ['mysql://u@//cloudsql/a:b:c/app', { host: '/cloudsql/a:b:c', database: 'app' }],
  ['postgres://db/%2Fa%2Fb', { host: 'db', database: '/a/b' }],
  ['postgres://db/?dbname=app&hostaddr=127.0.0.1', { host: '127.0.0.1', database: 'app', tls: { servername: 'db' } }],
  ['postgres://db/app?assume_role=the%20owner', { serverOptions: '-c role=the\\ owner', warnings: [] }],
  ['postgres://db/app?options=-c%20search_path%3Dx', { serverOptions: '-c search_path=x' }],
  ['postgres://db/app?currentSchema=x&conn_max_age=60', { serverOptions: '-c search_path=x', warnings: [] }],
  ['postgres://db/app?colour=red', { warnings: ['the option "colour" of the URL has no effect'] }],
  [
    'mysql+mysqldb://u@db/app?charset=utf8mb4&unix_socket=/run/m.sock',
    { engine: 'mysql', host: '/run/m.sock', warnings: [] },
  ],
  ['sqlite:////srv/my%20site/db.sqlite3', { engine: 'sqlite', path: '/srv/my site/db.sqlite3' }],
  ['sqlite:///db.sqlite3', { path: resolve('db.sqlite3') }],
])('the database URL %s is parsed as Python parses it', (url, expected) => {
  expect(parse(url)).toMatchObject(expected);
});

const environment = { ...process.env };
afterEach(() => {
  process.env = { ...environment };
});

test('fields missing from a database URL come from the service file, then from the environment, as in libpq', () => {
  const folder = mkdtempSync(join(tmpdir(), 'celeriac-libpq-'));
  const [services, passwords] = [join(folder, 'services'), join(folder, 'passwords')];
  writeFileSync(
    services,
    '[other]\nport=1\n\n[shop]\n# port=2\nhost=db\nhost=second\nuser=ann\ndbname=shop\n[last]\nport=3\n',
  );
  writeFileSync(passwords, 'db:5432:shop:bob:other port\n*:6432:shop:bob:a\\:b\n*:*:*:*:any\n');
  Object.assign(process.env, { PGSERVICEFILE: services, PGHOST: 'unused', PGPORT: '6432', PGTZ: 'Asia/Tokyo' });
  try {
    expect(parse(`postgres://bob@/?service=shop&passfile=${passwords}`)).toMatchObject({
      host: 'db',
      port: 6432,
      user: 'bob',
      password: 'a:b',
      database: 'shop',
      serverOptions: '-c timezone=Asia/Tokyo',
      warnings: [],
    });
    expect(parse('mysql:///shop')).toMatchObject({ host: undefined, port: undefined, serverOptions: undefined });
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("a database's password file and certificates may be saved as UTF-16", () => {
  const folder = mkdtempSync(join(tmpdir(), 'celeriac-libpq-'));
  const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  for (const [name, text] of Object.entries({ passwords: 'db:5432:app:ann:grüße\r\n', ca: pem }))
    writeFileSync(join(folder, name), `\uFEFF${text}`, 'utf16le');
  try {
    const target = parse(`postgres://ann@db/app?passfile=${folder}/passwords&sslrootcert=${folder}/ca`) as ServerTarget;
    expect([target.password, target.tls?.ca]).toEqual(['grüße', Buffer.from(pem)]);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test('certificates and .pgpass are read from the home directory, as in libpq', () => {
  const home = mkdtempSync(join(tmpdir(), 'celeriac-libpq-'));
  mkdirSync(join(home, '.postgresql'));
  for (const file of ['root.crt', 'postgresql.crt', 'postgresql.key'])
    writeFileSync(join(home, '.postgresql', file), file);
  writeFileSync(join(home, '.pgpass'), 'localhost:5432:app:ann:local\n');
  process.env['HOME'] = home;
  try {
    const { tls } = parse('postgres://db/app?sslmode=require') as ServerTarget;
    expect([tls?.ca, tls?.cert, tls?.key].map(String)).toEqual(['root.crt', 'postgresql.crt', 'postgresql.key']);
    expect(tls?.rejectUnauthorized).toBe(true);
    process.env['PGSSLMODE'] = 'no-verify';
    expect(parse('postgres://db/app')).toMatchObject({ isTlsOptional: false, tls: { rejectUnauthorized: false } });
    expect(parse('postgres://db/app?sslmode=verify-full')).toMatchObject({ tls: { rejectUnauthorized: true } });
    expect(parse('postgres://ann@/app?host=/var/run/postgresql')).toMatchObject({ password: 'local' });
    expect(parse('mysql://db/app?ssl-mode=required')).toMatchObject({ tls: { rejectUnauthorized: false } });
  } finally {
    rmSync(home, { recursive: true });
  }
});

test.each([
  ['', true, false, false],
  ['?sslmode=require', false, false, false],
  ['?ssl-mode=VERIFY_CA', false, true, false],
  ['?sslmode=verify-full', false, true, true],
  ['?sslrootcert=system', false, true, true],
  ['?ssl_ca=package.json', false, true, false],
])(
  'the database URL query "%s" sets TLS to optional: %s, verify certificate: %s, verify host name: %s',
  (query, ...expected) => {
    const { tls, isTlsOptional } = parse(`mysql://db/app${query}`) as ServerTarget;
    expect([isTlsOptional, tls?.rejectUnauthorized, tls?.checkServerIdentity === undefined]).toEqual(expected);
  },
);

test.each([
  ['u:secret@db/app', /this is not a URL; write postgres/u],
  ['oracle://u:secret@db/app', /cannot keep results in "oracle"/u],
  ['postgres://u:secret@db:port/app', /cannot be read; write postgres/u],
  ['postgres://u:secret@one:5432,two:5432/app', /name only the primary/u],
  ['postgres://u:secret@/app?host=one:5432&host=two:5432', /name only the primary/u],
  ['mysql://u:secret@db/app?ssl_cert=/no/client.crt', /a file for TLS cannot be read/u],
  ['postgres://u:secret@db:99999/app', /the port/u],
  ['postgres://u:secret@db/app?sslmode=yes', /unknown sslmode "yes"/u],
  ['mysql://u:secret@db/app?ssl_verify_cert=true', /unknown option "ssl_verify_cert"/u],
  ['postgres://u:secret@/app?host=one,two', /name only the primary/u],
  ['postgres://u:secret@/?service=none', /the service "none" is in no pg_service.conf/u],
  ['sqlite://', /SQLite needs a file/u],
  ['sqlite:///:memory:', /SQLite needs a file/u],
])('the URL %s is rejected with an error that hides its password', (url, message) => {
  expect(() => parse(url)).toThrow(message);
  expect(() => parse(url)).toThrow(/^the_setting: (?!.*secret)/u);
});

test.each([
  ['django_celery_results.backends:DatabaseBackend', 'django-db', 'postgres://django'],
  ['django_celery_results.backends.cache.CacheBackend', 'django-cache', 'redis://cache'],
  ['db+sqlite:///a', 'sqlalchemy', 'sqlite:///a'],
  ['database', 'sqlalchemy', 'mysql://own'],
  ['sentinel://a;sentinel://b', 'redis', 'sentinel://a;sentinel://b'],
])('result_backend %s selects the %s backend', (resultBackend, kind, url) => {
  const urls = {
    celeriacDjangoDatabaseUrl: 'postgres://django',
    celeriacDjangoCacheUrl: 'redis://cache',
    databaseUrl: 'mysql://own',
  };
  expect(chooseBackend(configWith({ resultBackend, ...urls }))).toMatchObject({ kind, url });
});

test.each([
  ['django-db', /needs the setting celeriac_django_database_url, such as CELERIAC_DJANGO_DATABASE_URL=/u],
  ['django-cache', /needs the setting celeriac_django_cache_url/u],
  ['nautobot.core.celery.backends.NautobotDatabaseBackend', /is a Python class.*write "disabled"/u],
  ['rpc://', /does not have the result backend "rpc:\/\/"/u],
  ['cache+memcached://127.0.0.1:11211/', /does not have the result backend/u],
])('result_backend %s throws an error that explains the fix', (resultBackend, message) => {
  expect(() => chooseBackend(configWith({ resultBackend }))).toThrow(message);
});

test('a missing database driver causes a one-line error with the install command', () => {
  expect(() => loadPackage('not-installed', 'PostgreSQL')).toThrow(
    /^results in PostgreSQL need .*`npm install not-installed`$/u,
  );
});

test('the sql template turns values into parameters and quotes identifiers', () => {
  const values: Value[] = [];
  const statement = sql`SELECT 1 FROM ${new Name('a"b', 'c')} WHERE x IN (${list(["'; --", 2])}) ${sql`AND y = ${null}`}`;
  const text = statement.render({ quote: '"', placeholder: (position) => `$${position}` }, values);
  expect([text, values]).toEqual(['SELECT 1 FROM "a""b"."c" WHERE x IN ($1, $2) AND y = $3', ["'; --", 2, null]]);
});
