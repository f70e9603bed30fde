/** Keeps the results of a paused job's children from expiring, because the job cannot read them until it is resumed. */
import { periodic } from '../../../util/async/periodic.ts';
import type { Parts } from '../../../worker/parts.ts';
import { openCalls } from '../store/children.ts';
import type { JobStore } from '../store/store.ts';

type Ports = Pick<Parts, 'backend' | 'config' | 'logger' | 'signal'>;

/** Workers that are restarted often must get their turn too. */
const MAX_CHECK_SECONDS = 300;
const PAGE_SIZE = 100;

/** Runs until the signal is aborted, and never rejects. One worker does the work, four times within `result_expires`. */
export async function keepResultsForPausedJobs(
  store: JobStore,
  { backend, config, logger, signal }: Ports,
): Promise<void> {
  const { redis, keys } = store;
  const lifetime = Math.ceil(config.resultExpires ?? 0);
  if (lifetime <= 0) return;
  const keep = async (id: string): Promise<void> => {
    const results = (await openCalls(store, id)).map((call) => backend.metas.key(call.id));
    if (results.length === 0) return;
    const rests = (await redis.pipeline(results.map((key) => ['TTL', key]))) as number[];
    const expiring = results.filter((_, i) => (rests[i] as number) >= 0 && (rests[i] as number) < lifetime);
    if (expiring.length > 0) await redis.pipeline(expiring.map((key) => ['EXPIRE', key, lifetime]));
  };
  const keepAll = async (): Promise<void> => {
    const paused = keys.index('status', 'paused');
    if ((await redis.command('EXISTS', paused)) === 0) return;
    if ((await redis.command('SET', keys.index('results-kept'), '1', 'PX', lifetime * 200, 'NX')) === null) return;
    let cursor = '0';
    do {
      const [next, flat] = (await redis.command('ZSCAN', paused, cursor, 'COUNT', PAGE_SIZE)) as [string, string[]];
      await Promise.all(flat.filter((_, i) => i % 2 === 0).map(keep));
      cursor = next;
    } while (cursor !== '0' && !signal.aborted);
  };
  await periodic(Math.min(lifetime / 4, MAX_CHECK_SECONDS), signal, keepAll, (error) => {
    if (!signal.aborted) logger.warn('The results that paused jobs wait for may expire', { error });
  });
}
