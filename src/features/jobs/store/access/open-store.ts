/** Opens an app's access to its jobs, and to their parked messages. */
import { brokerSettings } from '../../../../broker/base/settings.ts';
import { SuspendedMessages } from '../../../../broker/places/suspended.ts';
import type { FeatureApp } from '../../../../client/feature.ts';
import { requireJobPrefix } from '../format/job-prefix.ts';
import { jobKeysAt } from '../format/keys.ts';
import { jobsRedis } from './jobs-redis.ts';
import { JobStore } from './store.ts';

/** Returns null unless the result backend is Redis. @throws ConfigError if `celeriac_job_prefix` is required */
export async function openJobStore(app: FeatureApp): Promise<JobStore | null> {
  const { redis, values, metas } = await app.backend();
  if (redis === null) return null;
  const keys = await jobKeysAt(redis, app.config);
  await requireJobPrefix(keys.settings.offeredPrefix, values);
  return new JobStore(redis, keys, { metas, revoke: (ids, options) => app.control.revoke(ids, options) });
}

/** Like `openJobStore`, but throws BackendError unless the result backend is Redis. */
export async function requireJobStore(app: FeatureApp): Promise<JobStore> {
  jobsRedis(await app.backend());
  return (await openJobStore(app)) as JobStore;
}

export function suspendedMessagesOf({ broker, config }: FeatureApp): SuspendedMessages {
  return new SuspendedMessages(broker, brokerSettings(config, 'write').keys);
}
