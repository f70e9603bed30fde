/** Finds the Redis that stores jobs, which is that of the result backend. */
import type { Backend } from '../../../../backend/backend.ts';
import { BackendError } from '../../../../errors.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';

/** @throws BackendError if there is no result backend, or if it is not Redis. */
export function jobsRedis({ isEnabled, redis }: Backend): RedisPort {
  if (redis !== null) return redis;
  throw new BackendError(
    isEnabled
      ? 'jobs require a Redis result backend: set result_backend to a redis:// URL'
      : 'jobs are kept in the result backend, and none is configured: set result_backend',
  );
}
