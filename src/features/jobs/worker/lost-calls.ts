/**
 * Finds the calls that will never have an outcome, so that their parents do not wait forever. A call without a timeout is
 * *lost* if `result_expires` has passed since its send, and two checks in a row find neither a state nor a message. One
 * check would not do, because a Python worker shows nothing of a task that it is running.
 */
import { Places } from '../../../broker/places/places.ts';
import type { TaskMeta } from '../../../protocol/result-meta.ts';
import { PENDING } from '../../../protocol/states.ts';
import type { LossCheck } from '../../../protocol/waits.ts';
import { Chunker } from '../../../util/async/chunker.ts';
import type { Parts } from '../../../worker/parts.ts';

type Ports = Pick<Parts, 'broker' | 'channel' | 'config'>;

interface Search {
  readonly ids: readonly string[];
  readonly queues: readonly string[];
}

const MAX_CONFIRM_MS = 3_600_000;
const MAX_SEARCHES = 1000;

export class LostCalls {
  readonly #ports: Ports;
  /** A search reads whole queues, so the tasks that fall due together share one. */
  readonly #searches = new Chunker({
    maxItems: MAX_SEARCHES,
    maxInFlight: 1,
    run: (all: Search[]) => this.#missing(all),
  });

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  /** Returns the next check, which is due at once if it names lost calls. @param metas - the states of `calls` */
  async check(last: LossCheck, calls: readonly string[], metas: readonly (TaskMeta | Error)[]): Promise<LossCheck> {
    const { queues } = last;
    const lifetimeMs = (this.#ports.config.resultExpires ?? 0) * 1000 || MAX_CONFIRM_MS;
    const ids = calls.filter((_, i) => !(metas[i] instanceof Error) && metas[i]?.status === PENDING);
    const missing = ids.length === 0 ? [] : await this.#searches.add({ ids, queues });
    const before = new Set(last.missing);
    const lost = missing.filter((id) => before.has(id));
    if (lost.length > 0) return { atMs: Date.now(), queues, lost };
    if (missing.length === 0) return { atMs: Date.now() + lifetimeMs, queues };
    return { atMs: Date.now() + Math.min(lifetimeMs / 2, MAX_CONFIRM_MS), queues, missing };
  }

  async #missing(searches: readonly Search[]): Promise<string[][]> {
    const { broker, channel } = this.#ports;
    const queues = [...new Set(searches.flatMap((search) => search.queues))];
    const wanted = searches.flatMap(({ ids }) => ids);
    const { found } = await new Places(channel.redis, broker).find(wanted, { queues, otherQueues: true });
    const alive = new Set(found.flatMap(({ place, taskId }) => (place === 'dead-letter' ? [] : taskId)));
    return searches.map(({ ids }) => ids.filter((id) => !alive.has(id)));
  }
}
