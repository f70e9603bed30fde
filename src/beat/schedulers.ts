/**
 * Creates the scheduler that the `beat_scheduler` setting selects. Counterpart: get_scheduler of celery/beat.py, 5.6.3.
 */
import type { CoreApp } from '../client/app.ts';
import { ConfigError } from '../errors.ts';
import { nearestName } from '../util/values/nearest.ts';
import type { Scheduler } from './scheduler.ts';

type Factory = (app: CoreApp) => Promise<Scheduler>;

const redbeat: Factory = async (app) => {
  const { RedBeatScheduler } = await import('./redbeat/scheduler.ts');
  return new RedBeatScheduler(app);
};

/**
 * Scheduler factories by name. Each scheduler is imported on demand. As in Celery, a name may use a colon in place of
 * its last dot.
 */
const SCHEDULERS: Readonly<Record<string, Factory>> = {
  'celery.beat.PersistentScheduler': async (app) => {
    const { FileScheduler } = await import('./file-scheduler.ts');
    return new FileScheduler(app);
  },
  'redbeat.RedBeatScheduler': redbeat,
  'redbeat.schedulers.RedBeatScheduler': redbeat,
  redbeat,
};

/**
 * Creates the scheduler named by `beat_scheduler`. The scheduler reads its own settings.
 * @throws ConfigError if the name is unknown.
 */
export async function createScheduler(app: CoreApp): Promise<Scheduler> {
  const given = app.config.beatScheduler;
  const name = given.replace(':', '.');
  const factory = Object.hasOwn(SCHEDULERS, name) ? SCHEDULERS[name] : undefined;
  if (factory !== undefined) return factory(app);
  const known = Object.keys(SCHEDULERS);
  const nearest = nearestName(name, known);
  const hint = /django|database/iu.test(name)
    ? '; celeriac has no database scheduler: use redbeat.RedBeatScheduler to change entries at runtime (docs/write/beat.md)'
    : nearest === null
      ? `; known: ${known.join(', ')}`
      : `, did you mean "${nearest}"?`;
  throw new ConfigError(`beat_scheduler: there is no "${given}"${hint}`);
}
