/**
 * Stores a client's revokes in Redis before they are broadcast. They then also apply to workers that start later, and
 * Lua scripts see them immediately. In Celery, a revoke is lost if no worker receives it.
 */
import { EvictionWarning, type RevokedStore, type Terminate } from '../../broker/control/revoked-store.ts';
import { BrokerConnectionError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { LimitedSet } from '../../util/values/limited-set.ts';
import { listOf } from '../../util/values/objects.ts';
import type { Address } from './pidbox.ts';

type Args = Readonly<Record<string, unknown>>;

export interface RevokedPorts {
  /** Returns the store, or undefined if `celeriac_revoked_store` is off. */
  readonly store: () => RevokedStore | undefined;
  /** Returns `worker_revokes_max`. */
  readonly maxSize: () => number;
  readonly logger: () => Logger;
}

export class Revoked {
  readonly #ports: RevokedPorts;
  /**
   * Task ids that this process revoked in the last minute. They cover the time until the revoke has reached the
   * workers.
   */
  readonly #recent = new LimitedSet(1000, 60, () => performance.now() / 1000);
  readonly #evictions = new EvictionWarning();

  constructor(ports: RevokedPorts) {
    this.#ports = ports;
  }

  /** True if this process recently revoked the task. */
  has(id: string): boolean {
    return this.#recent.has(id);
  }

  /**
   * Stores the task ids or stamps that a remote control command revokes on all workers, and its terminates. Does nothing
   * for other commands.
   * @throws BrokerConnectionError if Redis is unreachable
   */
  async keep(method: string, args: Args, address: Address, exchange: string): Promise<void> {
    const isForAll = !address.destination?.length && address.pattern === null;
    const { ids, stamps } = isForAll ? targetsOf(method, args) : { ids: [], stamps: [] };
    const terminates = terminatesOf(method, args, address, exchange);
    for (const id of ids) this.#recent.add(id);
    if (ids.length + stamps.length + terminates.length === 0) return;
    const { store, maxSize, logger } = this.#ports;
    try {
      // Without the store, only the workers keep the ids, and no more of them.
      let evicted = (await store()?.storeIds(ids.map((id) => [id, 0]))) ?? new Set(ids).size - maxSize();
      for (const [name, values] of stamps) evicted += (await store()?.storeStamps(name, listOf(values))) ?? 0;
      this.#evictions.note(evicted, logger());
      await store()?.storeTerminates(terminates);
    } catch (error) {
      if (error instanceof BrokerConnectionError) throw error;
      logger().warn(`This revoke reaches only the running workers, because Redis did not store it: ${String(error)}`);
    }
  }
}

/** Returns the terminates in a remote control command. */
export function terminatesOf(method: string, args: Args, address: Address, exchange: string): Terminate[] {
  if (method !== 'terminate' && args['terminate'] !== true && args['terminate'] !== 1) return [];
  const { ids, stamps } = targetsOf(method, args);
  const { pattern, matcher } = address;
  const destination = address.destination?.length ? address.destination : null;
  const pairs = stamps.flatMap(([name, values]) => listOf(values).map((value) => [name, idString(value)] as const));
  const signal = args['signal'] ?? null;
  return [...ids, ...pairs].map((target) => ({ target, signal, exchange, destination, pattern, matcher }));
}

function targetsOf(method: string, args: Args): { ids: string[]; stamps: ReturnType<typeof stampsOf> } {
  const isById = method === 'revoke' || method === 'terminate';
  return {
    ids: isById ? listOf(args['task_id']).map((id) => String(idString(id))) : [],
    stamps: method === 'revoke_by_stamped_headers' ? stampsOf(args['headers']) : [],
  };
}

/** Converts stamped headers to name-value pairs. They are an object, or a list of `name=value` strings from the CLI. */
function stampsOf(headers: unknown): (readonly [name: string, values: unknown])[] {
  if (Array.isArray(headers))
    return headers.map((text) => String(text).split('=')).map(([name = '', value]) => [name, value]);
  return Object.entries(headers ?? {});
}
