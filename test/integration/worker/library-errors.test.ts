/** Python's names in `autoretryFor` match the real errors of fetch and of the database drivers. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import mysql from 'mysql2/promise';
import pg from 'pg';
import postgres from 'postgres';
import { Sequelize } from 'sequelize';
import { Celeriac } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { freePort } from '../../support/redis.ts';
import { script, type DatabaseServer } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

async function outcomeOf(name: string, work: () => Promise<unknown>): Promise<string> {
  const task = new Celeriac('shop').task('work', { autoretryFor: [name] }, () => work().then(() => null));
  return (await runTask(task)).outcome.kind;
}

test.each<[string, RequestListener | null, string]>([
  ['a server that is down', null, 'retry'],
  ['a closed connection', (request) => request.socket.destroy(), 'retry'],
  ['a response that breaks off', (request, response) => response.write('x', () => request.socket.destroy()), 'retry'],
  ['a redirect loop', (_request, response) => response.writeHead(302, { location: '/' }).end(), 'failure'],
])('ConnectionError retries a fetch only if the network has failed: %s', async (_, listener, kind) => {
  const port = await freePort();
  if (listener !== null) {
    const server = createServer(listener).listen(port, '127.0.0.1');
    onCleanup(() => server.close().closeAllConnections());
    await once(server, 'listening');
  }
  const get = async (): Promise<string> => (await fetch(`http://127.0.0.1:${port}/`)).text();
  expect([await outcomeOf('ConnectionError', get), await outcomeOf('OperationalError', get)]).toEqual([
    kind,
    'failure',
  ]);
});

type Query = (text: string) => Promise<unknown>;

/** Each opens one connection, and returns a function that runs a statement on it. */
const DRIVERS: Record<string, (url: string) => Promise<Query>> = {
  async pg(url) {
    const client = new pg.Client(url).on('error', () => undefined);
    await client.connect();
    onCleanup(() => client.end());
    return (text) => client.query(text);
  },
  async 'postgres.js'(url) {
    const sql = postgres(url, { max: 1, onnotice: () => undefined });
    onCleanup(() => sql.end({ timeout: 0 }));
    return (text) => sql.unsafe(text);
  },
  async mysql2(url) {
    const connection = (await mysql.createConnection(url)).on('error', () => undefined);
    onCleanup(() => connection.destroy());
    return (text) => connection.query(text);
  },
};

const BLOCKED = 'SELECT * FROM stock FOR UPDATE';

/** Each waits for longer than its library allows. */
const TIMEOUTS: Record<'postgresql' | 'mariadb', Record<string, (url: string) => Promise<unknown>>> = {
  postgresql: {
    async pg(url) {
      const pool = new pg.Pool({ connectionString: url, query_timeout: 100 }).on('error', () => undefined);
      onCleanup(() => pool.end());
      return pool.query(BLOCKED);
    },
    async 'postgres.js'(url) {
      const sql = postgres(url, { query_timeout: 0.1 });
      onCleanup(() => sql.end({ timeout: 0 }));
      return sql.unsafe(BLOCKED);
    },
    async "Sequelize's pool"(url) {
      const sequelize = autoClose(new Sequelize(url, { logging: false, pool: { max: 1, acquire: 1000 } }));
      return sequelize.transaction(() => sequelize.query('SELECT 1'));
    },
  },
  mariadb: {
    async mysql2(url) {
      const connection = (await mysql.createConnection(url)).on('error', () => undefined);
      onCleanup(() => connection.destroy());
      return connection.query({ sql: BLOCKED, timeout: 100 });
    },
  },
};

describe.each([
  ['postgresql', ['pg', 'postgres.js']],
  ['mariadb', ['mysql2']],
] as const)('OperationalError with %s', (engine, drivers) => {
  const retries = async (work: () => Promise<unknown>): Promise<boolean> =>
    (await outcomeOf('OperationalError', work)) === 'retry';
  const connect = (driver: string): Promise<Query> => (DRIVERS[driver] as (typeof DRIVERS)[string])(url);
  let server: DatabaseServer;
  let url: string;
  beforeAll(async () => {
    server = autoClose(await startDatabase(engine, { port: await freePort(), log: silentLog }));
    url = await server.create('shop');
    const query = await connect(drivers[0]);
    await query('CREATE TABLE stock (id int PRIMARY KEY, amount int)');
    await query('INSERT INTO stock VALUES (1, 0), (2, 0)');
  }, 300_000);

  test.each(drivers)('in %s retries a deadlock, but no unique violation or wrong statement', async (driver) => {
    const [first, second] = [await connect(driver), await connect(driver)];
    expect(await retries(() => first('INSERT INTO stock VALUES (1, 0)'))).toBe(false);
    expect(await retries(() => first('SELECT FROM WHERE'))).toBe(false);
    const update = (query: Query, id: number): Promise<unknown> =>
      query(`UPDATE stock SET amount = 1 WHERE id = ${id}`);
    await Promise.all([first('BEGIN'), second('BEGIN')]);
    await Promise.all([update(first, 1), update(second, 2)]);
    const crossing = [retries(() => update(first, 2)), retries(() => update(second, 1))];
    expect((await Promise.all(crossing)).toSorted((a, b) => Number(a) - Number(b))).toEqual([false, true]);
    await Promise.all([first('ROLLBACK'), second('ROLLBACK')]);
  });

  test.each(Object.entries(TIMEOUTS[engine]))('retries after the own timeout of %s', async (_, wait) => {
    const holder = await connect(drivers[0]);
    await holder('BEGIN');
    await holder(BLOCKED);
    expect(await retries(() => wait(url))).toBe(true);
    await holder('ROLLBACK');
  });

  test('retries a query whose server crashes, and one that finds it down', async () => {
    const [sleep, sleeping] =
      engine === 'postgresql'
        ? ['SELECT pg_sleep(60)', "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"]
        : ['SELECT sleep(60)', "SELECT 1 FROM information_schema.processlist WHERE state = 'User sleep'"];
    const running = drivers.map((driver) => retries(async () => (await connect(driver))(sleep)));
    const query = await connect(drivers[0]);
    await until('the queries are running', async () => {
      const result = (await query(sleeping)) as pg.QueryResult | [unknown[]];
      return (Array.isArray(result) ? result[0] : result.rows).length === drivers.length;
    });
    await server.kill();
    expect(await Promise.all(running)).toEqual(drivers.map(() => true));
    expect(await retries(() => query('SELECT 1'))).toBe(true);
    for (const driver of drivers) expect(await retries(async () => (await connect(driver))('SELECT 1'))).toBe(true);
  });
});
