/**
 * LRU cache of successful results (`result_cache_max`), which avoids reading them from the backend again.
 * Counterpart: Backend._cache of celery/backends/base.py, 5.6.3.
 */
import type { TaskMeta } from '../protocol/result-meta.ts';
import { SUCCESS } from '../protocol/states.ts';

export class MetaCache {
  readonly #max: number;
  /** Ordered from least to most recently used. */
  readonly #metas = new Map<string, TaskMeta>();

  /** @param max - maximum number of entries. 0 means unlimited, and a negative number disables the cache. */
  constructor(max: number) {
    this.#max = max;
  }

  get(taskId: string): TaskMeta | undefined {
    const meta = this.#metas.get(taskId);
    if (meta !== undefined) this.put(taskId, meta);
    return meta;
  }

  /** Caches `meta` if its state is SUCCESS, and returns it. */
  put(taskId: string, meta: TaskMeta): TaskMeta {
    // Only SUCCESS is cached, because any other state can still change.
    if (this.#max < 0 || meta.status !== SUCCESS) return meta;
    this.#metas.delete(taskId);
    this.#metas.set(taskId, meta);
    const [oldest] = this.#metas.keys();
    if (this.#max > 0 && this.#metas.size > this.#max && oldest !== undefined) this.#metas.delete(oldest);
    return meta;
  }

  forget(taskId: string): void {
    this.#metas.delete(taskId);
  }
}
