/** The public `RedBeat`, whose constructor names the public app. */
import { CoreRedBeat } from '../beat/redbeat/redbeat.ts';
import type { Celeriac } from './app.ts';

/**
 * Creates, reads and changes the periodic tasks of the `redbeat.RedBeatScheduler` scheduler. Works with both celeriac's
 * beat and Python's.
 * @example
 * ```ts
 * import { RedBeat } from 'celeriac';
 * import { app } from './tasks.ts';
 *
 * const redbeat = new RedBeat(app);
 * await redbeat.save({ name: 'every minute', task: 'tasks.add', schedule: 60, args: [2, 2] });
 * await redbeat.close();
 * ```
 */
export class RedBeat extends CoreRedBeat {
  /**
   * The connection to Redis is opened on first use.
   * @throws ConfigError if the settings do not contain a valid Redis URL.
   */
  // oxlint-disable-next-line no-useless-constructor -- it gives the parameter its public type
  constructor(app: Celeriac) {
    super(app);
  }
}
