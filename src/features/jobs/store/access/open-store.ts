/** Opens an app's access to its jobs, and to their parked messages. */
import { brokerSettings } from '../../../../broker/base/settings.ts';
import { SuspendedMessages } from '../../../../broker/places/suspended.ts';
import type { FeatureApp } from '../../../../client/feature.ts';
import { jobKeysAt } from '../format/keys.ts';
import { JobStore } from './store.ts';

/** Returns null unless the result backend is Redis. */
export async function openJobStore(app: FeatureApp): Promise<JobStore | null> {
  const { redis } = await app.backend();
  if (redis === null) return null;
  return new JobStore(redis, await jobKeysAt(redis, app.config), (ids, options) => app.control.revoke(ids, options));
}

export function suspendedMessagesOf({ broker, config }: FeatureApp): SuspendedMessages {
  return new SuspendedMessages(broker, brokerSettings(config, 'write').keys);
}
