/**
 * Makes a revoke act on the message. The memory of revokes is bounded in time and size, but a message may wait for weeks. So a
 * revoked task that waits for its ETA, in a line or for a rate limit is ended at once. A task that runs is marked. So is one that
 * only waits for a slot: monitors see it until its turn, as they do in a Python worker, unless it keeps other tasks waiting.
 */
import type { Channel } from '../../broker/channel.ts';
import { RevokeSearch } from '../../broker/control/revoke-search.ts';
import type { Message, PlaceSettings } from '../../broker/places/place.ts';
import type { Logger } from '../../log.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { Keeper } from '../settling/cleanup-hooks.ts';
import type { Gates } from './gates.ts';

export interface RevokedMessagesPorts {
  readonly state: WorkerState;
  readonly rateLimits: RateLimits;
  readonly gates: () => Gates;
  readonly channel: Channel;
  readonly settings: PlaceSettings;
  readonly logger: Logger;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
}

export class RevokedMessages implements Keeper {
  readonly #ports: RevokedMessagesPorts;
  readonly #search: RevokeSearch;

  constructor(ports: RevokedMessagesPorts) {
    this.#ports = ports;
    const { channel, settings, logger, signal } = ports;
    this.#search = new RevokeSearch({
      ...{ redis: channel.redis, settings, logger, signal },
      queues: () => (channel.isConsuming ? channel.queues : null),
      isRevoked: (message) => this.#isRevoked(message),
      // The first gate ends them.
      found: (messages) => channel.deliverNow(messages),
    });
  }

  /** @param names - task ids, or names of stamps, that `WorkerState` has just learned to be revoked. */
  end(names: readonly string[]): void {
    if (names.length === 0) return;
    const { state, rateLimits, gates, channel } = this.#ports;
    const isRevoked = ({ headers }: Request): boolean => state.isRevoked(headers);
    for (const request of [...state.reserved, ...state.starting, ...state.active])
      request.isRevoked ||= isRevoked(request);
    const stays = (request: Request): boolean => !request.isRevoked || !holdsUpOthers(request);
    const waiting = [...state.unreserveAll(stays), ...rateLimits.remove(isRevoked)];
    for (const request of waiting) gates().discard(request, 'revoked');
    channel.changed();
    this.#search.lookFor(names);
  }

  /** For a revoked message that was parked again. A worker whose slots are full does not take it when it is due. Never rejects. */
  async endAt(id: string, atMs: number): Promise<void> {
    const { signal } = this.#ports;
    await sleep(Math.max(0, atMs - Date.now()), signal);
    if (!signal.aborted) this.#search.lookFor([id]);
  }

  /** A message that was on its way into Redis when its revoke came may have been missed by the search. */
  left({ end, headers }: Request): void {
    if (end === null && this.#ports.state.isRevoked(headers)) this.#search.lookFor([headers.id]);
  }

  #isRevoked({ taskId, envelope }: Message): boolean {
    const { state } = this.#ports;
    if (taskId !== null && state.revoked.has(taskId)) return true;
    try {
      return state.revokedStamps.size > 0 && state.isRevoked(readHeaders(envelope));
    } catch {
      // Protocol 1 has no headers, and no stamps.
      return false;
    }
  }
}

function holdsUpOthers({ delivery, type }: Request): boolean {
  return Boolean(delivery.slot) || type.definition.options.unique !== undefined;
}
