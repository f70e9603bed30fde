/** Deletes the kept failure of a job that is forgotten. It has the job's arguments and error. */
import { brokerSettings } from '../../broker/base/settings.ts';
import type { FeatureApp } from '../../client/feature.ts';
import { pause } from '../../util/async/sleep.ts';
import { HistoryKeys } from './keys.ts';
import { FORGET_FAILURE } from './scripts.ts';

const POLL_MS = 10;

/** Returns a function that deletes a task's failure. It waits for a worker that is still settling it (rerun-lock.ts). */
export function failureEraser(app: Pick<FeatureApp, 'broker' | 'config'>): (id: string) => Promise<void> {
  const keys = new HistoryKeys(brokerSettings(app.config, 'write').keys);
  return async (id) => {
    while (!(await FORGET_FAILURE.run(app.broker, keys, id))) await pause(POLL_MS);
  };
}
