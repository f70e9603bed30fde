/** Requeues the tasks that this worker will not finish, or fails them if they cannot be delivered again. */
import type { Delivery } from '../broker/holding/delivery.ts';
import { SoftTimeLimitExceeded, WorkerShutdownError } from '../errors.ts';
import { sentences } from '../log.ts';
import { recordThrown } from '../tasks/context/run-details.ts';
import { describeError, isAbort, isOneOf, tracebackOf } from '../tasks/outcome/failure.ts';
import { lostForGood } from '../tasks/outcome/outcome.ts';
import { sleep } from '../util/async/sleep.ts';
import type { Request } from './request/request.ts';
import type { Dispatcher } from './consumer/dispatcher.ts';
import type { Gates } from './consumer/gates.ts';
import type { Uses } from './gates/components.ts';

/** How long the running steps and items of a task may take after a cold stop, and so may the storing of an outcome. */
const WIND_DOWN_MS = 2000;

/** How long the runs that were acknowledged early may take after an error outside any task. */
const CRASH_DRAIN_MS = 30_000;
const CHECK_MS = 50;
const STOPPED = lostForGood('Its worker was stopped while it ran.');

type Shared = Uses<'state' | 'channel' | 'settlement' | 'features' | 'rateLimits' | 'pool' | 'taskEvents' | 'logger'>;

export interface UnfinishedTasksOptions extends Shared {
  readonly dispatcher: Dispatcher;
  readonly gates: Gates;
}

export class UnfinishedTasks {
  readonly #options: UnfinishedTasksOptions;
  #aborted: readonly Request[] = [];

  constructor(options: UnfinishedTasksOptions) {
    this.#options = options;
  }

  /** Requeues the requests that are waiting for a slot or a `rate_limit` token. Called during shutdown. */
  async requeueOnShutdown(): Promise<void> {
    const { gates, channel, settlement, features, rateLimits, state } = this.#options;
    await gates.idle();
    await channel.waiting?.idle();
    const waiting = [...rateLimits.remove(() => true), ...state.unreserveAll()];
    // A waiting task may have been revoked so long ago that its ID has dropped out of the set of revoked IDs, which is
    // limited in age and size. Only this request's `isRevoked` flag still shows the revoke, so the task would run if it
    // were requeued. Discard it instead.
    const isForgotten = ({ isRevoked, headers }: Request): boolean => isRevoked && !state.isRevoked(headers);
    const ending = waiting.filter(isForgotten).map(async (request) => {
      await settlement.settle(request, { kind: 'discarded', reason: 'revoked' });
      features.left(request);
    });
    await Promise.all([this.requeue(waiting.filter((request) => !isForgotten(request))), ...ending]);
  }

  /** Resolves to true if a run with the option `handOver` may stop, so that its message is requeued. */
  async mayHandOver(request: Request): Promise<boolean> {
    const { channel, features, logger } = this.#options;
    for (const feature of features.with('handOverObstacle')) {
      const why = await feature.handOverObstacle?.(request);
      if (why === undefined) continue;
      logger.warn(`Task ${request.name}[${request.id}] is not handed over, because ${why}`, request.logFields);
      return false;
    }
    // If the prefetched messages were requeued after the job, they would get ahead of it.
    await channel.stopTaking();
    await this.requeueOnShutdown();
    return true;
  }

  /**
   * Aborts running tasks and ignores their outcomes. Those that were acknowledged early fail, or are revoked after a terminate.
   *
   * A task with steps or items first gets time to finish the running ones, which its next run would repeat. If it ends in that
   * time, its outcome counts: it may have cleared its checkpoint. The other tasks are aborted at once, but requeued with it,
   * because one that ignores its signal works on until the pool stops.
   *
   * @param onAbort - called just before a request is aborted
   * @returns undefined if all tasks were aborted at once
   */
  abortRunning(onAbort: (request: Request) => void): Promise<unknown> | undefined {
    const { dispatcher, taskEvents, pool, state } = this.#options;
    dispatcher.abandon();
    this.#aborted = [...state.active, ...state.starting];
    const abort = (request: Request): void => {
      onAbort(request);
      // Send `task-cancelled` before the messages are requeued. Monitors show the state from the last event, so if it
      // came after the events of the next worker that runs the task, they would show that run as cancelled.
      if (request.isRunning && !request.isAcknowledged) taskEvents.cancelled(request);
      pool.abort(request, new WorkerShutdownError());
    };
    const windDown = async (request: Request): Promise<void> => {
      await dispatcher.spare(request, pool.windDown(request), WIND_DOWN_MS);
      if (state.active.has(request)) abort(request);
    };
    const windingDown: Promise<void>[] = [];
    for (const request of this.#aborted) {
      if (request.hasUsedFence && !request.isAcknowledged) windingDown.push(windDown(request));
      else abort(request);
      if (isAckedEarly(request)) windingDown.push(this.#giveUp(request));
    }
    return windingDown.length === 0 ? undefined : Promise.all(windingDown);
  }

  /**
   * Gives the runs that were acknowledged early time to finish before the process exits, and fails the rest of them. The
   * other runs are not awaited, because they are delivered again.
   */
  async drainForCrash(): Promise<void> {
    const { channel, dispatcher, logger, state } = this.#options;
    const remaining = (): Request[] => [...state.starting, ...state.active].filter(({ acksLate }) => !acksLate);
    dispatcher.stopForCrash();
    if (remaining().length === 0) return;
    logger.warn(
      `${remaining().length} task(s) that cannot be delivered again get ${CRASH_DRAIN_MS / 1000} s to finish`,
    );
    // An error can be ignored, because recovery requeues the waiting tasks too.
    channel
      .stopTaking()
      .then(() => this.requeueOnShutdown())
      .catch(() => undefined);
    const deadline = performance.now() + CRASH_DRAIN_MS;
    while (remaining().length > 0 && performance.now() < deadline) await sleep(CHECK_MS);
    await Promise.all(
      remaining()
        .filter(isAckedEarly)
        .map((request) => this.#giveUp(request)),
    );
  }

  /** Fails a run in the worker's own process at once, because its handler may wait for an event that will never come. */
  fail(request: Request, thrown: Error): void {
    const { controller, isRunning, signum, startedAt, type } = request;
    const { context } = controller;
    // A terminated run is revoked, whatever goes wrong in it.
    if (!isRunning || signum !== null || context === undefined) return;
    const error = controller.signal.aborted && isAbort(thrown) ? (controller.signal.reason as Error) : thrown;
    // Any other stop that has killed a program decides the outcome itself.
    if (error !== thrown && !(error instanceof SoftTimeLimitExceeded)) return;
    recordThrown(context, error);
    controller.abort(error);
    context.end(error);
    void this.#options.dispatcher.forceSettle(request, {
      kind: 'failure',
      exception: describeError(error),
      traceback: tracebackOf(error),
      isExpected: isOneOf(error, type.definition.options.throws),
      runtimeSeconds: Date.now() / 1000 - Number(startedAt),
      ...(context.trace && { trace: context.trace }),
    });
  }

  /**
   * Ends a run that no worker will repeat. Resolves when its outcome is stored. If the run already had an outcome, that
   * one counts.
   */
  #giveUp(request: Request): Promise<void> {
    const { dispatcher } = this.#options;
    const { signum, isReplacing } = request;
    const stored = dispatcher.spare(request, Promise.resolve(), WIND_DOWN_MS);
    if (!isReplacing)
      void dispatcher.forceSettle(
        request,
        signum === null ? STOPPED : { kind: 'revoked', reason: 'terminated', signum },
      );
    return stored;
  }

  /** Requeues the aborted tasks that use late acknowledgement or have not started yet. */
  async requeueAborted(): Promise<void> {
    await Promise.all([
      this.requeue(this.#aborted.filter(({ isAcknowledged }) => !isAcknowledged)),
      this.#undoEarlyAcks(this.#aborted),
    ]);
  }

  /** Requeues all requests that are waiting for a slot, except `except`. They are not marked as redelivered. */
  async requeueReserved(except: Request | undefined): Promise<void> {
    const { channel, state } = this.#options;
    // Do not requeue broadcast messages: every other worker has already received its own copy, and this copy is meant
    // for this worker.
    await this.#requeueUnmarked(
      state.unreserveAll((request) => request === except || channel.isBroadcast(request.delivery)),
    );
  }

  /**
   * Requeues the matching requests that are waiting for a slot or a `rate_limit` token. They are not marked as
   * redelivered.
   */
  async requeueMatching(matches: (request: Request) => boolean): Promise<void> {
    const leaving = this.removeWaiting(matches);
    if (leaving.length > 0) await this.#requeueUnmarked(leaving);
  }

  /** Returns requests that have passed no gate to the front of their lists. */
  async undoFetch(requests: readonly Request[]): Promise<void> {
    const { channel, features } = this.#options;
    await channel.undoFetch(requests.map(({ delivery }) => delivery));
    for (const request of requests) features.left(request);
  }

  /** Removes and returns the matching requests that are waiting for a slot or a `rate_limit` token. */
  removeWaiting(matches: (request: Request) => boolean): Request[] {
    const { rateLimits, state } = this.#options;
    return [...state.unreserveAll((request) => !matches(request)), ...rateLimits.remove(matches)];
  }

  async #requeueUnmarked(leaving: readonly Request[]): Promise<void> {
    const { channel, features } = this.#options;
    await channel.requeueUnmarked(leaving.map(({ delivery }) => delivery));
    for (const request of leaving) features.left(request);
  }

  /**
   * Terminates running late-ack tasks whose messages another worker has taken over. No state is stored, because the
   * other worker stores it.
   *
   * Celery's Request.cancel terminates all late-ack tasks on every connection loss, because Celery always redelivers
   * them.
   */
  terminateTakenOver(isLost: (delivery: Delivery) => boolean): void {
    const { dispatcher, logger, pool, state } = this.#options;
    for (const request of [...state.active]) {
      if (!request.isRunning || request.isAcknowledged || !isLost(request.delivery)) continue;
      logger.warn(sentences.taskCancelled(request.name, request.id), request.logFields);
      void dispatcher.forceSettle(request, { kind: 'ignored', runtimeSeconds: 0 });
      pool.terminate(request, 'SIGTERM');
    }
  }

  /** Requeues these requests, marked as redelivered. */
  async requeue(candidates: readonly Request[]): Promise<void> {
    const { channel, features, logger } = this.#options;
    const requests = candidates.filter(({ delivery }) => !delivery.isSettled);
    if (requests.length === 0) return;
    const restored = await channel.requeue(requests.map((request) => request.delivery));
    for (const request of requests) features.left(request);
    if (restored > 0) logger.info(sentences.restoring(restored));
  }

  /** Restores the messages of requests whose early ack is already in flight but that will not start here. */
  async #undoEarlyAcks(requests: readonly Request[]): Promise<void> {
    const { channel, logger, features } = this.#options;
    const acks = requests.flatMap((request) => {
      const { ack, delivery, envelope } = request;
      if (ack.state !== 'undoable') return [];
      const answer = ack.reply.then((isOurs) => {
        if (isOurs) features.left(request);
        return isOurs;
      });
      return [{ delivery, priority: envelope.properties['priority'], answer }];
    });
    if (acks.length === 0) return;
    const restored = await channel.undoAcks(acks);
    if (restored > 0) logger.info(sentences.restoring(restored));
  }
}

/** Returns true for a task that has begun its run after an early ack. */
function isAckedEarly({ ack, acksLate }: Request): boolean {
  return !acksLate && ack.state === 'done';
}
