/**
 * Stores a client's revokes in Redis before they are broadcast. They then also apply to workers that start later, and
 * Lua scripts see them immediately. In Celery, a revoke is lost if no worker receives it.
 */
import { EvictionWarning, type RevokedStore } from '../../broker/control/revoked-store.ts';
import { BrokerConnectionError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { LimitedSet } from '../../util/values/limited-set.ts';
import { listOf } from '../../util/values/objects.ts';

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
   * Stores the task ids or stamps that a remote control command revokes. Does nothing for other commands.
   * @throws BrokerConnectionError if Redis is unreachable
   */
  async keep(method: string, args: Readonly<Record<string, unknown>>): Promise<void> {
    const ids = method === 'revoke' || method === 'terminate' ? listOf(args['task_id']).map(String) : [];
    const stamps = method === 'revoke_by_stamped_headers' ? stampsOf(args['headers']) : [];
    for (const id of ids) this.#recent.add(id);
    if (ids.length + stamps.length === 0) return;
    const { store, maxSize, logger } = this.#ports;
    try {
      // Without the store, only the workers keep the ids, and no more of them.
      let evicted = (await store()?.storeIds(ids.map((id) => [id, 0]))) ?? new Set(ids).size - maxSize();
      for (const [name, values] of stamps) evicted += (await store()?.storeStamps(name, listOf(values))) ?? 0;
      this.#evictions.note(evicted, logger());
    } catch (error) {
      if (error instanceof BrokerConnectionError) throw error;
      logger().warn(`This revoke reaches only the running workers, because Redis did not store it: ${String(error)}`);
    }
  }
}

/** Converts stamped headers to name-value pairs. They are an object, or a list of `name=value` strings from the CLI. */
function stampsOf(headers: unknown): (readonly [name: string, values: unknown])[] {
  if (Array.isArray(headers))
    return headers.map((text) => String(text).split('=')).map(([name = '', value]) => [name, value]);
  return Object.entries(headers ?? {});
}
