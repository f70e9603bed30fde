/** Opens the SQL result backends: `django-db` and `db+...`. */
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { Backend, OpenOptions } from '../backend.ts';
import type { BackendChoice } from '../choice.ts';
import { openBrokerStorage, PolledBackend } from '../polled/polled-backend.ts';
import { UNLOCKED_CHORDS } from '../polled/unlocked-chords.ts';
import { retryPolicy, unlimitedRetries } from '../retry-policy.ts';
import { Database } from '../sql/database.ts';
import { DriverError, type Driver } from '../sql/driver.ts';
import { mysqlDriver } from '../sql/mysql.ts';
import { postgresqlDriver } from '../sql/postgresql.ts';
import { sqliteDriver } from '../sql/sqlite.ts';
import { sql, type Name } from '../sql/statement.ts';
import { parseDatabaseUrl, type DatabaseTarget } from '../sql/url.ts';
import { CellCodec } from './cell-codec.ts';
import { COUNTERS, DjangoChords } from './django-chords.ts';
import { DjangoRows } from './django-rows.ts';
import { ResultTables } from './result-tables.ts';
import { SqlalchemyRows } from './sqlalchemy-rows.ts';

/** Maximum retry delay in a worker. It is short because results pile up in memory while the database is down. */
const MAX_PAUSE_MS = 2000;

/** @throws ConfigError if the URL is invalid, the driver is missing, or (in a worker) a Django table is missing */
export async function openTables(
  choice: BackendChoice,
  config: Config,
  logger: Logger,
  options: OpenOptions,
): Promise<Backend> {
  const { retryForever = false } = options;
  const target = parseDatabaseUrl(choice.url, choice.setting);
  for (const warning of target.warnings) logger.warn(`${choice.setting}: ${warning}`);
  const isDjango = choice.kind === 'django-db';
  const codec = new CellCodec(config);
  const format = isDjango ? new DjangoRows(codec, config) : new SqlalchemyRows(codec, config);
  const { displayUrl } = target;
  // A worker (`retryForever`) retries database writes without limit, so that an outage does not lose the results of
  // finished tasks. Differs from Celery, which stops after `result_backend_max_retries`.
  const retry = retryForever ? unlimitedRetries(MAX_PAUSE_MS) : retryPolicy(config);
  const { noTableAdvice } = format;
  const database = new Database({ driver: driverOf(target), displayUrl, logger, retry, retryForever, noTableAdvice });
  const expiresSeconds = config.resultExpires ?? 0;
  const results = new ResultTables({ database, format, displayUrl, logger, expiresSeconds });
  if (retryForever)
    await checkAtStartup(
      database,
      isDjango ? [format.tasks.name, format.groups.name, COUNTERS] : [],
      displayUrl,
      logger,
    );
  const brokerStorage = openBrokerStorage(config, options);
  const chords = isDjango
    ? new DjangoChords({ database, results, locks: brokerStorage.locks, logger })
    : UNLOCKED_CHORDS;
  return new PolledBackend({ results, chords, brokerStorage, logger, config });
}

export function driverOf(target: DatabaseTarget): Driver {
  if (target.engine === 'sqlite') return sqliteDriver(target);
  return target.engine === 'mysql' ? mysqlDriver(target) : postgresqlDriver(target);
}

/**
 * Checks the database when a worker starts, and throws ConfigError if one of `tables` is missing. An unreachable
 * database or a rejected login only logs a warning, and the worker buffers its results.
 */
async function checkAtStartup(
  database: Database,
  tables: readonly Name[],
  displayUrl: string,
  logger: Logger,
): Promise<void> {
  try {
    await database.once(async (query) => {
      for (const table of tables) await query(sql`SELECT id FROM ${table} WHERE 1 = 0`);
    });
  } catch (error) {
    if (!(error instanceof DriverError)) throw error;
    const reason = database.explain(error);
    if (error.kind !== 'no table' || tables.length === 0) {
      logger.warn(`the result backend ${displayUrl} is not available yet, results are buffered: ${reason}`);
      return;
    }
    database.close();
    throw new ConfigError(`result_backend django-db, ${displayUrl}: ${reason}`, { cause: error });
  }
}
