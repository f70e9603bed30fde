/**
 * Spares a job that starts soon the write on its arrival, because its start registers it too (job-gate.ts). A job that has to
 * wait for a slot is registered a moment later, so that it can be found, paused and cancelled.
 */
import { setTimeout } from '../../../util/async/timers.ts';
import { TransientMap } from '../../../util/values/transient.ts';
import type { Request } from '../../../worker/request/request.ts';

/** All waiting jobs are registered if none has started for this long. */
const ROUND_MS = 50;
/** While others keep starting, a job is registered after this many rounds. */
const MAX_ROUNDS = 10;

export class DeferredArrivals {
  readonly #register: (request: Request) => void;
  /** The jobs that have neither started nor been registered, with the round in which each has arrived. */
  readonly #waiting = new TransientMap<Request, number>();
  /** The jobs whose arrival was deferred, until they leave the worker. */
  readonly #byId = new TransientMap<string, Request>();
  #timer: NodeJS.Timeout | undefined;
  #round = 0;
  #hasStarted = false;

  constructor(register: (request: Request) => void) {
    this.#register = register;
  }

  /** Returns false for a second message with a job's id. It may be a copy, and must not first be seen after that job's end. */
  add(request: Request): boolean {
    if (this.#byId.has(request.id)) return false;
    this.#byId.set(request.id, request);
    this.#waiting.set(request, this.#round);
    this.#timer ??= setTimeout(() => this.#registerOverdue(), ROUND_MS).unref();
    return true;
  }

  /** Returns true if the job's arrival has yet to be written, which is then up to the caller. */
  take(request: Request): boolean {
    return this.#waiting.delete(request);
  }

  starting(request: Request): void {
    this.#hasStarted = true;
    this.take(request);
  }

  left(request: Request): void {
    if (this.#byId.size === 0 || this.#byId.get(request.id) !== request) return;
    this.#byId.delete(request.id);
    this.take(request);
  }

  #registerOverdue(): void {
    this.#round += 1;
    for (const [request, round] of this.#waiting.entries()) {
      if (this.#hasStarted && this.#round - round < MAX_ROUNDS) break;
      if (this.take(request)) this.#register(request);
    }
    this.#hasStarted = false;
    this.#timer = this.#waiting.size > 0 ? this.#timer?.refresh() : undefined;
  }
}
