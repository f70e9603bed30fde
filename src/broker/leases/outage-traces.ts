/**
 * Finds an outage that this process has not seen, from what each renewal records (lua/lease.lua). All times are Unix
 * seconds by Redis' clock.
 *
 * | outage              | trace                                               | counts as ended             |
 * | ------------------- | --------------------------------------------------- | --------------------------- |
 * | restart             | the last renewal is older than the server           | when the data was loaded    |
 * | failover            | another server took the last renewal                | when a reader first noticed |
 * | frozen, unreachable | a peer that fell silent at the same time is back    | when that peer came back    |
 */
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { SET_MEMBER_FIELD } from './scripts.ts';
import { sentAtMs } from '../base/delivery-tag.ts';

interface Server {
  readonly id: string;
  readonly startedAt: number;
  readonly loadedAt: number;
  /** When this process first saw the server. */
  readonly seenAt: number;
}

interface Renewal {
  readonly instance: string;
  readonly at: number;
  readonly leaseSeconds: number;
  /** Empty if the process may not run INFO, or the trace has an earlier format. */
  readonly serverId: string;
  /** The start and end of the last period in which the process let its lease expire. */
  readonly gap: readonly number[];
  /** The id of a server that has taken over, and the time at which a reader noticed that. */
  readonly failover: readonly string[];
}

/** The uptime includes the loading of the data, whose duration Redis does not report. This is a low estimate. */
const LOADED_BYTES_PER_SECOND = 20e6;
/** Without a server id, a lease that is this much older than the server is taken for a leftover, as in a backup. */
const MAX_RESTART_SECONDS = 900;
const FIELDS = ['renewed', 'lease', 'server', 'gap', 'failover'];

export class OutageTraces {
  readonly #redis: RedisPort;
  /** Null if INFO is not available. */
  #server: Server | null = null;

  constructor(redis: RedisPort) {
    this.#redis = redis;
  }

  /**
   * Returns the end of the last outage since which some process has not renewed its lease, or -Infinity.
   *
   * @param ends - the end of each instance's lease
   */
  async read(
    keys: BrokerKeys,
    ends: ReadonlyMap<string, number>,
    now: number,
    defaultLeaseSeconds: number,
  ): Promise<{ outageEnd: number; leaseLengths: Map<string, number>; withServerId: Set<string> }> {
    const [server, memory, ...records] = await this.#redis.pipeline([
      ['INFO', 'server'],
      ['INFO', 'memory'],
      ...[...ends.keys()].map((instance) => ['HMGET', keys.member(instance), ...FIELDS] as const),
    ]);
    this.#noteServer(`${String(server)}\n${String(memory)}`, now);
    const renewals = [...ends].map(([instance, end], i): Renewal => {
      const [at, lease, serverId, gap, failover] = Array.isArray(records[i]) ? (records[i] as (string | null)[]) : [];
      const leaseSeconds = Number(lease ?? defaultLeaseSeconds);
      return {
        instance,
        at: Number(at ?? Math.max(createdAt(instance) || 0, end - leaseSeconds)),
        leaseSeconds,
        serverId: serverId ?? '',
        gap: gap?.split(' ').map(Number) ?? [],
        failover: failover?.split(' ') ?? [],
      };
    });
    // A process that has renewed since `ends` was read has overwritten its trace, and must not be called dead.
    const returns = renewals.map((own) =>
      (ends.get(own.instance) ?? 0) <= now && (own.gap[1] ?? 0) >= now ? now : peerReturn(own, renewals),
    );
    const changes = await Promise.all(renewals.map((renewal) => this.#serverChange(keys, renewal)));
    return {
      outageEnd: Math.max(...changes, ...returns),
      withServerId: new Set(renewals.filter(({ serverId }) => serverId !== '').map(({ instance }) => instance)),
      leaseLengths: new Map(renewals.map(({ instance, leaseSeconds }) => [instance, leaseSeconds])),
    };
  }

  /** Returns true if the server started after `since` and after the instance, whose registration it may have lost. */
  hasRestartedUnder(instance: string, since: number, aliveAt = createdAt(instance)): boolean {
    return this.#server !== null && this.#server.loadedAt > since && aliveAt < this.#server.startedAt - 1;
  }

  #noteServer(info: string, now: number): void {
    const field = (name: string): string | undefined => new RegExp(`^${name}:(\\w+)`, 'mu').exec(info)?.[1];
    const id = field('run_id') ?? '';
    const startedAt = now - Number(field('uptime_in_seconds'));
    if (Number.isNaN(startedAt) || (id !== '' && id === this.#server?.id)) return;
    const loadedAt = Math.min(now, startedAt + 1 + Number(field('used_memory') ?? 0) / LOADED_BYTES_PER_SECOND);
    this.#server = { id, startedAt, loadedAt, seenAt: now };
  }

  /** Returns when this server took over from the one that got the renewal, or -Infinity if they are the same. */
  async #serverChange(keys: BrokerKeys, { instance, at, serverId, failover }: Renewal): Promise<number> {
    const server = this.#server;
    if (server === null) return -Infinity;
    const age = server.startedAt - at;
    if (serverId === '') return age > 1 && age < MAX_RESTART_SECONDS ? server.loadedAt : -Infinity;
    if (serverId === server.id) return -Infinity;
    if (age > 0) return server.loadedAt;
    // Redis does not report when it was promoted. The first reader stores a time, so that short-lived ones reach `dead`.
    if (failover[0] === server.id) return Number(failover[1]);
    try {
      await SET_MEMBER_FIELD.run(this.#redis, keys, keys.member(instance), 'failover', `${server.id} ${server.seenAt}`);
    } catch (error) {
      // A user who may only read counts from its own first sight of the server.
      if (!(error instanceof RedisReplyError)) throw error;
    }
    return server.seenAt;
  }
}

/** Returns when the last peer came back that fell silent together with this process, or -Infinity. */
function peerReturn({ at, leaseSeconds }: Renewal, peers: readonly Renewal[]): number {
  return Math.max(
    ...peers.map(({ gap: [from = 0, to = 0] }) => (to > at && Math.abs(from - at) <= leaseSeconds ? to : -Infinity)),
  );
}

/** Returns the time in an instance's id, a UUID of version 7, or NaN. */
function createdAt(instance: string): number {
  return (sentAtMs(instance) ?? Number.NaN) / 1000;
}
