/**
 * The jobs that this worker has acknowledged early, as a kind of resource that is reconciled with Redis. If Redis loses
 * the end of such a job, no message comes back to end it, so it would stay `running` for as long as this worker lives.
 */
import type { OwnedResources } from '../../../broker/leases/reconciler.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import type { WorkerState } from '../../../worker/request/state.ts';
import { FIELD } from '../store/format/record.ts';
import type { JobStore } from '../store/access/store.ts';

/** The id of no worker. A job with it counts as lost with its worker. */
const NO_INSTANCE = '00000000-0000-7000-8000-000000000000';

const DISOWN = defineScript({
  file: 'features/jobs/store/lua/job-disown.lua',
  call: (record: string, instance: string) => ({ keys: [record], args: [instance, NO_INSTANCE] }),
  reply: reply.ignored,
});

export function earlyAckedJobs({ redis, keys }: JobStore, state: WorkerState): OwnedResources {
  return {
    inUse: () => [...state.starting, ...state.active].map(({ id }) => id),
    async recorded(instance) {
      // The result backend may be another server. Its outage must not hold up the checks of the other kinds.
      if (!redis.isReady) return [];
      const sets = [keys.index('status', 'running'), keys.index('stopping')];
      const ids = (await Promise.all(sets.map((set) => redis.command('ZRANGE', set, 0, -1)))).flat() as string[];
      if (ids.length === 0) return [];
      const records = await redis.pipeline(ids.map((id) => ['HMGET', keys.record(id), FIELD.instance, FIELD.acksLate]));
      return ids.filter((_, i) => String(records[i]) === `${instance},0`);
    },
    async onStale(instance, ids) {
      await Promise.all(ids.map((id) => DISOWN.run(redis, keys.record(id), instance)));
    },
  };
}
