/**
 * The slots of one worker: what each of its tasks has taken from limits (lua/permits.lua). In memory a slot is called
 * `<instance>/<name>`, because a worker that loses its lease goes on as another instance.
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
  /** Lines have opened in these queues, which are given as `BrokerKeys.lineName` writes them. */
  readonly opened: (lineNames: readonly string[]) => void;
  /** Other workers took this one for dead, and have freed these slots. */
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
  /** Slots of requests in this worker. */
  readonly #inUse = new Set<string>();
  /** Names that Redis had and this worker did not know, at the last check. */
  #unknown: ReadonlySet<string> = new Set();

  constructor(options: SlotsOptions) {
    this.#options = options;
  }

  /** A request has this slot from now on. */
  add(slot: string): void {
    if (slot !== '') this.#inUse.add(slot);
  }

  giveBack(slot: string, use: Use, done?: () => void): void {
    this.#inUse.delete(slot);
    this.#returns.add({ slot, use, done });
  }

  /** Resolves when Redis has the slot back. */
  giveBackNow(slot: string, use: Use): Promise<void> {
    return new Promise((resolve) => this.giveBack(slot, use, resolve));
  }

  /** Frees the place that a task has kept for `keepOrder`, if it has one. */
  async freeKept(id: string, since: string | null = null): Promise<void> {
    const { redis, settings, calls, opened } = this.#options;
    opened(await calls.persist('free a kept place', () => FREE_KEPT.run(redis, settings.keys, id, since)));
  }

  /** Frees what dead workers and vanished tasks had, and compares this worker's slots with those in Redis. */
  async tidy(): Promise<void> {
    const { redis, settings, instance, queues } = this.#options;
    const owners = (await redis.command('SMEMBERS', settings.keys.slotOwners)) as string[];
    for (const owner of owners) if (owner !== instance()) await this.#empty(owner, true);
    await this.#compare(instance());
    for (const { id, since } of await abandonedPlaces(redis, settings, queues())) await this.freeKept(id, since);
  }

  /** The worker leaves, and none of its tasks runs any more. */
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
    // Unknown twice in a row: the reply that brought the slot was lost, or its message was refused.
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
      // The next `tidy` gives them back: this worker's, or another's if this one has left.
    }
    for (const { done } of batch) done?.();
  }

  async #empty(instance: string, mustBeDead: boolean): Promise<void> {
    while ((await this.#giveBackOf(instance, [], mustBeDead)) > 0);
  }

  /** Returns how many slots the instance still has; -1 if it must be dead and lives. */
  async #giveBackOf(instance: string, returns: readonly SlotReturn[], mustBeDead: boolean): Promise<number> {
    const { redis, settings, calls } = this.#options;
    const { left, opened } = await calls.persist('give back slots', () =>
      GIVE_BACK_SLOTS.run(redis, settings.keys, instance, returns, mustBeDead),
    );
    this.#options.opened(opened);
    return left;
  }
}

/** The name '' stands for a start that has nothing to give back. */
export function slotOf(instance: string, name: string): string {
  return name === '' ? '' : `${instance}/${name}`;
}
