/**
 * Stores each of Python's values as a handler gets it, and looks it up, with real drivers and databases. Node.js runs in New
 * York's time zone. docs/reference/values.md names each combination that goes wrong.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import mysql from 'mysql2/promise';
import pg from 'pg';
import postgres from 'postgres';
import { DataTypes, Sequelize, type DataType } from 'sequelize';
import { DateTime, Decimal } from '../../../src/index.ts';
import { loadsAsText } from '../../../src/protocol/serializers/json.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { freePort } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

type Engine = 'postgresql' | 'mariadb';

interface Case {
  /** As kombu writes it. */
  readonly wire: string;
  /** The value as an SQL literal, with times in UTC. */
  readonly literal: string | Record<Engine, string>;
  readonly column: string | Record<Engine, string>;
  readonly model: DataType;
}

const typed = (type: string, value: unknown): string => JSON.stringify({ __type__: type, __value__: value });
const ID = '0b7e6f0e-51c4-4b1c-9a55-3f1d6c2e8a90';
const uuid = { wire: typed('uuid', { hex: ID.replaceAll('-', '') }), literal: `'${ID}'` };
const decimal = { wire: typed('decimal', '12345678901234567.10'), literal: "'12345678901234567.10'" };
const instant = (iso: string, utc: string): Case => ({
  wire: typed('datetime', iso),
  literal: { postgresql: `'${utc}+00'`, mariadb: `'${utc}'` },
  column: { postgresql: 'timestamptz', mariadb: 'datetime(6)' },
  model: DataTypes.DATE(6),
});

const CASES: Record<string, Case> = {
  UUID: { ...uuid, column: 'uuid', model: DataTypes.UUID },
  'UUID as text': { ...uuid, column: 'text', model: DataTypes.TEXT },
  date: { wire: typed('date', '2026-01-02'), literal: "'2026-01-02'", column: 'date', model: DataTypes.DATEONLY },
  time: {
    wire: typed('time', '03:04:05.000006'),
    literal: "'03:04:05.000006'",
    column: 'time(6)',
    model: DataTypes.TIME,
  },
  Decimal: { ...decimal, column: 'decimal(19, 2)', model: DataTypes.DECIMAL },
  'Decimal as text': { ...decimal, column: 'text', model: DataTypes.TEXT },
  'long int': {
    wire: '1234567890123456789',
    literal: '1234567890123456789',
    column: 'bigint',
    model: DataTypes.BIGINT,
  },
  bytes: {
    wire: typed('base64', '/wA='),
    literal: { postgresql: "'\\xff00'", mariadb: "x'ff00'" },
    column: { postgresql: 'bytea', mariadb: 'blob' },
    model: DataTypes.BLOB,
  },
  'aware datetime': instant('2026-01-02T08:34:05.006000+05:30', '2026-01-02 03:04:05.006'),
  microseconds: instant('2026-01-02T03:04:05.000006+00:00', '2026-01-02 03:04:05.000006'),
  'naive datetime': {
    ...instant('2026-01-02T03:04:05', ''),
    literal: "'2026-01-02 03:04:05'",
    column: { postgresql: 'timestamp', mariadb: 'datetime(6)' },
  },
};

/** Works on the table `one`, whose only column is `v`. */
interface Library {
  insert(value: unknown, model: DataType): Promise<unknown>;
  find(value: unknown, model: DataType): Promise<readonly unknown[]>;
}

async function withPg(url: string): Promise<Library & { run(sql: string): Promise<unknown[]> }> {
  const client = new pg.Client(url);
  await client.connect();
  onCleanup(() => client.end());
  const run = async (sql: string, ...values: unknown[]): Promise<unknown[]> =>
    (await client.query(sql, values)).rows as unknown[];
  return {
    run,
    insert: (v) => run('INSERT INTO one VALUES ($1)', v),
    find: (v) => run('SELECT 1 FROM one WHERE v = $1', v),
  };
}

async function withMysql(url: string, method: 'query' | 'execute' = 'query'): ReturnType<typeof withPg> {
  const connection = await mysql.createConnection(url);
  onCleanup(() => connection.end());
  const run = async (sql: string, ...values: unknown[]): Promise<unknown[]> =>
    (await connection[method as 'query'](sql, values))[0] as unknown[];
  return {
    run,
    insert: (v) => run('INSERT INTO one VALUES (?)', v),
    find: (v) => run('SELECT 1 FROM one WHERE v = ?', v),
  };
}

function withPostgresJs(url: string): Library {
  // The type of the column changes between the statements.
  const sql = postgres(url, { prepare: false });
  onCleanup(() => sql.end());
  return {
    insert: async (v) => sql`INSERT INTO one VALUES (${v as string})`,
    find: async (v) => sql`SELECT 1 FROM one WHERE v = ${v as string}`,
  };
}

function withSequelize(url: string): Library {
  const sequelize = new Sequelize(url, { logging: false });
  onCleanup(() => sequelize.close());
  const modelOf = (type: DataType) =>
    sequelize.define('one', { v: { type, primaryKey: true } }, { freezeTableName: true, timestamps: false });
  return {
    insert: (v, type) => modelOf(type).create({ v }),
    find: (v, type) => modelOf(type).findAll({ where: { v } }),
  };
}

type Outcome = 'wrong' | 'throws';
type Row = [name: string, open: (url: string) => Library | Promise<Library>, faults: Record<string, Outcome>];

/** Applies the manual's advice to each value before the library gets it. */
const advised =
  (open: Row[1], formatsDates = false): Row[1] =>
  async (url) => {
    const library = await open(url);
    const convert = (value: unknown): unknown =>
      value instanceof Decimal ? String(value) : formatsDates && value instanceof DateTime ? value.isoformat() : value;
    return {
      insert: (value, model) => library.insert(convert(value), model),
      find: (value, model) => library.find(convert(value), model),
    };
  };

const ANY_DATE = { microseconds: 'wrong' } as const;
const LOCAL_TIME = { ...ANY_DATE, 'aware datetime': 'wrong', 'naive datetime': 'wrong' } as const;
const SEQUELIZE: Row[] = [
  ['Sequelize', withSequelize, { ...ANY_DATE, 'Decimal as text': 'throws' }],
  ['Sequelize, as advised,', advised(withSequelize), ANY_DATE],
];

const LIBRARIES: Record<Engine, Row[]> = {
  postgresql: [
    ['pg', withPg, { ...ANY_DATE, 'naive datetime': 'wrong' }],
    ['pg, as advised,', advised(withPg, true), {}],
    ['postgres.js', withPostgresJs, { ...ANY_DATE, Decimal: 'throws', 'Decimal as text': 'throws' }],
    ['postgres.js, as advised,', advised(withPostgresJs), ANY_DATE],
    ...SEQUELIZE,
  ],
  mariadb: [
    ['query of mysql2', withMysql, LOCAL_TIME],
    [
      'execute of mysql2',
      (url) => withMysql(url, 'execute'),
      { ...LOCAL_TIME, Decimal: 'throws', 'Decimal as text': 'wrong' },
    ],
    ['query of mysql2, as advised,', (url) => withMysql(`${url}?timezone=Z`), ANY_DATE],
    ['execute of mysql2, as advised,', advised((url) => withMysql(`${url}?timezone=Z`, 'execute')), ANY_DATE],
    ...SEQUELIZE,
  ],
};

describe.each(['postgresql', 'mariadb'] as const)('with %s', (engine) => {
  const pick = (text: Case['literal']): string => (typeof text === 'string' ? text : text[engine]);
  let url: string;
  beforeAll(async () => {
    url = await autoClose(await startDatabase(engine, { port: await freePort(), log: silentLog })).create('shop');
  }, 300_000);

  /** Tries the insert and the lookup each against a literal, so that a mistake in one cannot hide that in the other. */
  async function faultsOf(library: Library): Promise<Record<string, Outcome>> {
    const control = await (engine === 'postgresql' ? withPg(url) : withMysql(url));
    const faults: Record<string, Outcome> = {};
    for (const [name, { wire, literal, column, model }] of Object.entries(CASES)) {
      const value = loadsAsText(wire);
      await control.run('DROP TABLE IF EXISTS one');
      await control.run(`CREATE TABLE one (v ${pick(column)})`);
      await control.run(`INSERT INTO one VALUES (${pick(literal)})`);
      const attempt = async (): Promise<boolean> => {
        const found = await library.find(value, model);
        await library.insert(value, model);
        return found.length === 1 && (await control.run(`SELECT 1 FROM one WHERE v = ${pick(literal)}`)).length === 2;
      };
      const isRight = await attempt().catch(() => null);
      if (isRight !== true) faults[name] = isRight === null ? 'throws' : 'wrong';
    }
    return faults;
  }

  test.each(LIBRARIES[engine])(
    '%s stores and finds all values but the documented ones',
    async (_name, open, faults) => {
      expect(new Date(0).getTimezoneOffset()).not.toBe(0);
      expect(await faultsOf(await open(url))).toEqual(faults);
    },
  );
});
