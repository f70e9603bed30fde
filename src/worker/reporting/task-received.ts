/** Reports the arrival of a message in the log, to monitors and to signal receivers. */
import { sentences, type Logger } from '../../log.ts';
import type { Request } from '../request/request.ts';
import { announceReceived } from './worker-signals.ts';
import { isToldBySender, type TaskEvents } from './task-events.ts';

export class Arrivals {
  readonly #events: TaskEvents;
  readonly #logger: Logger;
  #hasWarnedOfClocks = false;

  constructor(events: TaskEvents, logger: Logger) {
    this.#events = events;
    this.#logger = logger;
  }

  /** The task will run, now or later. A message that waited in Redis was reported by the worker that put it there. */
  received(request: Request): void {
    const { type, headers, delivery } = request;
    if (delivery.isDue) return;
    if (!isToldBySender(headers)) this.#events.received(type, headers);
    announceReceived(headers, this.#logger);
    this.#log(request);
  }

  /** The task was dead on arrival. Celery logs these as received too, but sends no event. */
  dead(request: Request, reason: 'revoked' | 'expired'): void {
    if (reason === 'expired' && request.delivery.cameAtOnce) this.#warnOfClocks(request);
    if (!request.delivery.isDue) this.#log(request);
  }

  #log(request: Request): void {
    const logger = this.#logger;
    if (logger.isEnabled('info')) logger.info(sentences.taskReceived(request.name, request.id), request.logFields);
  }

  /** Only once, because a wrong clock may expire thousands of tasks. */
  #warnOfClocks({ name, id, expiresAtMs, logFields }: Request): void {
    if (this.#hasWarnedOfClocks) return;
    this.#hasWarnedOfClocks = true;
    const seconds = (Date.now() - Number(expiresAtMs)) / 1000;
    this.#logger.warn(
      `Task ${name}[${id}] had expired ${seconds.toFixed(1)} s before it came. If it was sent just now, the clock of its sender or of this worker is wrong: compare them with "celeriac doctor". Further ones are not told of`,
      logFields,
    );
  }
}
