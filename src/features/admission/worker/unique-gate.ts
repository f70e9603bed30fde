/**
 * Enforces the `unique` task option in the worker. Scripts in Redis make the decisions (../unique), and this class
 * applies them.
 *
 * - `enter`: the request acquires its key, waits for it in Redis, or is discarded as a duplicate.
 * - `begin`: the task starts. With `until: 'started'`, this releases the key.
 * - `ending`: the key is released before the outcome is stored, so a caller that sees the outcome can send the next
 *   task immediately.
 * - `left`: the outcome is stored, and requests waiting for the key are woken.
 *
 * A retry or a replacement with the same key needs no step here, because sending it transfers the key to the new message
 * (features/admission/unique/sending.ts).
 */
import { shouldStore } from '../../../backend/should-store.ts';
import { IdempotentCalls } from '../../../broker/holding/idempotent-calls.ts';
import { debounceNameOf, NOTE_UNIQUE_KEY, turnTimeOf } from '../debounce/debounced.ts';
import { isDueBy } from '../../../broker/holding/position.ts';
import type { EnteringCall, EnterResult, ParkDelay, ReleasingCall, UniqueCall } from '../unique/scripts.ts';
import { Uniques } from '../unique/uniques.ts';
import { PythonError } from '../../../protocol/exceptions.ts';
import { inheritsKey, type Origin } from '../../../protocol/origin.ts';
import { isIntermediatePart, replacesKey } from '../../../protocol/replaced-keys.ts';
import { SENT_AT } from '../../../protocol/sent-at.ts';
import { READY_STATES } from '../../../protocol/states.ts';
import type { BadKey, KeyReader } from '../../../tasks/arguments/argument-key.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { uniqueReader } from '../unique/key.ts';
import { continuationOf, originOf, predecessors } from '../../continuation/worker/continuation.ts';
import { HeldKeys } from './held-keys.ts';
import { dropLinks, droppedLinks } from '../../../worker/request/apply-changes.ts';
import type { RequestOutcome } from '../../../worker/request/end.ts';
import type { GateResult } from '../../../worker/request/gate-result.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { Parts } from '../../../worker/parts.ts';

export type UniquePorts = Pick<
  Parts,
  'backend' | 'background' | 'broker' | 'channel' | 'config' | 'logger' | 'park' | 'settlement'
>;

/**
 * Outcomes after which the task may be retried or redelivered. That is decided only later, so its unique key must not
 * be released yet.
 */
const REPEATABLE_OUTCOMES: ReadonlySet<RequestOutcome['kind']> = new Set(['retry', 'rejected', 'timeout', 'lost']);

export class UniqueGate {
  readonly #parts: UniquePorts;
  readonly #uniques: Uniques;
  readonly #calls: IdempotentCalls;
  readonly #closed = new AbortController();
  readonly #readers = new Map<TaskDefinition, KeyReader>();
  /** The requests that acquired their unique key in `enter`, until they have left and released it. */
  readonly #holders: HeldKeys;
  /** The requests that have released their key. The value is true if waiting requests must be woken. */
  readonly #released = new WeakMap<Request, boolean>();
  /** Names of the tasks for which a missing key has already been logged. */
  readonly #warned = new Set<string>();

  constructor(parts: UniquePorts) {
    this.#parts = parts;
    const { channel, broker, logger } = parts;
    const { signal } = this.#closed;
    const { redis, instance } = channel;
    this.#uniques = new Uniques(redis, broker, (holder) => channel.backpressure?.reach(holder));
    this.#calls = new IdempotentCalls({ redis, keys: broker.keys, logger, instance, closed: signal });
    this.#holders = new HeldKeys(channel, broker.keys);
    channel.reconciler.add(this.#holders);
  }

  /** Aborted only when the worker's last task has stopped. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  sweep(): Promise<unknown> {
    return this.#uniques.sweep(!this.#parts.channel.canTrustLeases);
  }

  close(): void {
    this.#closed.abort();
  }

  /**
   * Tries to acquire the request's unique key, and resolves to true if it may proceed now. A task with a future ETA
   * goes back to Redis until then, and keeps its key while it waits.
   */
  async enter(request: Request): Promise<boolean> {
    const { channel } = this.#parts;
    const { delivery } = request;
    const key = this.#keyOf(request);
    const debounceName = debounceNameOf(request.envelope);
    try {
      if (debounceName !== null) await this.#giveUpFormerKey(request, debounceName, typeof key === 'string' ? key : '');
      if (typeof key !== 'string') return await this.#enterWithoutKey(request, key);
      if (delivery.arrivedWhileIdle && !(await delivery.whenHeld())) {
        channel.forget(delivery);
        return false;
      }
      return await this.#enter(request, callOf(request, key, channel.instance), false);
    } catch (error) {
      // The Redis call failed because this worker has shut down. Do not start the task: other workers will requeue its
      // message.
      if (this.#closed.signal.aborted) return false;
      throw error;
    }
  }

  /** Marks the unique task as started and returns true if it may run. Otherwise its message is requeued. */
  begin(request: Request): GateResult {
    const call = this.#holders.get(request);
    // Other workers treat a unique key as taken while its task's message is in `unacked`. A late-ack message stays
    // there during the run, so nothing has to be written to Redis, unless the key is to be released at the start
    // (`until: 'started'`), or must outlast the message's expiry.
    if (call === undefined || (request.acksLate && !call.isUntilStarted && !isExpiryLifted(request))) return true;
    return this.#begin(request, call, !request.acksLate).then(async (mayStart) => {
      if (!mayStart) await request.delivery.requeue();
      return mayStart;
    });
  }

  /**
   * For a request that has passed `enter`, and whose arguments may have been replaced: exchanges its key if they have
   * another one. Returns false if it waits for that key or has ended instead.
   */
  async exchangeKey(request: Request): Promise<boolean> {
    if (request.type.definition.options.unique === undefined) return true;
    const held = this.#holders.get(request);
    if (held?.key === this.#keyOf(request)) return true;
    this.#holders.delete(request);
    if (held !== undefined) await this.#giveUp(held);
    return this.enter(request);
  }

  ending(request: Request, end: RequestOutcome): Promise<void> | undefined {
    if (request.type.definition.options.unique === undefined) return undefined;
    const call = this.#holders.get(request);
    // The task has timed out or was terminated, but its handler is still running (`overrun`). Its message is about to
    // leave `unacked`, so other workers would take its unique key as free and start a duplicate. Record the task as
    // running in Redis instead, so that it keeps the key until `left` is called.
    if (call !== undefined && request.overrun !== null) return this.#begin(request, call, true).then(() => undefined);
    // A suspended task keeps its message, and so its key, but no longer expires.
    if (end.kind === 'suspended') {
      if (call === undefined || request.headers.expires === null) return undefined;
      return this.#begin(request, call, request.isAcknowledged).then(() => undefined);
    }
    // Release the unique key now, with two exceptions. A task that may be retried or redelivered keeps it. And a
    // duplicate never had it: releasing would only delete the record of when the duplicate was sent, which is needed to
    // recognize it if its message is redelivered before the ack.
    const isDuplicate = call === undefined && !(end.kind === 'discarded' && end.reason !== 'duplicate');
    return isDuplicate || REPEATABLE_OUTCOMES.has(end.kind) ? undefined : this.#release(request);
  }

  left(request: Request): void {
    if (request.type.definition.options.unique === undefined) return;
    const forget = (): void => this.#holders.delete(request);
    if (request.delivery.isGone || this.#released.has(request))
      this.#parts.background.run('releasing the key of a task', this.#releaseAndWake(request).finally(forget));
    else forget();
  }

  async #enterWithoutKey(request: Request, key: BadKey | null): Promise<boolean> {
    const { settlement, park, logger } = this.#parts;
    const { name, id } = request;
    if (key !== null && request.type.definition.options.unique?.onBadKey === 'fail') {
      const error = new PythonError('ValueError', [`the message ${key.reason}, by which it is unique`]);
      await settlement.settle(request, { kind: 'refused', error });
      return false;
    }
    if (key !== null && !this.#warned.has(name)) {
      this.#warned.add(name);
      logger.warn(
        `Task ${name}[${id}] runs without the key that makes it unique: the message ${key.reason}. This is logged once for each task`,
      );
    }
    if (!request.hasFutureEta) return true;
    await park(request.delivery, Number(request.etaMs) / 1000);
    return false;
  }

  async #enter(request: Request, call: UniqueCall, hasNoOutcome: boolean): Promise<boolean> {
    const { channel, park } = this.#parts;
    const { delivery, etaMs } = request;
    const decision = await this.#calls.retry('take a key', () =>
      this.#uniques.enter({ ...enteringCallOf(request, call), hasNoOutcome, isUnsure: !channel.canTrustLeases }),
    );
    switch (decision.kind) {
      case 'run':
        this.#holders.set(request, call);
        return true;
      case 'later':
        await park(delivery, Number(etaMs) / 1000);
        return false;
      case 'copy':
        this.#log(request, 'another call with this id has the same key');
        await delivery.ack();
        return false;
      case 'duplicate':
        return this.#discardDuplicate(request, decision.of);
      case 'wait':
        return this.#wait(request, call, decision);
      case 'ended':
        return this.#join(request, call, decision);
    }
  }

  async #discardDuplicate(request: Request, of: string): Promise<false> {
    this.#log(request, `${of} has the same key`);
    await this.#parts.settlement.settle(request, { kind: 'discarded', reason: 'duplicate' });
    return false;
  }

  async #wait(request: Request, call: UniqueCall, pause: ParkDelay & { readonly hasWoken?: boolean }): Promise<false> {
    const { channel, park } = this.#parts;
    await park(request.delivery, pause.dueAt);
    // The message now waits in Redis until `pause.dueAt`. If the unique key was released while the message was being
    // stored, this call makes it due at once. Errors can be ignored, because the message is then still checked again at
    // `pause.dueAt`.
    const parked = await this.#uniques.parked(call).catch(() => null);
    channel.wakeAt(Date.now() / 1000 + pause.seconds);
    if (parked?.isWoken === true || pause.hasWoken === true) channel.wakeAt(Date.now() / 1000);
    return false;
  }

  /** Completes a duplicate with the outcome of the original task that had the same key. */
  async #join(request: Request, call: UniqueCall, ended: Extract<EnterResult, { kind: 'ended' }>): Promise<boolean> {
    const { backend, channel, settlement } = this.#parts;
    if (!ended.isStored) return this.#discardDuplicate(request, ended.of);
    const outcome = await backend.fetch(ended.of).catch(() => null);
    if (outcome === null || !READY_STATES.has(outcome.status)) {
      // The tasks of a replacement have unknown ids, and may be queued behind further duplicates.
      if (ended.isReplaced === true) channel.backpressure?.letPass(request.delivery.queue);
      return ended.seconds > 0 ? this.#wait(request, call, ended) : this.#enter(request, call, true);
    }
    this.#log(request, `it gets the outcome of ${ended.of}, which had the same key`);
    // The handler's decision not to continue is part of its outcome.
    dropLinks(request, ended.dropped?.split(' ') ?? []);
    await settlement.settle(request, { kind: 'joined', outcome });
    return false;
  }

  async #begin(request: Request, call: UniqueCall, isAcknowledged: boolean): Promise<boolean> {
    const beginning = {
      ...call,
      isAcknowledged,
      isExpiryLifted: isExpiryLifted(request),
      storesOutcome: this.#stores(request),
    };
    const { mayStart, isAwaited } = await this.#calls.retry('begin a unique task', () =>
      this.#uniques.begin(beginning),
    );
    if (isAwaited) this.#parts.background.run('waking the waiters of a key', this.#wake(call.key));
    return mayStart;
  }

  async #release(request: Request): Promise<void> {
    const call = this.#callOf(request);
    if (call === null) return;
    const dropped = droppedLinks(request).join(' ');
    const releasing = { ...call, run: runOf(request), storesOutcome: this.#stores(request), dropped };
    const { isAwaited } = await this.#calls.retry('free a key', () => this.#uniques.release(releasing));
    this.#released.set(request, isAwaited);
  }

  async #releaseAndWake(request: Request): Promise<void> {
    if (!this.#released.has(request)) await this.#release(request);
    const call = this.#released.get(request) === true ? this.#callOf(request) : null;
    if (call === null) return;
    // Make the messages that wait for this unique key due, so that they are checked again. With `until: 'started'`, the
    // key was already released when the task started, so the end of the run matters only to the duplicates that wait
    // for its outcome. Select those by passing its id.
    const isRun = call.isUntilStarted && request.startedAt !== null;
    await this.#wake(call.key, isRun ? call.id : '');
  }

  /** A debounced call may have overwritten a message that holds another key, or waits for it. Releases that key. */
  async #giveUpFormerKey(request: Request, name: string, key: string): Promise<void> {
    const { channel, broker } = this.#parts;
    const note = (released: string): Promise<string | null> =>
      this.#calls.retry('note a key', () =>
        NOTE_UNIQUE_KEY.run(channel.redis, broker.keys, name, request.delivery.field, key, released),
      );
    for (let former = await note(''); former !== null; former = await note(former))
      await this.#giveUp(callOf(request, former, ''));
  }

  /** Releases a key whose work the call will not do. */
  async #giveUp(call: UniqueCall): Promise<void> {
    await this.#calls.retry('free a key', () => this.#uniques.release({ ...call, run: null, storesOutcome: false }));
    await this.#wake(call.key);
  }

  async #wake(key: string, joined?: string): Promise<void> {
    // Make the messages that wait in Redis for this unique key due now. Errors can be ignored: each of them has its own
    // recheck time, so it is only delayed.
    await this.#uniques.wake(key, joined).catch(() => undefined);
    this.#parts.channel.wakeAt(Date.now() / 1000);
  }

  /**
   * Returns the request's unique key and options. Even a request that never went through `enter` may hold its key,
   * acquired by its sender or an earlier delivery.
   */
  #callOf(request: Request): UniqueCall | null {
    const call = this.#holders.get(request);
    if (call !== undefined) return call;
    const key = this.#keyOf(request);
    return typeof key === 'string' ? callOf(request, key, '') : null;
  }

  /** Computes the request's unique key. Returns null for a broadcast, which every worker runs. */
  #keyOf({ delivery, type: { definition }, args, kwargs, headers }: Request): string | BadKey | null {
    if (this.#parts.channel.isBroadcast(delivery)) return null;
    const reader = this.#readers.getOrInsertComputed(definition, () => uniqueReader(definition, this.#parts.config));
    return reader(args, kwargs, headers.custom);
  }

  /** Returns true if an outcome will be stored under the request's id. A run that has not ended is assumed to succeed. */
  #stores({ ignoresResult, type, end }: Request): boolean {
    if (!this.#parts.backend.isEnabled) return false;
    if (end?.kind === 'ignored') return end.replacement?.ignoresResult === false;
    const policy = { ignoreResult: ignoresResult, storeErrorsEvenIfIgnored: type.storeErrorsEvenIfIgnored };
    return shouldStore(end === null || end.kind === 'success' ? 'SUCCESS' : 'FAILURE', policy);
  }

  #log({ name, id, logFields }: Request, why: string): void {
    this.#parts.logger.info(`Task ${name}[${id}] does not run: ${why}`, logFields);
  }
}

/** Returns true if the message has an expiry that has ceased to apply, as it does when a job starts. */
function isExpiryLifted({ headers, expiresAtMs, end }: Request): boolean {
  return headers.expires !== null && (expiresAtMs === null || end?.kind === 'suspended');
}

/** Returns how the request's run ended, or null if the task has not done its work. */
function runOf(request: Request): ReleasingCall['run'] {
  const kind = request.end?.kind;
  if (kind === 'poison') return 'ended';
  if (request.startedAt === null) return null;
  const continuation = continuationOf(request);
  if (continuation !== null) return continuation.kind === 'replace' ? 'replaced' : null;
  return kind === 'revoked' ? 'terminated' : 'ended';
}

/** Returns when the message left its list, which decides the call's age. Returns null if that is not known. */
function arrivalOf({ delivery: { leftAt, position }, hasFutureEta, etaMs }: Request): number | null {
  // With `keepOrder`, a future ETA is the position, which does not tell when the call was made.
  return leftAt ?? (hasFutureEta && isDueBy((etaMs ?? 0) / 1000, position) ? null : position);
}

/** Returns the origin that decides the call's role (../unique/README.md). */
function originForKey(request: Request, { onDuplicate }: UniqueCall): Origin {
  const origin = originOf(request);
  // A replacement with the same key inherits it exactly as a retry does.
  if (origin === 'replacement' && inheritsKey(request.headers, request.headers.custom)) return 'retry';
  // A debounced call has the latest arguments, so it waits for the key instead of being a duplicate. With 'after', it
  // yields only to a newer call.
  const isDebounced = origin === 'call' && debounceNameOf(request.envelope) !== null;
  return isDebounced && onDuplicate !== 'after' ? 'rerun' : origin;
}

function enteringCallOf(request: Request, call: UniqueCall): EnteringCall {
  const { delivery, deliveryInfo, headers, etaMs, expiresAtMs } = request;
  const sentAt = headers.custom[SENT_AT];
  return {
    ...call,
    queue: delivery.queue,
    origin: originForKey(request, call),
    isMarkedPart: replacesKey(headers.custom, call.key),
    isIntermediate: isIntermediatePart(headers.custom, call.id, call.key),
    predecessor: predecessors.get(request)?.[0],
    parentId: headers.parentId,
    isRedelivered: deliveryInfo.redelivered,
    sentAt: typeof sentAt === 'string' ? sentAt : undefined,
    position: arrivalOf(request),
    turnAt: turnTimeOf(request.envelope),
    priority: deliveryInfo.priority,
    etaMs,
    expiresAtMs,
  };
}

function callOf({ id, delivery, type }: Request, key: string, instance: string): UniqueCall {
  const { onDuplicate = 'skip', until } = type.definition.options.unique ?? {};
  return { key, id, tag: delivery.field, instance, onDuplicate, isUntilStarted: until === 'started' };
}
