/**
 * Tracks the permits of one worker. A permit records what a task has acquired from limits (lua/permits.lua). In memory,
 * a permit is identified as `<instance>/<name>`, because a worker that loses its lease continues as a new instance.
 */
import type { AnsweredCalls } from '../broker/holding/idempotent-calls.ts';
import type { PlaceSettings } from '../broker/places/place.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { Gathering } from '../util/async/coalescer.ts';
import { abandonedPlaces } from './retained-permits.ts';
import { FREE_KEPT, GIVE_BACK_SLOTS, type SlotReturn } from './scripts.ts';

export interface SlotsOptions {
  readonly redis: RedisPort;
  readonly settings: PlaceSettings;
  readonly calls: AnsweredCalls;
  readonly instance: () => string;
  readonly queues: () => readonly string[];
  /** Called when wait lists have opened in the given queues. The queue names are escaped as in Redis keys. */
  readonly opened: (lineNames: readonly string[]) => void;
  /** Called when other workers considered this worker dead and have released these permits. */
  readonly lost: (slots: ReadonlySet<string>) => void;
}

export type Use = Omit<SlotReturn, 'name'>;

interface Returning {
  readonly slot: string;
  readonly use: Use;
  readonly done: (() => void) | undefined;
}

const MAX_BATCH = 200;

export class Slots {
  readonly #options: SlotsOptions;
  readonly #returns = new Gathering<Returning>(MAX_BATCH, (batch) => this.#giveBackAll(batch));
  /** The permits that requests in this worker currently use. */
  readonly #inUse = new Set<string>();
  /** Names of the permits that existed in Redis at the last check, but were unknown to this worker. */
  #unknown: ReadonlySet<string> = new Set();

  constructor(options: SlotsOptions) {
    this.#options = options;
  }

  /** Registers a permit that a request has acquired. */
  add(slot: string): void {
    if (slot !== '') this.#inUse.add(slot);
  }

  giveBack(slot: string, use: Use, done?: () => void): void {
    this.#inUse.delete(slot);
    this.#returns.add({ slot, use, done });
  }

  /** Releases a permit, and resolves when Redis has processed the release. */
  giveBackNow(slot: string, use: Use): Promise<void> {
    return new Promise((resolve) => this.giveBack(slot, use, resolve));
  }

  /** Releases the permit that a task has retained for `keepOrder`, if it has one. */
  async freeKept(id: string, since: string | null = null): Promise<void> {
    const { redis, settings, calls, opened } = this.#options;
    opened(await calls.persist('release a retained permit', () => FREE_KEPT.run(redis, settings.keys, id, since)));
  }

  /**
   * Releases the permits of dead workers and of tasks whose message no longer exists. Also reconciles this worker's
   * permits with those in Redis.
   */
  async tidy(): Promise<void> {
    const { redis, settings, instance, queues } = this.#options;
    const owners = (await redis.command('SMEMBERS', settings.keys.slotOwners)) as string[];
    for (const owner of owners) if (owner !== instance()) await this.#empty(owner, true);
    await this.#compare(instance());
    for (const { id, since } of await abandonedPlaces(redis, settings, queues())) await this.freeKept(id, since);
  }

  /** Releases all remaining permits. Called at shutdown, when no tasks are running anymore. */
  async close(): Promise<void> {
    const { redis, settings, instance } = this.#options;
    await this.#returns.idle();
    await this.#empty(instance(), false);
    await redis.command('SREM', settings.keys.slotOwners, instance());
  }

  async #compare(instance: string): Promise<void> {
    const { redis, settings, lost } = this.#options;
    const before = [...this.#inUse];
    const names = (await redis.command('HKEYS', settings.keys.slots(instance))) as string[];
    const stored = new Set(names.map((name) => slotOf(instance, name)));
    const gone = new Set(before.filter((slot) => this.#inUse.has(slot) && !stored.has(slot)));
    for (const slot of gone) this.#inUse.delete(slot);
    if (gone.size > 0) lost(gone);
    // Release permits that were unknown in two consecutive checks. Either the reply that granted them was lost, or
    // their message was rejected.
    const unknown = new Set(names.filter((name) => !this.#inUse.has(slotOf(instance, name))));
    const unused = [...unknown].filter((name) => this.#unknown.has(name)).slice(0, MAX_BATCH);
    this.#unknown = unknown;
    const returns = unused.map((name) => ({ name, hasRun: false, comesAgain: true }));
    if (returns.length > 0) await this.#giveBackOf(instance, returns, false);
  }

  async #giveBackAll(batch: readonly Returning[]): Promise<void> {
    const byInstance = new Map<string, SlotReturn[]>();
    for (const { slot, use } of batch) {
      const [instance = '', name = ''] = slot.split('/');
      const returns = byInstance.get(instance) ?? [];
      byInstance.set(instance, returns);
      returns.push({ name, ...use });
    }
    try {
      for (const [instance, returns] of byInstance) await this.#giveBackOf(instance, returns, false);
    } catch {
      // The next maintenance run releases these permits, in this worker or, if it has exited, in another one.
    }
    for (const { done } of batch) done?.();
  }

  async #empty(instance: string, mustBeDead: boolean): Promise<void> {
    while ((await this.#giveBackOf(instance, [], mustBeDead)) > 0);
  }

  /**
   * Releases permits of an instance. Returns the number of its remaining permits, or -1 if `mustBeDead` is set and the
   * instance is alive.
   */
  async #giveBackOf(instance: string, returns: readonly SlotReturn[], mustBeDead: boolean): Promise<number> {
    const { redis, settings, calls } = this.#options;
    const { left, opened } = await calls.persist('release permits', () =>
      GIVE_BACK_SLOTS.run(redis, settings.keys, instance, returns, mustBeDead),
    );
    this.#options.opened(opened);
    return left;
  }
}

/**
 * Returns the in-memory id of a permit. An empty name means that the task started without a permit, and yields an empty
 * id.
 */
export function slotOf(instance: string, name: string): string {
  return name === '' ? '' : `${instance}/${name}`;
}
