/**
 * Lazily loads, opens and closes the two admission checks that most workers do not need: distributed limits and unique
 * tasks.
 */
import type { Backend } from '../../../backend/backend.ts';
import type { Channel } from '../../../broker/channel.ts';
import type { NumberingRules } from '../../../broker/fetching/numbering.ts';
import type { Treatment } from '../../../broker/fetching/scripts.ts';
import type { Delivery } from '../../../broker/holding/delivery.ts';
import type { BrokerSettings } from '../../../broker/base/settings.ts';
import type { Config } from '../../../config/config.ts';
import type { Logger } from '../../../log.ts';
import { MAP_TASKS } from '../../../tasks/map-steps.ts';
import type { Background } from '../../../util/async/background.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { Dispatcher } from '../../../worker/consumer/dispatcher.ts';
import type { LimitGate } from './limit-gate.ts';
import type { RateLimits } from '../../../worker/gates/rate-limits.ts';
import type { Consumer } from '../../../worker/consumer/consumer.ts';
import type { UniqueGate } from './unique-gate.ts';

export interface OptionalGatesOptions {
  readonly config: Config;
  readonly broker: BrokerSettings;
  readonly channel: () => Channel;
  readonly dispatcher: () => Dispatcher;
  readonly rateLimits: () => RateLimits;
  readonly isUnknownEverywhere: (queue: string, task: string) => boolean;
  /**
   * Called with the permits (running tasks' shares of a limit) that other workers released because they considered this
   * worker dead.
   */
  readonly lost: (slots: ReadonlySet<string>) => void;
  /** `consumer` and `backend` are available only after the worker has started. */
  readonly consumer: () => Consumer;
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

  /** Enforces the limits shared by all workers. Undefined if no task or queue has such limits. */
  get limits(): LimitGate | undefined {
    return this.#limits;
  }

  /** Enforces the `unique` task option. Undefined if no task has that option. */
  get unique(): UniqueGate | undefined {
    return this.#unique;
  }

  async openIfNeeded(): Promise<void> {
    const { config, channel, consumer } = this.#options;
    const tasks = [...consumer().types.values()].map(({ definition }) => definition.options);
    const hasLimits =
      Object.keys(config.celeriacQueueLimits).length > 0 || tasks.some(({ limits }) => limits !== undefined);
    if (hasLimits || (await channel().hasWaiting())) await this.setupLimits();
    if (tasks.some(({ unique }) => unique !== undefined)) await this.#openUnique();
    const rules = numberingRules(consumer().types, config);
    if (rules.tasks.size > 0 || rules.orderedQueues.size > 0) await channel().number(rules);
  }

  /**
   * Sets up the enforcement of shared limits, once. If that fails, for example with a Redis error, the next call tries
   * again.
   */
  setupLimits(): Promise<LimitGate> {
    this.#limitsOpening ??= this.#createLimits().catch((error: unknown) => {
      this.#limitsOpening = undefined;
      throw error;
    });
    return this.#limitsOpening;
  }

  /** Resolves when Redis has answered all pending limit checks. */
  async idle(): Promise<void> {
    await this.#limits?.idle();
  }

  /** Stops enforcing limits and unique keys. Called during shutdown, after all tasks have stopped. */
  async close(): Promise<void> {
    try {
      await this.#limits?.close();
    } finally {
      this.#unique?.close();
    }
  }

  /** Like `close`, but immediate: nothing is sent to Redis. */
  destroy(): void {
    this.#limits?.destroy();
    this.#unique?.close();
  }

  async #createLimits(): Promise<LimitGate> {
    const { config, broker, channel, dispatcher, rateLimits, consumer, isUnknownEverywhere, lost, logger } =
      this.#options;
    const { setupLimits } = await import('./setup-limits.ts');
    const { readQueueLimits } = await import('../limits/options.ts');
    this.#limits = await setupLimits({
      channel: channel(),
      broker,
      types: consumer().types,
      logger,
      resume: (request, passes) => consumer().gates.resume(request, passes),
      free: () => dispatcher().spareSlots,
      ahead: () => dispatcher().prefetchRoom,
      declined: () => dispatcher().poolChanged(),
      fail: (request, error) => this.#fail(request, error),
      rateLimits: rateLimits(),
      isUnknownEverywhere: isUnknownEverywhere,
      lost,
      memorySeconds: config.celeriacNeighbourMemory,
      currentJob: async (id) => (await consumer().jobs?.current(id)) ?? null,
      queueLimits: readQueueLimits(config.celeriacQueueLimits),
    });
    return this.#limits;
  }

  async #openUnique(): Promise<void> {
    const { broker, channel, consumer, backend, park, background, logger } = this.#options;
    const { settlement } = consumer();
    const { UniqueGate: Gate } = await import('./unique-gate.ts');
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
  #fail(request: Request, error: Error): Promise<void> {
    return this.#options.consumer().settlement.settle(request, { kind: 'refused', error });
  }
}

/** Selects the messages that need a position: those of `keepOrder` for their order, and of `unique` for their age. */
function numberingRules(types: Consumer['types'], config: Config): NumberingRules {
  const tasks = new Map<string, Treatment>();
  for (const [name, { definition }] of types) {
    if (definition.options.limits?.keepOrder === true) tasks.set(name, 'ordered');
    else if (definition.options.unique !== undefined) tasks.set(name, 'numbered');
  }
  // Only its body shows whether a map calls an ordered task.
  if ([...tasks.values()].includes('ordered')) for (const name of MAP_TASKS) tasks.set(name, 'ordered');
  const ordered = Object.entries(config.celeriacQueueLimits).filter(
    ([, limit]) => isObjectNotArray(limit) && limit['keepOrder'] === true,
  );
  return {
    tasks,
    orderedQueues: new Set(ordered.map(([queue]) => queue)),
    memorySeconds: config.celeriacNeighbourMemory,
  };
}
