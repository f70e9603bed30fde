/**
 * The worker's part of the `debounce` option (broker/debounce/debounced.ts). A later call can replace one that this
 * worker has received, by deleting its message in Redis. So a debounced call asks Redis before it starts, and is dropped
 * without an outcome if it was replaced: its task id now belongs to the later call.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { Channel } from '../../broker/channel.ts';
import { CLOSE_DEBOUNCED, DEBOUNCE_PROPERTY } from '../../broker/debounce/debounced.ts';
import type { Logger } from '../../log.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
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
    return nameOf(request) === null || this.#begin(request);
  }

  /** Closes the record of a call that ends without a run, so that no later call shares its outcome. */
  ending(request: Request): Promise<void> | undefined {
    return this.#open.size > 0 && this.#open.has(request) ? this.#close(request).then(() => undefined) : undefined;
  }

  left(request: Request): void {
    if (this.#open.size > 0) this.#open.delete(request);
  }

  async #begin(request: Request): Promise<boolean> {
    const isCurrent = (await request.delivery.whenHeld()) && (await this.#close(request));
    if (!isCurrent && !request.delivery.isSettled) this.#drop(request);
    return isCurrent;
  }

  async #close(request: Request): Promise<boolean> {
    const { channel, keys } = this.#ports;
    this.#open.delete(request);
    let isCurrent = false;
    await channel.runWithRetry('Closing a debounced call', async () => {
      isCurrent = await CLOSE_DEBOUNCED.run(channel.redis, keys, String(nameOf(request)), request.delivery.field);
    });
    return isCurrent;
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
