/** Runs the upkeep of jobs on demand, so that a test waits neither for its intervals nor for a day to pass. */
import { openJobStore } from '../../src/features/jobs/store/access/open-store.ts';
import { FIELD } from '../../src/features/jobs/store/format/record.ts';
import type { JobStore } from '../../src/features/jobs/store/access/store.ts';
import type { FinishPorts } from '../../src/features/jobs/store/lifecycle/finish.ts';
import { PythonLockServers } from '../../src/features/admission/unique/python-lock-servers.ts';
import { Upkeep } from '../../src/features/jobs/upkeep/upkeep.ts';
import type { Celeriac } from '../../src/index.ts';

/** Checks every kept job twice, as a manager of `app` would. The second search takes place `hours` after the first. */
export async function checkTwice(
  app: Celeriac,
  hours: number,
  follow: FinishPorts['follow'] = async () => {},
): Promise<void> {
  const store = (await openJobStore(app)) as JobStore;
  const { redis, keys } = store;
  const { broker, config, logger } = app;
  const pythonLocks = PythonLockServers.of(app);
  const upkeep = new Upkeep({ pythonLocks, store, backend: await app.backend(), broker, config, logger, follow });
  const { signal } = new AbortController();
  for (let search = 0; search < 2; search += 1) {
    for (const id of (await redis.command('ZRANGE', keys.index('kept'), 0, -1)) as string[]) {
      await redis.command('ZADD', keys.index('kept'), 'XX', 1, id);
      if (search > 0 && (await redis.command('HEXISTS', keys.record(id), FIELD.missingSinceMs)) === 1)
        await redis.command('HSET', keys.record(id), FIELD.missingSinceMs, Date.now() - hours * 3_600_000);
    }
    for (const kind of ['turn', 'searched', 'adopted'] as const)
      await store.delete(...((await redis.command('KEYS', keys.upkeep(kind, '*'))) as string[]));
    await upkeep.round(signal);
    await upkeep.search(signal);
  }
}

/** Lets the next round of a running upkeep search for lost messages, as if its last search had been ten seconds ago. */
export async function makeSearchDue(app: Celeriac): Promise<void> {
  const store = (await openJobStore(app)) as JobStore;
  const { redis, keys } = store;
  // Must be atomic: the upkeep deletes the field when it finds the message.
  const script = `if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 1 then redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) end`;
  for (const id of (await redis.command('ZRANGE', keys.index('kept'), 0, -1)) as string[])
    await redis.command('EVAL', script, 1, keys.record(id), FIELD.missingSinceMs, Date.now() - 10_000);
  await store.delete(...((await redis.command('KEYS', keys.upkeep('searched', '*'))) as string[]));
}
