/**
 * Decides when a new job is first written: at its start, or when it has to wait. A job that waits must be found, paused and
 * cancelled, and a copy must be recognized before the job that it copies has ended (job-copies.ts).
 */
import { isJobMessage, RESUMES_HEADER } from '../../../protocol/job-message.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';
import { signals } from '../../../signals/signals.ts';
import { setTimeout } from '../../../util/async/timers.ts';
import { TransientMap } from '../../../util/values/transient.ts';
import type { Request } from '../../../worker/request/request.ts';

/** A job that has not started after this many rounds counts as waiting. The manual promises half a second. */
const MAX_ROUNDS = 5;
const ROUND_MS = 100;
/** Whether a job may expire depends on what is stored, so that is read on arrival if it expires this soon. */
const EXPIRY_MARGIN_MS = 60_000;

export class DeferredArrivals {
  readonly #register: (request: Request) => void;
  /** The jobs that have neither started nor been registered, with the round in which each has arrived. */
  readonly #waiting = new TransientMap<Request, number>();
  /** The jobs whose arrival was deferred, until they leave the worker. */
  readonly #byId = new TransientMap<string, Request>();
  #timer: NodeJS.Timeout | undefined;
  #round = 0;

  constructor(register: (request: Request) => void) {
    this.#register = register;
  }

  /** Returns false if the job must be checked now. A second message with a job's id must, because it may be a copy. */
  add(request: Request): boolean {
    // A receiver of the signal may look the job up at once.
    if (!goesStraightToSlot(request) || signals.taskReceived.isListened || this.#byId.has(request.id)) return false;
    this.#byId.set(request.id, request);
    this.#waiting.set(request, this.#round);
    this.#timer ??= setTimeout(() => this.#registerOverdue(), ROUND_MS).unref();
    return true;
  }

  /** Returns true if the job's arrival has yet to be written, which is then up to the caller. */
  take(request: Request): boolean {
    return this.#waiting.delete(request);
  }

  left(request: Request): void {
    if (this.#byId.size === 0 || this.#byId.get(request.id) !== request) return;
    this.#byId.delete(request.id);
    this.take(request);
  }

  #registerOverdue(): void {
    this.#round += 1;
    for (const [request, round] of this.#waiting.entries()) {
      if (this.#round - round < MAX_ROUNDS) break;
      if (this.take(request)) this.#register(request);
    }
    this.#timer = this.#waiting.size > 0 ? this.#timer?.refresh() : undefined;
  }
}

/** Returns false for a job that a manager has sent, or that has been in a worker before. */
export function isProbablyNew({ headers, kwargs, delivery, deliveryInfo }: Request): boolean {
  const isManaged = isJobMessage(headers.custom, kwargs) || headers.custom[RESUMES_HEADER] !== undefined;
  const isBack = deliveryInfo.redelivered || delivery.permit !== null || isLaterAttempt(headers, headers.custom);
  return !isManaged && !isBack;
}

/** Returns true for a new job that inherits nothing, and whose message gives it no reason to wait. */
function goesStraightToSlot(request: Request): boolean {
  const { headers, delivery, hasFutureEta, expiresAtMs } = request;
  if (hasFutureEta || delivery.isDue || headers.replacedTaskNesting > 0 || !isProbablyNew(request)) return false;
  return expiresAtMs === null || expiresAtMs > Date.now() + EXPIRY_MARGIN_MS;
}
