/** Logs the tasks that are still running when a worker stops or its process exits, so that none ends without a trace. */
import type { Logger } from '../../log.ts';
import type { Request } from '../request/request.ts';

/** The reports of this process's workers. They share one `exit` listener, because a program may embed many workers. */
const watching = new Set<ExitReport>();

function logAll(): void {
  for (const report of watching) report.log();
}

export class ExitReport {
  readonly #active: Iterable<Request>;
  readonly #logger: Logger;
  readonly #logged = new WeakSet<Request>();

  constructor(active: Iterable<Request>, logger: Logger) {
    this.#active = active;
    this.#logger = logger;
  }

  /** Calls `log` if the process exits, until the returned function is called. */
  watch(): () => void {
    if (watching.size === 0) process.on('exit', logAll);
    watching.add(this);
    return () => {
      watching.delete(this);
      if (watching.size === 0) process.off('exit', logAll);
    };
  }

  /** Logs each running task once. */
  log(requests = this.#active): void {
    for (const request of requests) {
      if (!request.isRunning || this.#logged.has(request)) continue;
      this.#logged.add(request);
      const fate = request.isAcknowledged ? 'it is not delivered again' : 'it is not acknowledged yet';
      this.#logger.warn(
        `Task ${request.name}[${request.id}] is still running as the worker exits; ${fate}`,
        request.logFields,
      );
    }
  }
}
