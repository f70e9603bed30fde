/** The gates that every task has: revokes, expiry, ETA, `rate_limit` and the limit on crashes. */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { CANVAS_AT } from '../../protocol/canvas-time.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { hasNoFailureFollowUps, hasNoFollowUps } from '../canvas/follow-ups.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';
import { ReceivedReporter } from '../reporting/task-received.ts';
import { LATER, type GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import { exceedsCrashLimit } from '../settling/poison.ts';
import type { Uses } from './components.ts';

type Shared = Uses<
  'config' | 'logger' | 'state' | 'channel' | 'settlement' | 'features' | 'taskEvents' | 'background' | 'rateLimits'
>;

export interface CoreGatesPorts extends Shared {
  readonly observer: TaskObserver | undefined;
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<unknown>;
}

export class CoreGates {
  readonly #ports: CoreGatesPorts;
  readonly #arrivals: ReceivedReporter;

  constructor(ports: CoreGatesPorts) {
    this.#ports = ports;
    this.#arrivals = new ReceivedReporter(ports.taskEvents, ports.logger);
  }

  checkOnArrival(request: Request): true | typeof LATER {
    const { id, delivery } = request;
    request.isRevoked ||= this.#ports.state.queuedRevokes?.has(id, delivery.decode(), delivery.queue) === true;
    const reason = this.#discardReason(request);
    if (reason === null) return true;
    this.#arrivals.discarded(request, reason);
    this.discard(request, reason);
    return LATER;
  }

  /** Marks a task as revoked if its canvas was sent before an expired revoke, and passes the time of the canvas on. */
  checkCanvas(request: Request): GateResult {
    const { id, headers, delivery, envelope, body } = request;
    const revokes = this.#ports.state.queuedRevokes;
    const isLater = headers.parentId !== null;
    if (revokes === undefined || (!isLater && hasNoFollowUps(body.embed) && hasNoFailureFollowUps(body.embed)))
      return true;
    const decode = (): Envelope => delivery.decode();
    const time = revokes.canvasTimeOf(envelope, decode, delivery.queue);
    if (time === undefined) return true;
    request.properties = { ...envelope.properties, [CANVAS_AT]: time };
    const checking = isLater && revokes.hasLaterTask(id, decode, time);
    if (checking === false) return true;
    return checking.then((isRevoked) => {
      request.isRevoked ||= isRevoked;
      return true;
    });
  }

  checkBeforeStart(request: Request): GateResult {
    const reason = this.#discardReason(request);
    return reason === null || this.#ports.settlement.settle(request, { kind: 'discarded', reason }).then(() => false);
  }

  /**
   * Requeues the message if too many tasks of its type already wait for `rate_limit`. This must run before the task
   * acquires a unique key or a share of a limit.
   */
  hasRoomUnderRateLimit(request: Request): GateResult {
    return this.#ports.rateLimits.requeueIfFull(request)?.then(() => false) ?? true;
  }

  reportReceived(request: Request): true {
    this.#arrivals.received(request);
    return true;
  }

  /**
   * Leaves a message in Redis until its ETA. Differs from Celery, where it waits in memory: here it does not count
   * against the prefetch and survives this worker.
   */
  waitForEta(request: Request): typeof LATER {
    const parked = this.#ports.park(request.delivery, Number(request.etaMs) / 1000);
    return this.#finishInBackground(request, 'parking a message', parked);
  }

  waitForRateLimit(request: Request): true | typeof LATER {
    const { observer, rateLimits } = this.#ports;
    request.delivery.markSorted();
    observer?.reserved(request);
    return rateLimits.admit(request);
  }

  checkCrashLimit(request: Request): GateResult {
    const { crashes } = request;
    if (crashes === null || !exceedsCrashLimit(crashes, this.#ports.config.celeriacMaxCrashes)) return true;
    return this.#ports.channel.membership.falselyDeclaredDead(crashes.alone).then(async (alive) => {
      if (alive.length === 0) await this.#ports.settlement.settle(request, { kind: 'poison', crashes });
      else {
        // The task seemed to have crashed too many workers, but some of those (`alive`) were only wrongly considered
        // dead. Remove them from the message's crash history, and requeue the message instead of failing the task.
        request.takeAck();
        await request.delivery.requeue({ ...crashes, alone: crashes.alone.filter((each) => !alive.includes(each)) });
      }
      return false;
    });
  }

  /**
   * Ends a revoked or expired request in the background, without running it. The request must neither have a slot nor
   * be queued for one.
   */
  discard(request: Request, reason: 'revoked' | 'expired'): void {
    const settling = this.#ports.settlement.settle(request, { kind: 'discarded', reason });
    this.#finishInBackground(request, 'ending a task', settling);
  }

  isRevokedOrExpired(request: Request): boolean {
    return this.#discardReason(request) !== null;
  }

  /**
   * Finishes `work` in the background, then calls the hook `left`. The request no longer needs a slot, so the worker
   * can fetch other messages meanwhile.
   */
  #finishInBackground(request: Request, what: string, work: Promise<unknown>): typeof LATER {
    const { background, features } = this.#ports;
    background.run(
      what,
      work.finally(() => features.left(request)),
    );
    return LATER;
  }

  /** Returns the reason why a task must be discarded (revoked or expired), or null if it may run. */
  #discardReason(request: Request): 'revoked' | 'expired' | null {
    if (request.isRevoked || this.#ports.state.isRevoked(request.headers)) return 'revoked';
    return request.isExpired ? 'expired' : null;
  }
}
