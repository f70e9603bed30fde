/**
 * The gate of limits over all workers, and of turns. It reads from a message what it counts for, and asks Redis whether it may
 * start. If not, the message waits in a line there and is delivered again with its slot (src/limits).
 *
 * As a keeper it gives the slot back: with its share of a rate if the task did not run, and with `keepOrder` only when the task
 * does not come again.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { Lines } from '../../limits/wait-lists.ts';
import type { Logger } from '../../log.ts';
import { PythonError } from '../../protocol/exceptions.ts';
import { BadKey, keyReader, type KeyNames, type KeyReader } from '../../tasks/arguments/argument-key.ts';
import { limitName, type LimitOptions, type QueueLimitOptions } from '../../tasks/options/limit-options.ts';
import { nextArguments } from '../../tasks/retry.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import type { End } from '../request/end.ts';
import { LATER, type Passage, type Resume } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { Keeper } from '../settling/cleanup-hooks.ts';

export interface LimitGatePorts {
  readonly lines: Lines;
  /** Setting `celeriac_queue_limits`. */
  readonly queueLimits: ReadonlyMap<string, QueueLimitOptions>;
  readonly resume: Resume<Request>;
  readonly logger: Logger;
  /** Fails a task that has not run. */
  readonly fail: (request: Request, error: Error) => Promise<void>;
  /** A broadcast is not stored in Redis, so it cannot wait there. */
  readonly isBroadcast: (delivery: Delivery) => boolean;
  /** The message waits in Redis, or this worker no longer holds it. */
  readonly passedOn: (delivery: Delivery) => void;
}

/** One limit, or the turns, as it applies to one task in one queue. */
interface Rule {
  readonly name: string;
  /** Null: all tasks count together. */
  readonly read: KeyReader | null;
  readonly failsWithoutKey: boolean;
  readonly limitsConcurrency: boolean;
  readonly keepsOrder: boolean;
  readonly isTurn: boolean;
}

export class LimitGate implements Keeper {
  readonly #ports: LimitGatePorts;
  readonly #rules = new Map<TaskDefinition, Map<string, readonly Rule[]>>();
  /** Tasks for which a bad key has been logged. */
  readonly #warned = new Set<string>();

  constructor(ports: LimitGatePorts) {
    this.#ports = ports;
  }

  /** How many messages have asked, and have no answer yet. */
  get admitting(): number {
    return this.#ports.lines.admitting;
  }

  /** A prefetched message would have to wait in Redis. */
  get isFull(): boolean {
    return this.#ports.lines.isFull;
  }

  /** Whether a message in a line may be able to start. */
  get isAwaited(): boolean {
    return this.#ports.lines.dueAt <= Date.now();
  }

  admit(request: Request): Passage | typeof LATER {
    const { lines, fail, isBroadcast, passedOn, resume } = this.#ports;
    const { delivery, type, id, expiresAtMs } = request;
    if (delivery.slot !== null) {
      lines.slots.add(delivery.slot);
      return true;
    }
    const rules = this.#rulesOf(request);
    if (rules.length === 0 || isBroadcast(delivery)) return true;
    const counted = this.#read(request, rules);
    if (counted instanceof Error) return fail(request, counted).then(() => false);
    if (counted.ks.length === 0) return true;
    lines.admit({
      ...{ delivery, id, expiresAtMs, ...counted },
      task: type.definition.name,
      isFirst: request.deliveryInfo.redelivered,
      answer: (starts) => {
        if (!starts) passedOn(delivery);
        resume(request, starts);
      },
    });
    return LATER;
  }

  /** With `keepOrder` the place passes to the next attempt before that is sent, unless its arguments have another key. */
  ending(request: Request, end: End): Promise<void> | undefined {
    const { delivery, type } = request;
    const { slot } = delivery;
    const isRetried = end.kind === 'retry' || (end.kind === 'lost' && type.retryOnWorkerLost);
    const rule = isRetried ? this.#rulesOf(request).findLast(({ keepsOrder }) => keepsOrder) : undefined;
    if (rule === undefined || slot === null || slot === '') return undefined;
    const plan = end.kind === 'retry' ? end.plan : undefined;
    const next = plan === undefined ? request : nextArguments(plan, request, type.definition.parameters);
    if (rule.read?.(next.args, next.kwargs) !== rule.read?.(request.args, request.kwargs)) return undefined;
    delivery.slot = null;
    return this.#ports.lines.slots.giveBackNow(slot, { hasRun: true, comesAgain: true, queue: plan?.options.queue });
  }

  left(request: Request): void {
    const { delivery, end, startedAt } = request;
    const { slot } = delivery;
    const { slots } = this.#ports.lines;
    delivery.slot = null;
    if (slot !== null && slot !== '')
      slots.giveBack(slot, { hasRun: startedAt !== null, comesAgain: !delivery.isGone });
    else if (
      startedAt === null &&
      end !== null &&
      end.kind !== 'ignored' &&
      delivery.isGone &&
      this.#keepsOrder(request)
    )
      // If this fails, the regular check of kept places frees it.
      slots.freeKept(request.id).catch(() => undefined);
  }

  limitsConcurrencyOf(request: Request): boolean {
    return this.#rulesOf(request).some(({ limitsConcurrency }) => limitsConcurrency);
  }

  /** There may be room for a message that waits. */
  look(): void {
    this.#ports.lines.look();
  }

  /** Resolves when each message that asked has its answer. */
  idle(): Promise<void> {
    return this.#ports.lines.idle();
  }

  /** The worker leaves, and none of its tasks runs any more. Waiting messages stay for other workers. */
  async close(): Promise<void> {
    await this.#ports.lines.close();
  }

  /** Ends at once. Other workers give back this worker's slots. */
  destroy(): void {
    this.#ports.lines.destroy();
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

  /** If both the queue and the task have `keepOrder`, the task's limit is the ordered one. */
  #read(request: Request, rules: readonly Rule[]): { ks: string[]; ordered: string | null } | Error {
    const ks: string[] = [];
    let ordered: string | null = null;
    for (const { name, read, failsWithoutKey, keepsOrder, isTurn } of rules) {
      const key = read === null ? null : read(request.args, request.kwargs);
      if (key instanceof BadKey) {
        if (failsWithoutKey)
          return new PythonError('ValueError', [`the message ${key.reason}, by which it is limited`]);
        this.#warn(request, isTurn ? 'takes its turn with all that have no key' : 'runs without its limit', key);
        if (isTurn) ks.push(name);
        continue;
      }
      const k = key === null ? name : `${name}:${key}`;
      ks.push(k);
      if (keepsOrder) ordered = k;
    }
    return { ks, ordered };
  }

  /** Once for each task, because there may be thousands of such messages. */
  #warn({ name, id }: Request, instead: string, { reason }: BadKey): void {
    if (this.#warned.has(name)) return;
    this.#warned.add(name);
    this.#ports.logger.warn(`Task ${name}[${id}] ${instead}: the message ${reason}. Further ones are not told of`);
  }
}

/** The name of a queue's limit, or of its turns. Turns have a line for each key, and no allowance. */
export function queueLimitName(queue: string, kind: 'queue' | 'turns' = 'queue'): string {
  return `${kind}/${limitName(queue)}`;
}

/** The turn comes first, because a message that only lacks a free slot waits in the line of its first rule. */
function rulesOf(definition: TaskDefinition, queue: string, ofQueue: QueueLimitOptions = {}): readonly Rule[] {
  const { limits } = definition.options;
  const { fairBy, rate, concurrency, onBadKey } = ofQueue;
  const rules: Rule[] = [];
  if (fairBy !== undefined)
    rules.push({ ...ruleOf(queueLimitName(queue, 'turns'), { by: fairBy, onBadKey }, definition), isTurn: true });
  if (rate !== undefined || concurrency !== undefined) rules.push(ruleOf(queueLimitName(queue), ofQueue, definition));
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
    isTurn: false,
  };
}
