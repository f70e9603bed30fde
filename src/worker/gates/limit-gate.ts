/**
 * Enforces the limits shared by all workers, and fair scheduling (`fairBy`). For each limited message, it asks Redis
 * for a permit: one task's share of its limits. If none is available, the message waits in Redis and is later delivered
 * again with a permit (src/limits).
 *
 * When the task leaves the worker, this class releases the permit. If the task did not run, its share of the rate limit
 * is refunded too. With `keepOrder`, the task keeps its permit as long as it will be delivered again.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { WaitLists } from '../../limits/wait-lists.ts';
import type { Logger } from '../../log.ts';
import { PythonError } from '../../protocol/exceptions.ts';
import { BadKey, keyReader, type KeyNames, type KeyReader } from '../../tasks/arguments/argument-key.ts';
import { limitName, type LimitOptions, type QueueLimitOptions } from '../../tasks/options/limit-options.ts';
import { nextArguments } from '../../tasks/retry.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import type { RequestOutcome } from '../request/end.ts';
import { LATER, type GateResult, type Resume } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { CleanupHook } from '../settling/cleanup-hooks.ts';

export interface LimitGatePorts {
  readonly waitLists: WaitLists;
  /** The `celeriac_queue_limits` setting. */
  readonly queueLimits: ReadonlyMap<string, QueueLimitOptions>;
  readonly resume: Resume<Request>;
  readonly logger: Logger;
  /** Fails a task without running it. */
  readonly fail: (request: Request, error: Error) => Promise<void>;
  /**
   * Returns true for a broadcast message. Broadcasts are not stored in Redis, so they cannot wait there and bypass all
   * limits.
   */
  readonly isBroadcast: (delivery: Delivery) => boolean;
  /** Called when the message now waits in Redis for a limit, or this worker no longer owns it. */
  readonly forget: (delivery: Delivery) => void;
}

/** A limit or a `fairBy` rule, as it applies to one task type in one queue. */
interface Rule {
  readonly name: string;
  /**
   * Extracts the value of `by` from a task's arguments; each value is limited separately. Null if the limit has no
   * `by`.
   */
  readonly read: KeyReader | null;
  readonly failsWithoutKey: boolean;
  readonly limitsConcurrency: boolean;
  readonly keepsOrder: boolean;
  readonly isFairBy: boolean;
}

export class LimitGate implements CleanupHook {
  readonly #ports: LimitGatePorts;
  readonly #rules = new Map<TaskDefinition, Map<string, readonly Rule[]>>();
  /** Names of the tasks for which a missing or invalid `by` argument has already been logged. */
  readonly #warned = new Set<string>();

  constructor(ports: LimitGatePorts) {
    this.#ports = ports;
  }

  /** The number of messages whose limit check in Redis is in progress. */
  get admitting(): number {
    return this.#ports.waitLists.admitting;
  }

  /**
   * True if a limited message recently had to wait in Redis because the worker had no free slot. Prefetching more is
   * then pointless.
   */
  get isFull(): boolean {
    return this.#ports.waitLists.isFull;
  }

  /** True if a message that waits in Redis for a limit may be ready to start. */
  get hasDueWaiters(): boolean {
    return this.#ports.waitLists.dueAt <= Date.now();
  }

  admit(request: Request): GateResult | typeof LATER {
    const { waitLists, fail, isBroadcast, forget, resume } = this.#ports;
    const { delivery, type, id, expiresAtMs } = request;
    if (delivery.permit !== null) {
      waitLists.permits.add(delivery.permit);
      return true;
    }
    const rules = this.#rulesOf(request);
    if (rules.length === 0 || isBroadcast(delivery)) return true;
    const keys = this.#readKeys(request, rules);
    if (keys instanceof Error) return fail(request, keys).then(() => false);
    if (keys.limitKeys.length === 0) return true;
    waitLists.admit({
      delivery,
      id,
      expiresAtMs,
      ...keys,
      task: type.definition.name,
      isFirst: request.deliveryInfo.redelivered,
      onResult: (starts) => {
        if (!starts) forget(delivery);
        resume(request, starts);
      },
    });
    return LATER;
  }

  /**
   * Called before a retry is sent. With `keepOrder`, keeps the task's share of the limit for the next attempt, so that
   * no later task overtakes it. Does nothing if the retry's arguments have a different `by` value.
   */
  ending(request: Request, end: RequestOutcome): Promise<void> | undefined {
    const { delivery, type } = request;
    const { permit } = delivery;
    const isRetried = end.kind === 'retry' || (end.kind === 'lost' && type.retryOnWorkerLost);
    const rule = isRetried ? this.#rulesOf(request).findLast(({ keepsOrder }) => keepsOrder) : undefined;
    if (rule === undefined || permit === null || permit === '') return undefined;
    const plan = end.kind === 'retry' ? end.plan : undefined;
    const next = plan === undefined ? request : nextArguments(plan, request, type.definition.parameters);
    if (rule.read?.(next.args, next.kwargs) !== rule.read?.(request.args, request.kwargs)) return undefined;
    delivery.permit = null;
    return this.#ports.waitLists.permits.releaseAndWait(permit, {
      hasRun: true,
      comesAgain: true,
      queue: plan?.options.queue,
    });
  }

  left(request: Request): void {
    const { delivery, end, startedAt } = request;
    const { permit } = delivery;
    const { permits } = this.#ports.waitLists;
    delivery.permit = null;
    if (permit !== null && permit !== '')
      permits.release(permit, { hasRun: startedAt !== null, comesAgain: !delivery.isGone });
    else if (
      startedAt === null &&
      end !== null &&
      end.kind !== 'ignored' &&
      delivery.isGone &&
      this.#keepsOrder(request)
    )
      // The task was discarded without running, for example because it was revoked. With `keepOrder`, an earlier
      // attempt may have reserved a share of the limit for it, which blocks later tasks, so release that. Errors can be
      // ignored, because a periodic check also releases such shares.
      permits.releaseRetained(request.id).catch(() => undefined);
  }

  limitsConcurrencyOf(request: Request): boolean {
    return this.#rulesOf(request).some(({ limitsConcurrency }) => limitsConcurrency);
  }

  /** Checks whether messages that wait in Redis for a limit can start now. */
  poll(): void {
    this.#ports.waitLists.poll();
  }

  /** Resolves when Redis has answered all pending limit checks. */
  idle(): Promise<void> {
    return this.#ports.waitLists.idle();
  }

  /**
   * Called during shutdown, after all tasks have stopped. Messages that wait for a limit stay in Redis for other
   * workers.
   */
  async close(): Promise<void> {
    await this.#ports.waitLists.close();
  }

  /** Like `close`, but immediate. Other workers free this worker's shares of the limits once they consider it dead. */
  destroy(): void {
    this.#ports.waitLists.destroy();
  }

  #keepsOrder(request: Request): boolean {
    return this.#rulesOf(request).some(({ keepsOrder }) => keepsOrder);
  }

  #rulesOf({ type: { definition }, delivery: { queue } }: Request): readonly Rule[] {
    let byQueue = this.#rules.get(definition);
    if (byQueue === undefined) this.#rules.set(definition, (byQueue = new Map<string, readonly Rule[]>()));
    let rules = byQueue.get(queue);
    if (rules === undefined)
      byQueue.set(queue, (rules = rulesOf(definition, queue, this.#ports.queueLimits.get(queue))));
    return rules;
  }

  /**
   * Returns the counters that the request counts against (`<limit name>[:<value of by>]`), and the one among them that
   * has `keepOrder`. If both the queue and the task set `keepOrder`, the task's limit wins.
   */
  #readKeys(request: Request, rules: readonly Rule[]): { limitKeys: string[]; ordered: string | null } | Error {
    const limitKeys: string[] = [];
    let ordered: string | null = null;
    for (const { name, read, failsWithoutKey, keepsOrder, isFairBy } of rules) {
      const key = read === null ? null : read(request.args, request.kwargs);
      if (key instanceof BadKey) {
        if (failsWithoutKey)
          return new PythonError('ValueError', [`the message ${key.reason}, by which it is limited`]);
        this.#warn(
          request,
          isFairBy ? 'shares one fairBy group with all tasks that have no key' : 'runs without its limit',
          key,
        );
        if (isFairBy) limitKeys.push(name);
        continue;
      }
      const k = key === null ? name : `${name}:${key}`;
      limitKeys.push(k);
      if (keepsOrder) ordered = k;
    }
    return { limitKeys, ordered };
  }

  /**
   * Warns about a missing or invalid `by` argument. Logs once per task name, because thousands of messages may be
   * affected.
   */
  #warn({ name, id }: Request, consequence: string, { reason }: BadKey): void {
    if (this.#warned.has(name)) return;
    this.#warned.add(name);
    this.#ports.logger.warn(
      `Task ${name}[${id}] ${consequence}: the message ${reason}. Further occurrences are not logged`,
    );
  }
}

/**
 * Returns the name under which Redis stores a queue's limit, or its `fairBy` rule (`turns`). A `fairBy` rule is treated
 * like a limit without a concurrency or rate.
 */
export function queueLimitName(queue: string, kind: 'queue' | 'turns' = 'queue'): string {
  return `${kind}/${limitName(queue)}`;
}

/**
 * Builds the limits that apply to a task in a queue. `fairBy` comes first: a message that lacks only a free worker slot
 * waits in the list of its first rule, and should then be scheduled fairly.
 */
function rulesOf(definition: TaskDefinition, queue: string, queueOptions: QueueLimitOptions = {}): readonly Rule[] {
  const { limits } = definition.options;
  const { fairBy, rate, concurrency, onBadKey } = queueOptions;
  const rules: Rule[] = [];
  if (fairBy !== undefined)
    rules.push({ ...ruleOf(queueLimitName(queue, 'turns'), { by: fairBy, onBadKey }, definition), isFairBy: true });
  if (rate !== undefined || concurrency !== undefined)
    rules.push(ruleOf(queueLimitName(queue), queueOptions, definition));
  if (limits !== undefined) rules.push(ruleOf(limitName(limits.name ?? definition.name), limits, definition));
  return rules;
}

function ruleOf(
  name: string,
  options: Pick<LimitOptions, 'concurrency' | 'keepOrder'> & {
    readonly by?: KeyNames;
    readonly onBadKey?: LimitOptions['onBadKey'] | undefined;
  },
  definition: TaskDefinition,
): Rule {
  return {
    name,
    read: options.by === undefined ? null : keyReader(options.by, definition),
    failsWithoutKey: options.onBadKey === 'fail',
    limitsConcurrency: options.concurrency !== undefined,
    keepsOrder: options.keepOrder === true,
    isFairBy: false,
  };
}
