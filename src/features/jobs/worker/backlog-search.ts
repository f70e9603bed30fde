/** Finds out whether the overdue message of a job is only late. A search reads whole queues, so concurrent callers share one. */
import { boundQueues } from '../../../broker/admin/bound-queues.ts';
import type { Found } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';
import { Chunker } from '../../../util/async/chunker.ts';
import type { Parts } from '../../../worker/parts.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { Carrier } from '../store/format/carrier.ts';

export type BacklogPorts = Pick<Parts, 'broker' | 'channel' | 'config'>;

/** A message that waits for the job's own one. */
export interface Waiter {
  readonly request: Request;
  readonly own: Carrier;
  /** The job's carrier. */
  readonly carrier: Carrier;
  /** True if the carrier may have sent its retry or replacement. It then does not show that the job is unfinished. */
  readonly isContinued: boolean;
}

const MAX_WAITERS = 1000;

export class BacklogSearch {
  readonly #ports: BacklogPorts;
  readonly #chunker = new Chunker<Waiter, boolean>({
    maxItems: MAX_WAITERS,
    maxInFlight: 1,
    run: (waiters) => this.#search(waiters),
  });

  constructor(ports: BacklogPorts) {
    this.#ports = ports;
  }

  /** Returns true if the job's carrier, its retry or its replacement is in any queue or worker. */
  hasMessageFor(waiter: Waiter): Promise<boolean> {
    return this.#chunker.add(waiter);
  }

  async #search(waiters: readonly Waiter[]): Promise<boolean[]> {
    const { channel, broker, config } = this.#ports;
    const own = new Set(waiters.map(({ request }) => request.delivery.queue));
    const near = await this.#foundIn([...own], waiters);
    const rest = waiters.filter((waiter) => !near.includes(waiter));
    if (rest.length === 0) return waiters.map(() => true);
    // A retry or replacement may be in any other queue. Listing those scans every key, so it comes second.
    const others = new Set((await boundQueues(channel.redis, broker.keys, config)).filter((queue) => !own.has(queue)));
    const far = await this.#foundIn([...others], rest);
    return waiters.map((waiter) => near.includes(waiter) || far.includes(waiter));
  }

  async #foundIn(queues: readonly string[], waiters: readonly Waiter[]): Promise<Waiter[]> {
    const { channel, broker } = this.#ports;
    const ids = waiters.map(({ request }) => request.id);
    const places = ['queued', 'arriving', 'held', 'parked', 'limited'] as const;
    const { found } = await new Places(channel.redis, broker).find(ids, { queues, otherQueues: true, places });
    return waiters.filter((waiter) => found.some((message) => isMessageOfJob(message, waiter)));
  }
}

/** Another copy proves nothing. */
function isMessageOfJob({ taskId, envelope }: Found, { request, own, carrier, isContinued }: Waiter): boolean {
  const { headers, properties } = envelope;
  if (taskId !== request.id || properties['delivery_tag'] === own.tag) return false;
  const isReplacement = Number(headers['replaced_task_nesting'] ?? 0) > request.headers.replacedTaskNesting;
  return isReplacement || isLaterAttempt(headers) || (!isContinued && properties['delivery_tag'] === carrier.tag);
}
