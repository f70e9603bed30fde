/**
 * Enforces the limits shared by all workers, and fair scheduling (`fairBy`). For each limited message, it asks Redis
 * for a permit: one task's share of its limits. If none is available, the message waits in Redis and is later delivered
 * again with a permit (src/features/admission/limits).
 *
 * When the task leaves the worker, this class releases the permit. If the task did not run, its share of the rate limit
 * is refunded too. With `keepOrder`, the task retains its permit as long as it will be delivered again or continues
 * (protocol/origin.ts). limits/README.md has the table of states.
 */
import type { WaitLists } from '../limits/wait-lists.ts';
import { PythonError } from '../../../protocol/exceptions.ts';
import { BadKey } from '../../../tasks/arguments/argument-key.ts';
import { readMapCall } from '../../../tasks/map-slices.ts';
import type { QueueLimitOptions } from '../limits/options.ts';
import { permitOwner } from '../limits/permits.ts';
import { limitKeyOf, rulesOf, type Rule } from '../limits/rules.ts';
import type { NextCall } from '../../../tasks/outcome/predicates.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import {
  continuationOf,
  continuedIds,
  handedOn,
  originOf,
  predecessors,
} from '../../continuation/worker/continuation.ts';
import { LATER, type GateResult } from '../../../worker/request/gate-result.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { Parts } from '../../../worker/parts.ts';
import { WorkerShutdownError } from '../../../errors.ts';
import { withPassedHeaders } from '../../../tasks/context/passed-headers.ts';

export type LimitPorts = Pick<
  Parts,
  'channel' | 'config' | 'gates' | 'logger' | 'pool' | 'settlement' | 'state' | 'types' | 'unfinished'
>;

type LimitedCall = Pick<Request, 'args' | 'kwargs'> & { readonly definition: TaskDefinition };

export class LimitGate {
  readonly waitLists: WaitLists;
  readonly #parts: LimitPorts;
  readonly #queueLimits: ReadonlyMap<string, QueueLimitOptions>;
  readonly #rules = new Map<TaskDefinition, Map<string, readonly Rule[]>>();
  /** Names of the tasks for which a missing key has already been logged. */
  readonly #warned = new Set<string>();

  constructor(parts: LimitPorts, waitLists: WaitLists, queueLimits: ReadonlyMap<string, QueueLimitOptions>) {
    this.#parts = parts;
    this.waitLists = waitLists;
    this.#queueLimits = queueLimits;
  }

  /** Returns true if a limit or fair scheduling applies. A broadcast is not stored in Redis, so it cannot wait there. */
  appliesTo(request: Request): boolean {
    return this.#rulesOf(request).length > 0 && !this.#parts.channel.isBroadcast(request.delivery);
  }

  admit(request: Request): GateResult | typeof LATER {
    const { waitLists } = this;
    const { delivery, type, id, expiresAtMs } = request;
    if (delivery.permit !== null) {
      if (waitLists.permits.claim(delivery.permit)) return true;
      delivery.permit = null;
      delivery.hadTurn = true;
    }
    if (!this.appliesTo(request)) return true;
    const keys = this.#readKeys(request, this.#rulesOf(request));
    if (keys instanceof Error) return this.#refuse(request, keys);
    if (keys.limitKeys.length === 0) return true;
    // A restart is a new call, so the job that it ends gives up its position.
    if (keys.ordered !== null && originOf(request) === 'rerun') this.#releaseRetained(predecessors.get(request) ?? []);
    waitLists.admit({
      delivery,
      id,
      expiresAtMs,
      ...keys,
      continuedIds: keys.ordered === null ? [] : continuedIds(request),
      task: type.definition.name,
      isFirst: request.deliveryInfo.redelivered || delivery.hadTurn,
      onResult: (starts) => {
        if (!starts) this.#parts.channel.forget(delivery);
        this.#parts.gates.resume(request, starts);
      },
    });
    return LATER;
  }

  /**
   * For a request that has a slot, and whose arguments may have been replaced: exchanges its permit if that does not
   * cover them. Returns false if it has joined a wait list or failed instead.
   */
  async exchangePermit(request: Request): Promise<boolean> {
    const { waitLists } = this;
    const { delivery, type, id, expiresAtMs } = request;
    if (!this.appliesTo(request)) return true;
    const keys = this.#readKeys(request, this.#rulesOf(request));
    if (keys instanceof Error) {
      await waitLists.giveUpPermit(delivery);
      return this.#refuse(request, keys);
    }
    const formerPermit = delivery.permit ?? '';
    if (await waitLists.permits.covers(formerPermit, keys.limitKeys)) return true;
    // The former permit is released last, so that no other task gets the turn at a limit that both permits cover.
    delivery.permit = null;
    const admission = { delivery, id, expiresAtMs, ...keys, formerPermit, task: type.definition.name };
    const starts = await new Promise<boolean>((onResult) =>
      waitLists.admit({ ...admission, continuedIds: [], isFirst: false, onResult }),
    );
    if (!starts && !delivery.isSettled) this.#parts.channel.forget(delivery);
    await waitLists.giveUpPermit({ permit: formerPermit });
    return starts;
  }

  /**
   * With `keepOrder`, retains the permit of a task that continues as a retry or a replacement, so that no later task
   * overtakes it. Does nothing if the next call has another limit or key.
   */
  ending(request: Request): Promise<void> | undefined {
    const { delivery, type, args, kwargs } = request;
    const { permit, queue } = delivery;
    if (permit === null || permit === '' || !this.#keepsOrder(request)) return undefined;
    const next = continuationOf(request)?.next ?? null;
    if (next === null) return undefined;
    const own = { task: type.definition.name, args, kwargs, queue, headers: request.headers.custom };
    const headers = withPassedHeaders(this.#parts.config, next.headers ?? {}, own.headers);
    if (this.#orderedKeyOf({ ...next, headers }) !== this.#orderedKeyOf(own)) return undefined;
    delivery.permit = null;
    return this.waitLists.permits.releaseAndWait(permit, { hasRun: true, comesAgain: true, queue: next.queue });
  }

  /** Returns true if the request has a permit that would let another task start in its place once it is requeued. */
  losesTurn(request: Request): boolean {
    if (!request.delivery.permit) return false;
    return (
      !this.#keepsOrder(request) || this.#rulesOf(request).some((rule) => rule.limitsConcurrency && !rule.keepsOrder)
    );
  }

  /** Postpones the rate limit of the request's task, or else of its queue. Returns false if neither applies to it. */
  async postpone(request: Request, seconds: number): Promise<boolean> {
    const keys = this.#readKeys(request, this.#rulesOf(request));
    return !(keys instanceof Error) && this.waitLists.permits.postpone(keys.limitKeys, seconds);
  }

  left(request: Request): void {
    const { delivery, end, startedAt } = request;
    const { permit } = delivery;
    const comesAgain = !delivery.isGone || handedOn.has(request);
    delivery.permit = null;
    if (permit !== null && permit !== '') {
      const hasRun = startedAt !== null;
      // The end of a task lets no other start under a limit that has only a rate.
      if (hasRun && !comesAgain && this.#limitsConcurrency(request)) this.waitLists.permits.handOn(permit);
      else this.waitLists.permits.release(permit, { hasRun, comesAgain });
    }
    // A task that was discarded without running, for example because it was revoked, may still have the permit that an
    // earlier attempt retained.
    else if (!comesAgain && startedAt === null && end !== null && end.kind !== 'ignored' && this.#keepsOrder(request))
      this.#releaseRetained([request.id, ...(predecessors.get(request) ?? [])]);
  }

  /**
   * Handles permits that Redis has lost, or that other workers released because they considered this worker dead.
   * Waiting requests are requeued. A request that is just starting is left to the next check.
   */
  async recoverPermits(permits: ReadonlySet<string>): Promise<void> {
    const { state, unfinished } = this.#parts;
    const isLost = (request: Request): boolean =>
      permits.has(request.delivery.permit ?? '') && this.#limitsConcurrency(request);
    const running = [...state.active].filter((request) => isUndisturbed(request) && isLost(request));
    const requeuing = unfinished.requeue(unfinished.removeWaiting(isLost));
    await Promise.all([requeuing, running.length > 0 && this.#restorePermits(running)]);
  }

  async #restorePermits(running: readonly Request[]): Promise<void> {
    try {
      // A permit counts only against the limits that Redis knows.
      await this.waitLists.restoreLimits();
      await Promise.all(running.filter(isUndisturbed).map((request) => this.#restoreOrAbort(request)));
    } catch (error) {
      this.#parts.logger.warn('Could not record lost permits again; the next check repeats that', { error });
    }
  }

  /**
   * A run is aborted only if another worker has its message, or if this worker was declared dead and another task has
   * got the permit. The run would then write beside its successor. Any other run is healthy, and goes on.
   */
  async #restoreOrAbort(request: Request): Promise<void> {
    const { channel, logger } = this.#parts;
    const { name, id, delivery, logFields } = request;
    if (!request.isAcknowledged && channel.hasLost(delivery)) {
      request.isFenced = true;
      this.#abort(request, 'another worker has taken over its message');
      return;
    }
    const keys = this.#readKeys(request, this.#rulesOf(request));
    // Until it has rejoined, an overdue worker does not know whether it was declared dead.
    if (keys instanceof Error || channel.membership.isOverdue) return;
    const { queue, position, permit } = delivery;
    const mustYield = channel.membership.wasRecovered(permitOwner(permit ?? ''));
    const restoration = await this.waitLists.permits.restore(delivery, { id, queue, position, mustYield, ...keys });
    if (restoration === 'exceeds')
      logger.warn(`Task ${name}[${id}] runs above its concurrency limit, because Redis lost its permit`, logFields);
    if (restoration !== 'taken' || !isUndisturbed(request)) return;
    const why = 'its worker was declared dead, and another task has taken its permit';
    request.lostReason = `The task was aborted, because ${why}.`;
    this.#abort(request, why);
  }

  #abort(request: Request, why: string): void {
    const { logger, pool } = this.#parts;
    logger.warn(`Task ${request.name}[${request.id}] is asked to stop: ${why}`, request.logFields);
    pool.abort(request, new WorkerShutdownError('the worker lost its lease'));
  }

  #limitsConcurrency(request: Request): boolean {
    return this.#rulesOf(request).some(({ limitsConcurrency }) => limitsConcurrency);
  }

  #keepsOrder(request: Request): boolean {
    return this.#rulesOf(request).some(({ keepsOrder }) => keepsOrder);
  }

  async #refuse(request: Request, error: Error): Promise<false> {
    await this.#parts.settlement.settle(request, { kind: 'refused', error });
    return false;
  }

  #releaseRetained(ids: readonly string[]): void {
    // Errors can be ignored, because a periodic check also releases these permits.
    for (const id of ids) this.waitLists.permits.releaseRetained(id).catch(() => undefined);
  }

  /** Returns the limit key under which a call keeps its order, or null if there is none. */
  #orderedKeyOf(call: NextCall): string | null {
    const { queue } = call;
    const { definition, args, kwargs } = this.#nextItemOf(call.task, call.kwargs) ?? {
      ...call,
      definition: this.#parts.types.get(call.task)?.definition,
    };
    let ordered: string | null = null;
    for (const rule of definition === undefined ? [] : this.#rulesIn(queue, definition))
      if (rule.keepsOrder) ordered = limitKeyOf(rule, rule.read?.(args, kwargs, call.headers)) ?? ordered;
    return ordered;
  }

  /** A `map` or `starmap` of a task with limits counts as a call with its next item. Returns null for all other calls. */
  #nextItemOf(task: string, kwargs: Request['kwargs']): LimitedCall | null {
    const map = readMapCall(task, kwargs);
    const definition = map === null ? undefined : this.#parts.types.get(map.task)?.definition;
    const args = definition?.options.limits === undefined ? null : (map?.argsAt(map.done.length) ?? null);
    return definition === undefined || args === null ? null : { definition, args, kwargs: {} };
  }

  #rulesOf({ type, delivery, headers, kwargs }: Request): readonly Rule[] {
    return this.#rulesIn(delivery.queue, (this.#nextItemOf(headers.task, kwargs) ?? type).definition);
  }

  #rulesIn(queue: string, definition: TaskDefinition): readonly Rule[] {
    const byQueue = this.#rules.getOrInsertComputed(definition, () => new Map<string, readonly Rule[]>());
    return byQueue.getOrInsertComputed(queue, () => rulesOf(definition, queue, this.#queueLimits.get(queue)));
  }

  /**
   * Returns the counters that the request counts against (`<limit name>[:<value of by>]`), and the one among them that
   * has `keepOrder`. If both the queue and the task set `keepOrder`, the task's limit wins.
   */
  #readKeys(request: Request, rules: readonly Rule[]): { limitKeys: string[]; ordered: string | null } | Error {
    const { args, kwargs } = this.#nextItemOf(request.headers.task, request.kwargs) ?? request;
    const limitKeys: string[] = [];
    let ordered: string | null = null;
    for (const rule of rules) {
      const key = rule.read?.(args, kwargs, request.headers.custom);
      if (key instanceof BadKey) {
        if (rule.onBadKey === 'fail')
          return new PythonError('ValueError', [`the message ${key.reason}, by which it is limited`]);
        if (rule.onBadKey === undefined) this.#warn(request, key);
      }
      const limitKey = limitKeyOf(rule, key);
      if (limitKey === null) continue;
      limitKeys.push(limitKey);
      if (rule.keepsOrder) ordered = limitKey;
    }
    return { limitKeys, ordered };
  }

  /** Warns about a missing key, which may be misspelled. Logs once per task name, because thousands of messages may lack it. */
  #warn({ name, id }: Request, { reason }: BadKey): void {
    if (this.#warned.has(name)) return;
    this.#warned.add(name);
    this.#parts.logger.warn(
      `Task ${name}[${id}] shares its limit with other calls that lack a key: the message ${reason}. Further occurrences are not logged`,
    );
  }
}

/** Returns true for a run that has neither ended nor been aborted for a lost message or permit. */
function isUndisturbed({ isRunning, isFenced, lostReason }: Request): boolean {
  return isRunning && !isFenced && lostReason === null;
}
