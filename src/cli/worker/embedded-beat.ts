/**
 * Implements `worker -B`: runs beat inside the worker process. Counterpart: Beat in celery/worker/components.py, 5.6.3,
 * which uses a separate process.
 */
import { createScheduler } from '../../beat/schedulers.ts';
import { Beat } from '../../beat/service.ts';
import type { Celeriac } from '../../app/app.ts';

export interface EmbeddedBeat {
  /** True if beat failed to start or stopped with an error. */
  readonly hasFailed: boolean;
  /**
   * @param shutDown - called to stop the worker if beat fails. Otherwise the worker would look healthy while no
   * periodic tasks are sent.
   */
  start(shutDown: () => void): void;
  stop(): Promise<void>;
}

/** @throws ConfigError if the configured scheduler does not exist. */
export async function embeddedBeat(app: Celeriac): Promise<EmbeddedBeat> {
  const beat = new Beat(app, await createScheduler(app), { isEmbedded: true });
  let hasFailed = false;
  return {
    get hasFailed() {
      return hasFailed;
    },
    start: (shutDown) => {
      beat.run().catch((error: unknown) => {
        hasFailed = true;
        app.logger.critical('The beat of this worker has failed, so the worker stops', { error });
        shutDown();
      });
    },
    stop: () => beat.stop(),
  };
}
