/**
 * Keeps what Redis records under this worker's id in line with what the worker uses. Peers clean up only after a dead
 * worker. So if Redis loses its last writes, or a reply is lost, only the worker itself can tell that a record is stale
 * or missing. Each kind of resource that lives as long as its worker registers here.
 */

/** A kind of resource. Its ids are opaque to the reconciler. */
export interface OwnedResources {
  /** Returns the ids that this worker uses now. */
  inUse(): Iterable<string>;
  /**
   * Returns the ids that Redis records under `instance`. A kind without an index may return only a part of them.
   * @param expected - ids that must be returned if they are recorded
   */
  recorded(instance: string, expected: readonly string[]): Promise<readonly string[]>;
  /** Called with ids that are recorded, but not in use. */
  onStale(instance: string, ids: readonly string[]): Promise<void> | void;
  /** Called with ids that are in use, but not recorded. */
  onMissing?(instance: string, ids: readonly string[]): Promise<void> | void;
}

export class Reconciler {
  readonly #instance: () => string;
  /** For each kind, the ids that were recorded but not in use at the last check. */
  readonly #unused = new Map<OwnedResources, ReadonlySet<string>>();

  constructor(instance: () => string) {
    this.#instance = instance;
  }

  add(resources: OwnedResources): void {
    this.#unused.set(resources, new Set());
  }

  /**
   * Checks every kind, even if one fails. Call it periodically. An id is stale only if two checks in a row find it
   * unused, because the reply that grants it, or the call that releases it, may be on its way.
   */
  async check(): Promise<void> {
    const checks = [...this.#unused].map(([resources, unused]) => this.#check(resources, unused));
    for (const result of await Promise.allSettled(checks)) if (result.status === 'rejected') throw result.reason;
  }

  async #check(resources: OwnedResources, unusedBefore: ReadonlySet<string>): Promise<void> {
    const instance = this.#instance();
    const usedBefore = new Set(resources.inUse());
    const recorded = new Set(await resources.recorded(instance, [...usedBefore, ...unusedBefore]));
    const used = new Set(resources.inUse());
    const unused = [...recorded].filter((id) => !used.has(id) && !usedBefore.has(id));
    this.#unused.set(resources, new Set(unused));
    const stale = unused.filter((id) => unusedBefore.has(id));
    const missing = [...usedBefore].filter((id) => used.has(id) && !recorded.has(id));
    await Promise.all([
      stale.length > 0 ? resources.onStale(instance, stale) : undefined,
      missing.length > 0 ? resources.onMissing?.(instance, missing) : undefined,
    ]);
  }
}
