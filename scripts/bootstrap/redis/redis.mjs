/*
 * Provides a Redis for the quickstart and the tests. Tries each source in turn, and prints the one that worked. A
 * server that is started here is empty. On a server that the user names by URL, only empty databases are used.
 */
import { dirname } from 'node:path';
import { installPackages } from '../apt.mjs';
import { programFromConda } from '../conda.mjs';
import { programFromDebian } from '../debian.mjs';
import { withLock } from '../lock.mjs';
import { BootstrapError, reasonOf } from '../log.mjs';
import { inCache } from '../paths.mjs';
import { hidePassword, readRedisUrl, withDatabase } from './redis-address.mjs';
import { recallServer, rememberServer } from './redis-cache.mjs';
import { startInDocker } from './redis-docker.mjs';
import { checkServer, lookIntoDatabases } from './redis-facts.mjs';
import { startServer } from './redis-process.mjs';
import { startStandIn } from './redis-stand-in.mjs';
import { which } from '../run.mjs';
import { isSkipped, SKIPPED } from '../skip.mjs';

/** @typedef {import('./redis-process.mjs').OwnServer} OwnServer */

/** The redis-server package has only a symlink to the binary, which is in redis-tools. */
const DEBIAN = /** @type {const} */ ({ program: 'redis-server', packages: ['redis-server', 'redis-tools'] });

/** The fallback from conda-forge, for machines that cannot use Debian's package. */
export const VALKEY = { program: 'valkey-server', from: 'valkey-server==9.1.0' };

/**
 * `databases` lists the empty databases, in order of preference. `url` points to the first, `urlOf(n)` to any other.
 * @typedef {{
 *   url: string, host: string, port: number, version: string, databases: number[],
 *   kind: 'url' | 'path' | 'cache' | 'deb' | 'conda' | 'apt' | 'docker' | 'stand-in',
 *   urlOf(database: number): string, stop(): Promise<void>, binary?: string, libraryPath?: string,
 * }} RunningRedis
 */

/**
 * @param {{
 *   log: import('../log.mjs').Log, allowStandIn?: boolean, install?: boolean, urlFrom?: string | null, wholeServer?: boolean,
 * }} options
 *   allowStandIn: falls back to the JavaScript substitute if there is no Redis (for the quickstart);
 *   install: as root, apt may install redis-server (CI, or `--install-redis`);
 *   urlFrom: the environment variable that may hold a server's URL, or null to always start a server;
 *   wholeServer: requires all databases to be empty, because they will be used and flushed (for the tests)
 * @returns {Promise<RunningRedis>}
 * @throws {BootstrapError} with the reason why each source failed
 */
export async function startRedis({
  log,
  allowStandIn = false,
  install = false,
  urlFrom = 'CELERIAC_REDIS_URL',
  wholeServer = false,
}) {
  const given = urlFrom === null || isSkipped('url') ? undefined : process.env[urlFrom];
  // If the user names a server, never fall back to another one.
  if (urlFrom !== null && given) return await useGiven(given, { log, urlFrom, wholeServer });

  const fetched = (/** @type {() => Promise<import('./redis-cache.mjs').CachedServer>} */ fetchServer) => async () => {
    const kept = await withLock(inCache('redis.lock'), fetchServer);
    const server = await startServer(kept.binary, kept);
    rememberServer(kept);
    return { ...server, version: `${server.version} from ${kept.origin}` };
  };
  /** @type {ReadonlyArray<readonly [RunningRedis['kind'], () => Promise<OwnServer>]>} */
  const ways = [
    ['path', startFromPath],
    ['cache', startFromCache],
    ['deb', fetched(() => programFromDebian({ ...DEBIAN, again: true, log }))],
    ['conda', fetched(() => programFromConda({ ...VALKEY, log }))],
    ['apt', () => startInstalled(install, log)],
    ['docker', startInDocker],
    ...(allowStandIn ? [/** @type {const} */ (['stand-in', startStandIn])] : []),
  ];
  const reasons = urlFrom === null ? [] : [`${urlFrom}: not set`];
  for (const [kind, way] of ways) {
    try {
      if (isSkipped(kind)) throw new Error(SKIPPED);
      const server = await way();
      log.step('redis', `${server.version}, port ${server.port} (${kind})`);
      return { ...server, kind, urlOf: (database) => withDatabase(server.url, database) };
    } catch (error) {
      reasons.push(`${kind}: ${reasonOf(error)}`);
    }
  }
  const list = reasons.map((reason) => `  - ${reason}`).join('\n');
  const orGiven = urlFrom === null ? '' : `   (or set ${urlFrom}=redis://host:6379/0)`;
  throw new BootstrapError(
    `No Redis or Valkey 6.2+ could be started. Tried, in this order:\n${list}\n` +
      `Install one and try again:  sudo apt-get install -y redis-server${orGiven}`,
  );
}

/**
 * @param {string} given
 * @param {{ log: import('../log.mjs').Log, urlFrom: string, wholeServer: boolean }} options
 * @returns {Promise<RunningRedis>}
 */
async function useGiven(given, { log, urlFrom, wholeServer }) {
  const shown = hidePassword(given);
  try {
    const address = readRedisUrl(given);
    const version = await checkServer(withDatabase(given, 0));
    const { empty, taken } = await lookIntoDatabases(given);
    if (wholeServer && taken.length > 0) {
      throw new Error(`the tests want the server for themselves, but there are keys in database ${taken.join(', ')}`);
    }
    if (empty.length === 0) throw new Error('none of its databases is empty, and what is not ours stays as it is');
    const databases = empty.includes(address.database)
      ? [address.database, ...empty.filter((number) => number !== address.database)]
      : empty;
    const first = /** @type {number} */ (databases[0]);
    const moved =
      address.hasDatabase && first !== address.database ? `; ${address.database} holds keys, so not that` : '';
    log.step('redis', `${version} at ${shown} (${urlFrom}), empty database ${first}${moved}`);
    return {
      url: withDatabase(given, first),
      host: address.host,
      port: address.port,
      version,
      databases,
      kind: 'url',
      urlOf: (database) => withDatabase(given, database),
      stop: async () => undefined,
    };
  } catch (error) {
    throw new BootstrapError(`${urlFrom}=${shown} can't be used: ${reasonOf(error)}. Unset it to have one started.`);
  }
}

async function startFromPath() {
  /** @type {string[]} */
  const reasons = [];
  for (const name of ['valkey-server', 'redis-server']) {
    const binary = which(name);
    // Skips our own launchers, which may be on the PATH: one would be rewritten to run itself forever.
    if (binary === undefined || dirname(binary) === inCache('bin')) continue;
    try {
      return await startServer(binary);
    } catch (error) {
      reasons.push(`${binary}: ${reasonOf(error)}`);
    }
  }
  throw new Error(reasons.join('; ') || 'neither valkey-server nor redis-server is on the PATH');
}

async function startFromCache() {
  const kept = recallServer();
  const server = await startServer(kept.binary, kept);
  return { ...server, version: `${server.version} from ${kept.origin}` };
}

/**
 * @param {boolean} install
 * @param {import('../log.mjs').Log} log
 */
async function startInstalled(install, log) {
  if (!install) throw new Error('not asked for (--install-redis, or CI=true)');
  await installPackages(['redis-server'], log);
  return await startServer('/usr/bin/redis-server');
}
