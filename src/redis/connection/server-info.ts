/** Reads the type and version of a Redis server, and checks whether celeriac supports it. */

import { ConfigError, RedisReplyError } from '../../errors.ts';
import { isCommandUnavailable } from '../base/errors.ts';
import { type RedisPort } from '../base/port.ts';

export interface ServerInfo {
  /** The `redis_version`, such as '7.0.15'. Null if the ACL forbids INFO or the server does not report a version. */
  readonly version: string | null;
  readonly mode: 'standalone' | 'sentinel' | 'cluster' | 'unknown';
  readonly clusterEnabled: boolean;
  readonly role: 'master' | 'replica' | 'unknown';
  /**
   * The `run_id`, which identifies this server process regardless of the address used to reach it. Null if it is not
   * available.
   */
  readonly runId: string | null;
  /** The `maxmemory_policy` if the server is known to evict keys when its memory is full, otherwise null. */
  readonly evictionPolicy: string | null;
}

/** The first Redis version with LMOVE, BLMOVE, GETDEL and ZADD GT, which the broker's scripts need. */
const MIN_VERSION = '6.2';

export async function serverInfo(port: RedisPort): Promise<ServerInfo> {
  return readInfo(await infoText(port));
}

/** Returns the output of INFO, or '' if the command is not permitted. */
export async function infoText(port: RedisPort, ...section: [] | [string]): Promise<string> {
  try {
    const text = await port.command('INFO', ...section);
    return typeof text === 'string' ? text : '';
  } catch (error) {
    if (error instanceof RedisReplyError && isCommandUnavailable(error.message)) return '';
    throw error;
  }
}

/** Parses the output of INFO into a map of field names to values. */
export function infoFields(text: string): ReadonlyMap<string, string> {
  return new Map(
    text.split(/\r?\n/).flatMap((line) => {
      const colon = line.indexOf(':');
      return colon > 0 && !line.startsWith('#') ? [[line.slice(0, colon), line.slice(colon + 1)] as const] : [];
    }),
  );
}

/** Extracts the server's properties from the output of INFO. */
export function readInfo(text: string): ServerInfo {
  const fields = infoFields(text);
  // Valkey 9 reports the mode only as `server_mode`.
  const mode = fields.get('redis_mode') ?? fields.get('server_mode');
  const role = fields.get('role');
  return {
    version: fields.get('redis_version') ?? null,
    mode: mode === 'standalone' || mode === 'sentinel' || mode === 'cluster' ? mode : 'unknown',
    clusterEnabled: mode === 'cluster' || fields.get('cluster_enabled') === '1',
    role: role === 'master' ? 'master' : role === 'slave' || role === 'replica' ? 'replica' : 'unknown',
    runId: fields.get('run_id') ?? null,
    evictionPolicy: evictionOf(fields).evictionPolicy,
  };
}

/** Whether a server deletes keys when its memory is full. It is `unknown` if the server does not report its policy. */
export type Eviction = 'safe' | 'evicts' | 'unknown';

/** Judges the fields of INFO. A missing `maxmemory` does not mean unlimited: Redis Cloud has a limit, and omits it. */
export function evictionOf(fields: ReadonlyMap<string, string>): {
  readonly eviction: Eviction;
  readonly evictionPolicy: string | null;
} {
  const policy = fields.get('maxmemory_policy');
  if (policy === 'noeviction' || fields.get('maxmemory') === '0') return { eviction: 'safe', evictionPolicy: null };
  return { eviction: policy === undefined ? 'unknown' : 'evicts', evictionPolicy: policy ?? null };
}

/**
 * Returns a warning about the data that key eviction can lose, and how to prevent it. Returns undefined if the server
 * does not evict keys.
 */
export function evictionWarning(
  { evictionPolicy: policy }: Pick<ServerInfo, 'evictionPolicy'>,
  holds: 'tasks' | 'results' = 'tasks',
): string | undefined {
  if (policy === null) return undefined;
  const lost =
    holds === 'tasks' && policy.startsWith('allkeys')
      ? 'waiting tasks and jobs'
      : 'results and unfinished chords that tasks and jobs wait for';
  return `Redis may evict ${lost} when its memory is full (maxmemory-policy ${policy}): set maxmemory-policy to noeviction`;
}

/**
 * Verifies that celeriac supports the server, before anything is written to it.
 *
 * @throws ConfigError if the server is unsupported. The message explains what to use instead.
 */
export async function requireServer(port: RedisPort): Promise<ServerInfo> {
  const info = await serverInfo(port);
  checkServer(info, port.displayUrl);
  return info;
}

export function checkServer(info: ServerInfo, displayUrl: string): void {
  if (info.version !== null && isOlder(info.version, MIN_VERSION)) {
    throw new ConfigError(
      `${displayUrl} is Redis ${info.version}; celeriac needs Redis ${MIN_VERSION} or newer (or Valkey)`,
    );
  }
  if (info.mode === 'sentinel') {
    throw new ConfigError(
      `${displayUrl} is a Sentinel, not a Redis server: write the URL as sentinel://host:26379 and name the master in the transport option master_name`,
    );
  }
}

function isOlder(version: string, oldest: string): boolean {
  const have = version.split('.').map((part) => Number.parseInt(part, 10));
  const need = oldest.split('.').map(Number);
  for (const [index, part] of need.entries()) {
    const own = have[index] ?? 0;
    if (Number.isNaN(own) || own > part) return false;
    if (own < part) return true;
  }
  return false;
}
