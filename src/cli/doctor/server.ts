/** Checks how reliably the Redis server stores data: persistence and replication. */
import { ConfigError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { checkServer, infoFields, infoText, readInfo, type ServerInfo } from '../../redis/connection/server-info.ts';
import { delays, loses, surprises, type Finding } from './finding.ts';

export interface ServerFacts {
  readonly url: string;
  readonly stores: 'tasks' | 'results';
  readonly info: ServerInfo;
  /**
   * How the server persists data (`log` means AOF). Null if the server does not disclose it, like most managed
   * services.
   */
  readonly persistence: 'log' | 'snapshots' | 'none' | null;
  readonly hasFailedToSave: boolean;
  readonly replicas: number;
  /** The `min-replicas-to-write` setting, or null if the server does not disclose it. */
  readonly replicasToWrite: number | null;
  /** The number of seconds by which the local clock is ahead of the server's clock, or 0 if TIME is unavailable. */
  readonly clockSkew: number;
}

/** The clock difference, in seconds, from which the doctor reports that the clocks are not synchronized. */
const MAX_CLOCK_SKEW_SECONDS = 5;

export async function serverFacts(redis: RedisPort, stores: 'tasks' | 'results'): Promise<ServerFacts> {
  const text = await infoText(redis);
  const fields = infoFields(text);
  const [save, replicasToWrite] = await Promise.all([
    readSetting(redis, 'save'),
    readSetting(redis, 'min-replicas-to-write'),
  ]);
  return {
    url: redis.displayUrl,
    stores,
    info: readInfo(text),
    persistence: fields.get('aof_enabled') === '1' ? 'log' : save === null ? null : save === '' ? 'none' : 'snapshots',
    hasFailedToSave: [fields.get('rdb_last_bgsave_status'), fields.get('aof_last_write_status')].includes('err'),
    replicas: Number(fields.get('connected_slaves') ?? 0),
    replicasToWrite: replicasToWrite === null ? null : Number(replicasToWrite),
    clockSkew: await readClockSkew(redis),
  };
}

async function readClockSkew(redis: RedisPort): Promise<number> {
  const sentAt = Date.now();
  const [reply] = await redis.pipeline([['TIME']]);
  const now = (sentAt + Date.now()) / 2000;
  return Array.isArray(reply) ? now - Number(reply[0]) - Number(reply[1]) / 1e6 : 0;
}

/** Reads a server setting. Returns null if the user lacks permission or the server has no CONFIG command. */
async function readSetting(redis: RedisPort, name: string): Promise<string | null> {
  const [reply] = await redis.pipeline([['CONFIG', 'GET', name]]);
  const value: unknown = Array.isArray(reply) ? reply[1] : undefined;
  return typeof value === 'string' ? value : null;
}

export function serverFindings(facts: ServerFacts): Finding[] {
  const { url, stores, info } = facts;
  try {
    checkServer(info, url);
  } catch (error) {
    if (error instanceof ConfigError) return [loses(error.message)];
    throw error;
  }
  if (info.role === 'replica') {
    return [
      loses(`${url} is a read-only replica and cannot store ${stores}: connect to the master, or through Sentinel`),
    ];
  }
  if (info.version === null) {
    const text = `Cannot check whether ${url} may lose ${stores}, because INFO is disabled (rename-command) or not permitted: grant the user +info`;
    return [surprises(text)];
  }
  return [...persistenceFindings(facts), ...replicaFindings(facts), ...clockFindings(facts)];
}

function persistenceFindings({ url, stores, persistence, hasFailedToSave }: ServerFacts): Finding[] {
  const fix = 'set appendonly to yes';
  if (hasFailedToSave) {
    return [
      delays(`${url} could not write to its disk, and may reject all ${stores} until it can: free up disk space`),
    ];
  }
  if (persistence === 'none') {
    const text = `${url} writes nothing to its disk, so a restart loses all ${stores} in it: ${fix}`;
    return [stores === 'tasks' ? loses(text) : surprises(text)];
  }
  if (persistence !== 'snapshots') return [];
  return [surprises(`${url} writes snapshots only, so a crash loses the ${stores} since the last one: ${fix}`)];
}

function replicaFindings({ url, stores, replicas, replicasToWrite }: ServerFacts): Finding[] {
  if (replicas === 0 || replicasToWrite !== 0) return [];
  return [
    surprises(
      `${url} accepts ${stores} even while its replicas are disconnected, and a failover loses them: set min-replicas-to-write to 1`,
    ),
  ];
}

function clockFindings({ url, clockSkew }: ServerFacts): Finding[] {
  if (Math.abs(clockSkew) < MAX_CLOCK_SKEW_SECONDS) return [];
  const direction = clockSkew > 0 ? 'ahead of' : 'behind';
  return [
    surprises(
      `the clock of this machine is ${Math.round(Math.abs(clockSkew))} s ${direction} that of ${url}: tasks with an ETA, a countdown or an expiry start at a wrong time, or are dropped. Synchronize both clocks with NTP`,
    ),
  ];
}
