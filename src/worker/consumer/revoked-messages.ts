/**
 * Applies a revoke to the task's message right away. Checking the set of revoked IDs when the task starts is not
 * enough: that set is limited in age and size, but a message can wait for weeks.
 *
 * A revoked task that waits for its ETA, a shared limit or a `rate_limit` token is discarded immediately. A running
 * task is only marked as revoked, unless its work has not begun (tasks/context/abort-run.ts). A task that waits for a
 * slot is also only marked, so monitors see it until its turn, as with a Python worker. The exception is a task that
 * counts against a limit or holds a unique key, which is discarded because it blocks other tasks.
 */
import { RevokeSearch } from '../../broker/control/revoke-search.ts';
import type { DeferredMessage } from '../../broker/places/place.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { plainRevoke } from '../../tasks/context/abort-run.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { Request } from '../request/request.ts';
import type { WorkerFeature } from '../settling/features.ts';
import type { CoreGates } from '../gates/core-gates.ts';
import type { Uses } from '../gates/components.ts';

export interface RevokedMessagesPorts extends Uses<
  'state' | 'rateLimits' | 'channel' | 'pool' | 'broker' | 'logger' | 'signal'
> {
  readonly coreGates: CoreGates;
}

export class RevokedMessages implements WorkerFeature {
  readonly #ports: RevokedMessagesPorts;
  readonly #search: RevokeSearch;

  constructor(ports: RevokedMessagesPorts) {
    this.#ports = ports;
    const { channel, broker: settings, logger, signal } = ports;
    this.#search = new RevokeSearch({
      redis: channel.redis,
      settings,
      logger,
      signal,
      queues: () => (channel.isConsuming ? channel.queues : null),
      nextCheck: async (queues) => ports.state.queuedRevokes?.nextCheck(queues),
      isRevoked: (message) => this.#isRevoked(message),
      // The search has found revoked messages that wait in Redis. Deliver them to this worker now, so that its normal
      // check on arrival discards them.
      found: (messages) => channel.deliverNow(messages),
    });
  }

  /**
   * Discards or marks the messages that match a new revoke, and starts the search for those in Redis.
   *
   * @param names - the task IDs or stamp names that were just marked as revoked in `WorkerState`.
   */
  end(names: readonly string[]): void {
    const { state, rateLimits, coreGates, channel } = this.#ports;
    const isRevoked = ({ headers }: Request): boolean => state.isRevoked(headers);
    for (const request of [...state.reserved, ...state.starting, ...state.active])
      request.isRevoked ||= isRevoked(request);
    for (const request of state.active) if (request.isRevoked) this.#ports.pool.abort(request, plainRevoke());
    const stays = (request: Request): boolean => !request.isRevoked || !blocksOthers(request);
    const waiting = [...state.unreserveAll(stays), ...rateLimits.remove(isRevoked)];
    for (const request of waiting) coreGates.discard(request, 'revoked');
    channel.demandChanged();
    this.#search.searchFor(names);
  }

  /**
   * At the given time, fetches and discards a revoked message that was put back in Redis to wait until then. A worker
   * with no free slots would otherwise not fetch it when it is due. Never rejects.
   */
  async endAt(id: string, atMs: number): Promise<void> {
    const { signal } = this.#ports;
    await sleep(Math.max(0, atMs - Date.now()), signal);
    if (!signal.aborted) this.#search.searchFor([id]);
  }

  /**
   * Repeats the search for a revoked message that this worker just returned to Redis, because the first search may have
   * missed it in transit.
   */
  left({ end, headers }: Request): void {
    if ((end === null || end.kind === 'suspended') && this.#ports.state.isRevoked(headers))
      this.#search.searchFor([headers.id]);
  }

  #isRevoked({ taskId, envelope, queue }: DeferredMessage): boolean {
    const { state } = this.#ports;
    if (state.queuedRevokes?.has(taskId, envelope, queue) === true) return true;
    if (taskId !== null && state.revoked.has(taskId)) return true;
    try {
      return state.revokedStamps.size > 0 && state.isRevoked(readHeaders(envelope));
    } catch {
      // `readHeaders` throws for a protocol 1 message, which has no task headers. Such a message has no stamps either,
      // so it cannot have been revoked by stamp.
      return false;
    }
  }
}

function blocksOthers({ delivery, type }: Request): boolean {
  return Boolean(delivery.permit) || type.definition.options.unique !== undefined;
}
