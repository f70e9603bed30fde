/**
 * Tracks the permits of one worker. A permit is one task's share of its concurrency and rate limits (lua/permits.lua).
 * In memory, a permit is identified as `<instance id>/<name>`, because a worker that was wrongly considered dead
 * continues under a new instance id.
 */
import { Leases } from '../../../broker/leases/leases.ts';
import type { OwnedResources } from '../../../broker/leases/reconciler.ts';
import type { Channel } from '../../../broker/channel.ts';
import type { IdempotentCalls } from '../../../broker/holding/idempotent-calls.ts';
import type { PlaceSettings } from '../../../broker/places/place.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { Coalescer } from '../../../util/async/coalescer.ts';
import { LimitedSet } from '../../../util/values/limited-set.ts';
import type { Idleness } from './idleness.ts';
import { abandonedPermits, type JobLookup } from './retained-permits.ts';
import {
  PERMIT_COVERS,
  POSTPONE_RATE,
  RELEASE_RETAINED,
  RELEASE_PERMITS,
  RESTORE_PERMIT,
  type LostPermit,
  type PermitRelease,
  type Restoration,
} from './scripts.ts';
import { admissionKeys } from '../keys.ts';

export interface PermitsOptions {
  readonly redis: RedisPort;
  readonly settings: PlaceSettings;
  readonly calls: IdempotentCalls;
  readonly channel: Pick<Channel, 'instance' | 'queues'>;
  readonly currentJob: JobLookup;
  readonly idleness: Idleness;
  /**
   * Called when released permits may let waiting messages of these queues start. The queue names are escaped as in
   * Redis keys.
   */
  readonly opened: (escapedQueues: readonly string[]) => void;
  /** Asks for a poll of the wait lists, which may call `releaseWith`. Returns false if that is not worthwhile. */
  readonly requestPoll: () => boolean;
  /**
   * Called when other workers considered this worker dead and have released these permits, or Redis has lost them. Each
   * check reports them again, until they are restored or released.
   */
  readonly lost: (permits: ReadonlySet<string>) => void;
}

export type PermitUsage = Omit<PermitRelease, 'name'>;

interface PendingRelease {
  readonly permit: string;
  readonly use: PermitUsage;
  readonly done?: (() => void) | undefined;
  readonly mayHandOn?: boolean;
}

/** Releases that a poll of the wait lists may include in its script call. */
interface Offer {
  readonly instance: string;
  readonly releases: readonly PendingRelease[];
  /** Set once a poll has included them. Resolves to false if its call has failed. */
  isReleased?: Promise<boolean>;
}

const MAX_CHUNK = 200;
const MAX_STALE = 10_000;

export class Permits implements OwnedResources {
  readonly #options: PermitsOptions;
  readonly #releases = new Coalescer<PendingRelease>(MAX_CHUNK, (chunk) => this.#releaseChunk(chunk));
  /** IDs of the permits (shares of a limit) that tasks in this worker currently use. */
  readonly #inUse = new Set<string>();
  /** IDs of the last permits that were released as stale. The message of one may still be on its way to the gate. */
  readonly #stale = new LimitedSet(MAX_STALE, Infinity, () => 0);
  #offer: Offer | undefined;

  constructor(options: PermitsOptions) {
    this.#options = options;
  }

  /**
   * Records that a task in this worker uses a permit that Redis has granted. Returns false if the task took so long to
   * get here that the permit was released as stale. It must then ask again.
   */
  claim(permit: string): boolean {
    if (this.#stale.has(permit)) return false;
    if (permit !== '') this.#inUse.add(permit);
    this.#options.idleness.end();
    return true;
  }

  get areInUse(): boolean {
    return this.#inUse.size > 0;
  }

  /** Returns true if the permit counts against each of these limit keys that restricts anything. */
  covers(permit: string, limitKeys: readonly string[]): Promise<boolean> {
    const { redis, settings, calls } = this.#options;
    const [instance = '', name = ''] = permit.split('/');
    return calls.retry('check a permit', () => PERMIT_COVERS.run(redis, settings.keys, instance, name, limitKeys));
  }

  /** Records the lost permit of a running task again, under this worker's present instance. */
  async restore(holder: { permit: string | null }, lost: LostPermit): Promise<Restoration> {
    const { redis, settings, calls, channel } = this.#options;
    const { instance } = channel;
    const permit = holder.permit ?? '';
    const [owner, name] = [permitOwner(permit), permitName(permit)];
    const restoration = await calls.retry('restore a permit', () =>
      RESTORE_PERMIT.run(redis, settings.keys, instance, { ...lost, owner, name }),
    );
    if (restoration === 'taken' || restoration === 'no-lease') return restoration;
    const restored = permitId(instance, name);
    // The task may have ended during the call, and released only the former permit.
    if (holder.permit === null) this.release(restored, { hasRun: true, comesAgain: false });
    else {
      this.#inUse.delete(permit);
      this.#inUse.add((holder.permit = restored));
    }
    return restoration;
  }

  /** Postpones the next permit of the last of these limit keys that has a rate. Returns false if none has one. */
  postpone(limitKeys: readonly string[], seconds: number): Promise<boolean> {
    const { redis, settings, calls } = this.#options;
    return calls.retry('postpone a limit', () => POSTPONE_RATE.run(redis, settings.keys, limitKeys, seconds));
  }

  release(permit: string, use: PermitUsage, done?: () => void): void {
    this.#inUse.delete(permit);
    this.#releases.add({ permit, use, done });
  }

  /**
   * Releases the permit of a task that has run and will not be delivered again. If the fetcher can poll the wait lists
   * at once, one script call releases the permit and takes the next message.
   */
  handOn(permit: string): void {
    this.#inUse.delete(permit);
    this.#releases.add({ permit, use: { hasRun: true, comesAgain: false }, mayHandOn: true });
  }

  /** Runs a poll of the wait lists, and passes it the names of the permits that its script must release first. */
  releaseWith<T>(instance: string, poll: (names: readonly string[] | undefined) => Promise<T>): Promise<T> {
    const offer = this.#offer;
    if (offer?.instance !== instance) return poll(undefined);
    this.#offer = undefined;
    const polling = poll(offer.releases.map(({ permit }) => permitName(permit)));
    offer.isReleased = polling.then(
      () => true,
      () => false,
    );
    return polling;
  }

  /** Releases a permit, and resolves when Redis has processed the release. */
  releaseAndWait(permit: string, use: PermitUsage): Promise<void> {
    return new Promise((resolve) => this.release(permit, use, resolve));
  }

  /** Releases the share of a limit that a `keepOrder` task has kept between attempts, if any. */
  async releaseRetained(id: string, since: string | null = null): Promise<void> {
    const { redis, settings, calls, opened } = this.#options;
    opened(await calls.retry('release a retained permit', () => RELEASE_RETAINED.run(redis, settings.keys, id, since)));
  }

  /** Releases the permits of dead workers and of tasks whose message no longer exists. */
  async maintain(): Promise<void> {
    const { redis, settings, channel, currentJob } = this.#options;
    const owners = (await redis.command('SMEMBERS', admissionKeys.permitOwners(settings.keys))) as string[];
    for (const owner of owners)
      if (owner !== channel.instance && Leases.of(redis).areTrusted()) await this.#releaseAll(owner, true);
    for (const { id, since } of await abandonedPermits(redis, settings, channel.queues, currentJob))
      await this.releaseRetained(id, since);
  }

  /** Releases all remaining permits. Called at shutdown, when no tasks are running anymore. */
  async close(): Promise<void> {
    const { redis, settings, channel } = this.#options;
    await this.#releases.idle();
    await this.#releaseAll(channel.instance, false);
    await redis.command('SREM', admissionKeys.permitOwners(settings.keys), channel.instance);
  }

  inUse(): Iterable<string> {
    return this.#inUse;
  }

  async recorded(instance: string, expected: readonly string[]): Promise<string[]> {
    const { redis, settings, idleness } = this.#options;
    if (idleness.skipsMaintenance && expected.length === 0) return [];
    const names = (await redis.command('HKEYS', admissionKeys.permits(settings.keys, instance))) as string[];
    if (names.length > 0) idleness.end();
    return names.map((name) => permitId(instance, name));
  }

  async onStale(_instance: string, permits: readonly string[]): Promise<void> {
    for (const permit of permits) this.#stale.add(permit);
    await Promise.all(permits.map((permit) => this.releaseAndWait(permit, { hasRun: false, comesAgain: true })));
  }

  onMissing(_instance: string, permits: readonly string[]): void {
    this.#options.lost(new Set(permits));
  }

  /**
   * Offers releases to the fetcher for one turn of the event loop. A fetcher that is busy, stopped or failing therefore
   * never holds up a release.
   */
  async #releaseChunk(chunk: readonly PendingRelease[]): Promise<void> {
    const { channel, requestPoll } = this.#options;
    const { instance } = channel;
    const isOffered = ({ permit, mayHandOn }: PendingRelease): boolean =>
      mayHandOn === true && permit.startsWith(`${instance}/`);
    const offer: Offer = { instance, releases: chunk.filter(isOffered) };
    this.#offer = offer;
    if (offer.releases.length > 0 && requestPoll()) await new Promise(setImmediate);
    this.#offer = undefined;
    if (offer.isReleased === undefined) return this.#releaseAlone(chunk);
    await this.#releaseAlone(chunk.filter((release) => !isOffered(release)));
    if (!(await offer.isReleased)) await this.#releaseAlone(offer.releases);
  }

  async #releaseAlone(chunk: readonly PendingRelease[]): Promise<void> {
    try {
      for (const [instance, own] of Map.groupBy(chunk, ({ permit }) => permitOwner(permit))) {
        const releases = own.map(({ permit, use }) => ({ name: permitName(permit), ...use }));
        await this.#releaseFor(instance, releases, false);
      }
    } catch {
      // The release failed, so Redis still counts these tasks against their limits. The error can be ignored: the
      // reconciler releases leftover permits or, if this worker has exited, another worker's `maintain` does.
    }
    for (const { done } of chunk) done?.();
  }

  async #releaseAll(instance: string, mustBeDead: boolean): Promise<void> {
    while ((await this.#releaseFor(instance, [], mustBeDead)) > 0);
  }

  /**
   * Releases permits of the worker process with the id `instance`. Returns the number of its remaining permits, or -1
   * if `mustBeDead` is set and that process is alive.
   */
  async #releaseFor(instance: string, releases: readonly PermitRelease[], mustBeDead: boolean): Promise<number> {
    const { redis, settings, calls } = this.#options;
    const { left, opened } = await calls.retry('release permits', () =>
      RELEASE_PERMITS.run(redis, settings.keys, instance, releases, mustBeDead),
    );
    this.#options.opened(opened);
    return left;
  }
}

/**
 * Returns the in-memory id of a permit. An empty name means that the task started without a permit, and yields an empty
 * id.
 */
export function permitId(instance: string, name: string): string {
  return name === '' ? '' : `${instance}/${name}`;
}

/** Returns the instance to which the permit with this id was granted. */
export function permitOwner(id: string): string {
  return id.split('/')[0] ?? '';
}

/** Returns the name under which Redis stores the permit with this id. */
export function permitName(id: string): string {
  return id.split('/')[1] ?? '';
}
