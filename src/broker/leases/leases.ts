/**
 * Decides which celeriac processes are alive. No process can renew its lease during a Redis outage, so an expired lease
 * proves a death only once Redis has been back for the length of that lease. Until then the answer is `unknown`, from
 * which nothing irreversible may follow.
 *
 * An outage is known from this connection's own failures, or from its traces in Redis (outage-traces.ts). A script that
 * acts on a death checks `has_lease` again (lua/membership.lua), because the process may have renewed meanwhile.
 */
import { performance as nodePerformance } from 'node:perf_hooks';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { OutageTraces } from './outage-traces.ts';
import * as reply from '../../redis/scripting/reply.ts';

export type Liveness = 'alive' | 'dead' | 'unknown';

export interface Lease {
  readonly instance: string;
  readonly liveness: Liveness;
  /** Seconds until the process counts as dead, unless it renews its lease. Zero or less if it is dead. */
  readonly secondsLeft: number;
}

export interface LeaseReading {
  /** The registered processes. A dead one stays registered until its messages have been recovered. */
  readonly leases: readonly Lease[];
  /** Also judges a process that is not registered. Just after a restart, it calls no lease from before it dead. */
  readonly livenessOf: (instance: string) => Liveness;
}

/** The default of `celeriac_lease_seconds`. */
const DEFAULT_LEASE_SECONDS = 20;
/** A server that takes this long to reply has not processed renewals either. */
const STALL_MS = 2000;

const byConnection = new WeakMap<RedisPort, Leases>();

export class Leases {
  readonly #redis: RedisPort;
  readonly #traces: OutageTraces;
  #leaseSeconds = DEFAULT_LEASE_SECONDS;
  /** When the last known outage ended, as a `performance.now()` value. */
  #outageEndedAt = -Infinity;
  /** When the last lease that was `unknown` at the latest read is decided. It may be longer than this process's own. */
  #undecidedUntil = -Infinity;
  #isDisconnected = false;
  /** True while Redis rejects this worker's renewals, and so probably those of its peers too. */
  #isRenewalFailing = false;
  #wasSlow = false;
  #hasReadTraces = false;

  private constructor(redis: RedisPort) {
    this.#redis = redis;
    this.#traces = new OutageTraces(redis);
    // There is no listener for `retrying`, because one tells the connection that its failures are being logged.
    redis.on('lost', () => this.disconnected());
    redis.on('ready', () => {
      if (this.#isDisconnected) this.#outageEnded();
      this.#isDisconnected = false;
    });
  }

  /**
   * Returns the connection's only instance, which watches it for outages from the first call on.
   *
   * @param leaseSeconds - this process's setting. It is also assumed for processes that have not recorded theirs.
   */
  static of(redis: RedisPort, leaseSeconds?: number): Leases {
    const leases = byConnection.getOrInsertComputed(redis, () => new Leases(redis));
    if (leaseSeconds !== undefined) leases.#leaseSeconds = leaseSeconds;
    return leases;
  }

  async read(keys: BrokerKeys): Promise<LeaseReading> {
    const { now, ends } = await this.#readEnds(keys);
    const readAt = performance.now();
    let lengths: ReadonlyMap<string, number> | undefined;
    let withServerId: ReadonlySet<string> | undefined;
    if (!this.#hasReadTraces || [...ends.values()].some((end) => end <= now)) {
      const traces = await this.#traces.read(keys, ends, now, this.#leaseSeconds);
      this.#hasReadTraces = true;
      this.#outageEnded(readAt + (traces.outageEnd - now) * 1000);
      ({ leaseLengths: lengths, withServerId } = traces);
    }
    const calmSeconds = this.#calmSeconds(readAt);
    const leases = [...ends].map(([instance, end]): Lease => {
      const secondsLeft = Math.max(end - now, (lengths?.get(instance) ?? this.#leaseSeconds) - calmSeconds);
      if (end > now) return { instance, liveness: 'alive', secondsLeft };
      return { instance, liveness: secondsLeft > 0 ? 'unknown' : 'dead', secondsLeft };
    });
    const undecided = leases.filter(({ liveness }) => liveness === 'unknown');
    this.#undecidedUntil = readAt + Math.max(...undecided.map(({ secondsLeft }) => secondsLeft * 1000));
    const registered = new Map(leases.map(({ instance, liveness }) => [instance, liveness]));
    const livenessOf = (instance: string): Liveness => {
      const liveness = registered.get(instance) ?? (calmSeconds < this.#leaseSeconds ? 'unknown' : 'dead');
      if (liveness !== 'dead' || withServerId?.has(instance) === true) return liveness;
      const since = now - (lengths?.get(instance) ?? this.#leaseSeconds);
      return this.#traces.hasRestartedUnder(instance, since, ends.get(instance)) ? 'unknown' : 'dead';
    };
    return { leases, livenessOf };
  }

  /**
   * Returns true if an expired lease means `dead` at present, for callers that cannot afford a round trip. It knows of
   * an outage before this process started only after one `read`.
   *
   * @param count - the number of lease lengths that must have passed since the last outage
   */
  areTrusted(count = 1): boolean {
    const at = performance.now();
    return at >= this.#undecidedUntil && this.#calmSeconds(at) >= count * this.#leaseSeconds;
  }

  /** Called when the connection is lost, or cannot be opened. */
  disconnected(): void {
    this.#isDisconnected = true;
  }

  /** Called when this process's renewals start failing, and when they succeed again. */
  renewed(isFailing: boolean): void {
    this.#isRenewalFailing = isFailing;
    if (!isFailing) this.#outageEnded();
  }

  #outageEnded(at = performance.now()): void {
    this.#outageEndedAt = Math.max(this.#outageEndedAt, at);
  }

  /** Returns for how long renewals had been possible at the given time. */
  #calmSeconds(at: number): number {
    return this.#isDisconnected || this.#isRenewalFailing ? 0 : (at - this.#outageEndedAt) / 1000;
  }

  /** Returns Redis' time in whole seconds, as the scripts use it, and the end of each lease. */
  async #readEnds(keys: BrokerKeys): Promise<{ now: number; ends: Map<string, number> }> {
    const before = nodePerformance.eventLoopUtilization();
    const [[now], scores] = await Promise.all([
      this.#redis.command('TIME') as Promise<[string]>,
      this.#redis.command('ZRANGE', keys.members, 0, -1, 'WITHSCORES'),
    ]);
    // Neither a busy event loop nor a network that is always slow is an outage. They would prevent recovery forever.
    const isSlow = nodePerformance.eventLoopUtilization(before).idle > STALL_MS;
    if (isSlow && !this.#wasSlow) this.#outageEnded();
    this.#wasSlow = isSlow;
    return { now: Number(now), ends: new Map(reply.pairs(scores).map(([instance, end]) => [instance, Number(end)])) };
  }
}
