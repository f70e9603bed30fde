/** Installs DBOS into the cache, and starts its PostgreSQL. It is not in package.json, since only --kind jobs needs it. */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { startDatabase } from '../bootstrap/databases.mjs';
import { withLock } from '../bootstrap/lock.mjs';
import { log, reasonOf } from '../bootstrap/log.mjs';
import { npmProblem } from '../bootstrap/node-modules.mjs';
import { inCache } from '../bootstrap/paths.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';
import { run } from '../bootstrap/run.mjs';
import { cpuMicrosecondsOf } from './process-tree.mjs';

export const DBOS_VERSION = '5.3.0';
const PACKAGE = '@dbos-inc/dbos-sdk';
const folder = inCache('bench', `dbos-${DBOS_VERSION}`);
/** The path for `require`. */
export const dbosPackage = join(folder, 'node_modules', PACKAGE);

/** Installs DBOS unless it is cached. Rejects if that fails, or if PostgreSQL does not start. */
export async function prepareDbos() {
  await withLock(inCache('bench-dbos.lock'), install);
  await withPostgresql(() => undefined).catch((error) => {
    throw new Error(`PostgreSQL is not available: ${reasonOf(error)}`, { cause: error });
  });
}

async function install() {
  // npm writes this file last.
  if (existsSync(join(folder, 'node_modules', '.package-lock.json'))) return;
  const wanted = `${PACKAGE}@${DBOS_VERSION}`;
  log.step('bench', `installing ${wanted} (first run only)`);
  mkdirSync(folder, { recursive: true });
  const flags = ['--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund'];
  await run('npm', ['install', ...flags, wanted], { cwd: folder, limitMs: 120_000 }).catch((error) => {
    throw new Error(`npm could not install ${wanted}: ${npmProblem(error.stderr) || error.message}`, { cause: error });
  });
}

/**
 * Runs `use` with a new PostgreSQL in place of the Redis of server.mjs. Each turn has its own, so that no vacuum or
 * checkpoint slows the next contender.
 */
export async function withPostgresql(use) {
  const database = await startDatabase('postgresql', { port: await freePort(), log });
  try {
    const databaseUrl = await database.create('bench');
    const settings = await readSettings(databaseUrl);
    const pid = Number.parseInt(readFileSync(join(settings.data_directory, 'postmaster.pid'), 'utf8'), 10);
    return await use({
      databaseUrl,
      persistence:
        `PostgreSQL ${settings.server_version.split(' ')[0]} ` +
        `with fsync=${settings.fsync} and synchronous_commit=${settings.synchronous_commit}`,
      cpuMicroseconds: () => cpuMicrosecondsOf(pid),
      flush: () => undefined,
    });
  } finally {
    await database.stop();
  }
}

async function readSettings(url) {
  const client = new pg.Client(url);
  await client.connect();
  const { rows } = await client.query('SHOW ALL').finally(() => client.end());
  return Object.fromEntries(rows.map(({ name, setting }) => [name, setting]));
}
