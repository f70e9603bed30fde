/**
 * The worker's part of the `debounce` option (broker/debounce/debounced.ts). A later call can replace one that this
 * worker has received, by deleting its message in Redis. So a debounced call asks Redis before it starts, and is dropped
 * without an outcome if it was replaced: its task id now belongs to the later call. If the later call has taken over
 * its turn, the request carries on with that call's message.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { Channel } from '../../broker/channel.ts';
import { CLOSE_DEBOUNCED, DEBOUNCE_PROPERTY, TURN_PROPERTY } from '../../broker/debounce/debounced.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import { splitPosition } from '../../broker/holding/position.ts';
import type { Logger } from '../../log.ts';
import { unwrapEntry } from '../../protocol/redelivery.ts';
import { sleep } from '../../util/async/sleep.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { CleanupHook } from '../settling/cleanup-hooks.ts';

export interface DebounceGatePorts {
  readonly channel: Pick<Channel, 'redis' | 'forget' | 'runWithRetry' | 'demandChanged'>;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
  /** Removes and returns the matching requests that wait in this worker for a slot or a `rate_limit` token. */
  readonly removeWaiting: (matches: (request: Request) => boolean) => readonly Request[];
  /** Runs the cleanup hooks of a request that `removeWaiting` returned. */
  readonly left: (request: Request) => void;
  /** Gives the request another message of its task. Rejects if the message is invalid. */
  readonly replaceMessage: (request: Request, raw: string) => Promise<void>;
  /** Returns true if the request's permit and unique key fit its present arguments. Releases those that do not. */
  readonly keepsResources: (request: Request) => Promise<boolean>;
  readonly state: Pick<WorkerState, 'revoked' | 'isRevoked'>;
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<void>;
}

const CHECK_MS = 500;

export class DebounceGate implements CleanupHook {
  readonly #ports: DebounceGatePorts;
  /** The debounced calls in this worker that can still be replaced. */
  readonly #open = new Set<Request>();
  #isWatching = false;

  constructor(ports: DebounceGatePorts) {
    this.#ports = ports;
  }

  received(request: Request): true {
    if (nameOf(request) === null) return true;
    this.#open.add(request);
    if (!this.#isWatching) void this.#watch();
    return true;
  }

  /** Returns true if the call may start. From then on, it cannot be replaced. */
  begin(request: Request): GateResult {
    return nameOf(request) === null || this.#close(request, 'start');
  }

  /**
   * Returns true if the call may end without a run. A replaced call must not store an outcome under the id that it
   * shares, and a later call must not share the outcome of this one.
   */
  mayEnd(request: Request): GateResult {
    return this.#open.size === 0 || !this.#open.has(request) || this.#close(request, 'end');
  }

  left(request: Request): void {
    if (this.#open.size > 0) this.#open.delete(request);
  }

  async #close(request: Request, purpose: 'start' | 'end'): Promise<boolean> {
    const { channel, keys, state, keepsResources, park } = this.#ports;
    const { delivery } = request;
    this.#open.delete(request);
    // A shutdown can requeue the message during each await.
    const isOwned = (): boolean => !delivery.isSettled;
    let closed = { exists: false, newer: null as string | null };
    if (await delivery.whenHeld()) {
      await channel.runWithRetry('Closing a debounced call', async () => {
        const name = String(nameOf(request));
        closed = await CLOSE_DEBOUNCED.run(channel.redis, keys, name, delivery.field, versionOf(request));
      });
    }
    if (!isOwned()) return false;
    if (!closed.exists) {
      this.#drop(request);
      return false;
    }
    const { newer } = closed;
    if (newer === null && (purpose === 'end' || versionOf(request) === '')) return true;
    const isRead = newer === null || (await this.#read(request, newer));
    if (isRead && purpose === 'end' && state.revoked.has(request.id)) return true;
    // A permit from a wait list was granted to the call that joined that list, even if this one was delivered with it.
    if ((await keepsResources(request)) && isRead && purpose === 'start') return isOwned();
    // The gates have decided on another call, so this one passes them again. Its record stays closed: steady calls
    // with changing keys would otherwise never start.
    if (isOwned()) await park(delivery, Date.now() / 1000);
    return false;
  }

  /** Returns false if the message is invalid here. It then becomes a dead letter when it is received again. */
  #read(request: Request, entry: string): Promise<boolean> {
    const { state, replaceMessage } = this.#ports;
    // A revoke by stamp applies to the new message only if that has the stamp too.
    if (state.isRevoked(request.headers)) request.isRevoked = state.revoked.has(request.id);
    const { message } = splitPosition(unwrapEntry(entry).raw);
    return replaceMessage(request, String(message)).then(
      () => true,
      () => false,
    );
  }

  #drop({ delivery, name, id, logFields }: Request): void {
    const { channel, logger } = this.#ports;
    logger.debug(`Task ${name}[${id}] does not start here: a later debounced call has replaced it`, logFields);
    channel.forget(delivery);
    delivery.markDeleted();
  }

  /** Drops replaced calls while they wait, so that they neither keep a permit or key nor use up a token. */
  async #watch(): Promise<void> {
    const { signal } = this.#ports;
    this.#isWatching = true;
    while (this.#open.size > 0 && !signal.aborted) {
      await sleep(CHECK_MS, signal);
      // After an error, `begin` still keeps a replaced call from starting.
      await this.#dropReplaced().catch(() => undefined);
    }
    this.#isWatching = false;
  }

  async #dropReplaced(): Promise<void> {
    const { channel, keys, signal, removeWaiting, left } = this.#ports;
    const held = [...this.#open].filter(({ delivery }) => !delivery.isArriving);
    if (held.length === 0 || signal.aborted) return;
    const fields = held.map(({ delivery }) => delivery.field);
    const scores = (await channel.redis.command('ZMSCORE', keys.unackedIndex, ...fields)) as unknown[];
    const deleted = new Set(held.filter((_, i) => scores[i] === null));
    if (deleted.size === 0) return;
    for (const request of removeWaiting((each) => deleted.has(each))) {
      this.#drop(request);
      left(request);
    }
    channel.demandChanged();
  }
}

function nameOf({ envelope }: Request): string | null {
  const name = envelope.properties[DEBOUNCE_PROPERTY];
  return typeof name === 'string' ? name : null;
}

function versionOf({ envelope }: Request): string {
  return textOrNull(envelope.properties[TURN_PROPERTY]) ?? '';
}
