/**
 * A plain revoke of a started job may be half of a Python manager's pause. So the worker leaves the job's keys without a TTL,
 * and the upkeep ends the job a quarter of an hour later. This lets that time pass, but only for revoked jobs.
 */
import { openJobStore } from '../../../src/features/jobs/store/access/open-store.ts';
import { FIELD } from '../../../src/features/jobs/store/format/record.ts';
import type { JobStore } from '../../../src/features/jobs/store/access/store.ts';
import { PythonLockServers } from '../../../src/features/admission/unique/python-lock-servers.ts';
import { Upkeep } from '../../../src/features/jobs/upkeep/upkeep.ts';
import type { Celeriac } from '../../../src/index.ts';

/**
 * Runs one round of the upkeep. A job ends in its second round, when two searches have missed its message.
 *
 * @param app - must reach the broker under the same address as the workers
 */
export async function checkRevokedJobs(app: Celeriac): Promise<void> {
  const store = (await openJobStore(app)) as JobStore;
  const { redis, keys } = store;
  const kept = (await redis.command('ZRANGE', keys.index('kept'), 0, -1)) as string[];
  const states = await Promise.all(kept.map((id) => app.asyncResult(id).state()));
  const revoked = kept.filter((_, i) => states[i] === 'REVOKED');
  if (revoked.length === 0) return;
  for (const id of revoked) {
    await redis.command('ZADD', keys.index('kept'), 'XX', 1, id);
    if ((await redis.command('HEXISTS', keys.record(id), FIELD.missingSinceMs)) === 1)
      await store.setRecord(id, { missingSinceMs: 1 });
  }
  for (const kind of ['turn', 'searched'] as const)
    for (const marker of (await redis.command('KEYS', keys.upkeep(kind, '*'))) as string[])
      await redis.command('DEL', marker);
  const { broker, config, logger } = app;
  const pythonLocks = PythonLockServers.of(app);
  const upkeep = new Upkeep({
    pythonLocks,
    store,
    backend: await app.backend(),
    broker,
    config,
    logger,
    follow: async () => {},
  });
  const { signal } = new AbortController();
  await upkeep.round(signal);
  await upkeep.search(signal);
}
