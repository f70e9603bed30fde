/**
 * Lazily loads, opens and closes the two admission checks that most workers do not need: distributed limits and unique
 * tasks.
 */
import type { Backend } from '../../backend/backend.ts';
import type { Channel } from '../../broker/channel.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../log.ts';
import type { Background } from '../../util/async/background.ts';
import type { Request } from '../request/request.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { LimitGate } from '../gates/limit-gate.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { Road } from './consumer.ts';
import type { UniqueGate } from '../gates/unique-gate.ts';

export interface OptionalGatesOptions {
  readonly config: Config;
  readonly broker: BrokerSettings;
  readonly channel: () => Channel;
  readonly dispatcher: () => Dispatcher;
  readonly rateLimits: () => RateLimits;
  readonly isNobodys: (queue: string, task: string) => boolean;
  /** Called with the limit permits that other workers released because they considered this worker dead. */
  readonly lost: (slots: ReadonlySet<string>) => void;
  /** `consumer` and `backend` are available only after the worker has started. */
  readonly road: () => Road;
  readonly backend: () => Backend;
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<void>;
  readonly background: Background;
  readonly logger: Logger;
}

export class OptionalGates {
  readonly #options: OptionalGatesOptions;
  #limits: LimitGate | undefined;
  #limitsOpening: Promise<LimitGate> | undefined;
  #unique: UniqueGate | undefined;

  constructor(options: OptionalGatesOptions) {
    this.#options = options;
  }

  /** The gate for distributed limits. Undefined if no task or queue has such limits. */
  get limits(): LimitGate | undefined {
    return this.#limits;
  }

  /** The gate for unique tasks. Undefined if no task has the `unique` option. */
  get unique(): UniqueGate | undefined {
    return this.#unique;
  }

  async openIfNeeded(): Promise<void> {
    const { config, channel, road } = this.#options;
    const tasks = [...road().types.values()].map(({ definition }) => definition.options);
    const hasLimits =
      Object.keys(config.celeriacQueueLimits).length > 0 || tasks.some(({ limits }) => limits !== undefined);
    if (hasLimits || (await channel().hasWaiting())) await this.openLimits();
    if (tasks.some(({ unique }) => unique !== undefined)) await this.#openUnique();
  }

  /** Opens the limit gate once. If that fails, for example with a Redis error, the next call tries again. */
  openLimits(): Promise<LimitGate> {
    this.#limitsOpening ??= this.#createLimits().catch((error: unknown) => {
      this.#limitsOpening = undefined;
      throw error;
    });
    return this.#limitsOpening;
  }

  /** Resolves when all pending permit requests have been decided. */
  async idle(): Promise<void> {
    await this.#limits?.idle();
  }

  /** Closes both gates during shutdown, after all tasks have stopped. */
  async close(): Promise<void> {
    try {
      await this.#limits?.close();
    } finally {
      this.#unique?.close();
    }
  }

  /** Closes both gates immediately, without sending anything to Redis. */
  destroy(): void {
    this.#limits?.destroy();
    this.#unique?.close();
  }

  async #createLimits(): Promise<LimitGate> {
    const { config, broker, channel, dispatcher, rateLimits, road, isNobodys, lost, logger } = this.#options;
    const { openLimits } = await import('../gates/setup-limits.ts');
    const { readQueueLimits } = await import('../../tasks/options/limit-options.ts');
    this.#limits = await openLimits({
      channel: channel(),
      broker,
      types: road().types,
      logger,
      resume: (request, passes) => road().gates.resume(request, passes),
      free: () => dispatcher().spare,
      ahead: () => dispatcher().roomAhead,
      declined: () => dispatcher().poolChanged(),
      fail: (request, error) => this.#refuse(request, error),
      rateLimits: rateLimits(),
      isNobodys,
      lost,
      queueLimits: readQueueLimits(config.celeriacQueueLimits),
    });
    return this.#limits;
  }

  async #openUnique(): Promise<void> {
    const { broker, channel, road, backend, park, background, logger } = this.#options;
    const { settlement } = road();
    const { UniqueGate: Gate } = await import('../gates/unique-gate.ts');
    this.#unique = new Gate({
      channel: channel(),
      broker,
      backend: backend(),
      background,
      logger,
      settle: (request, end) => settlement.settle(request, end),
      park,
    });
  }

  /** Fails a task without running it. */
  #refuse(request: Request, error: Error): Promise<void> {
    return this.#options.road().settlement.settle(request, { kind: 'refused', error });
  }
}
