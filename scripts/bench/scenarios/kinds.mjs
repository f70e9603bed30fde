/**
 * Measures tasks that cost more than a plain one, such as those with an ETA, a retry or a limit, next to Celery prefork.
 * For tasks that only sleep, the relevant figure is wall time. Enabled by --kinds.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { drain, withWorker } from '../turn.mjs';
import { until } from '../until.mjs';
import { withDjangoDb } from './django-db.mjs';

/** The ETA is far enough ahead that the whole backlog is fetched and held before the first task is due. */
const etaAhead = (seconds) => new Date(Date.now() + seconds * 1000).toISOString().replace('Z', '000+00:00');

export const kinds = [
  { id: 'plain', label: 'plain', tasks: 4000, contenders: ['celeriac', 'celery-prefork'] },
  { id: 'plain-many', label: 'plain, a longer queue', tasks: 40_000, contenders: ['celeriac'] },
  {
    id: 'django-db',
    label: 'results in PostgreSQL (django-db)',
    tasks: 12_000,
    isPaced: true,
    contenders: ['celeriac', 'celeriac-prefork', 'celery-prefork'],
  },
  {
    id: 'large',
    label: 'an argument of 1 MB',
    tasks: 100,
    contenders: ['celeriac', 'celery-prefork'],
    kind: () => ({ task: 'bench.large', text: 'some words'.repeat(100_000) }),
  },
  {
    id: 'eta',
    label: 'ETA 6 s ahead',
    tasks: 4000,
    contenders: ['celeriac', 'celery-prefork'],
    kind: () => ({ eta: etaAhead(6) }),
    leastSeconds: 4,
  },
  {
    id: 'retry',
    label: 'retried once',
    tasks: 4000,
    contenders: ['celeriac', 'celery-prefork'],
    kind: () => ({ task: 'bench.retry' }),
  },
  {
    id: 'limited',
    label: 'rate limit 500/s',
    tasks: 1000,
    contenders: ['celeriac', 'celery-prefork'],
    kind: () => ({ task: 'bench.limited' }),
    leastSeconds: 1.5,
  },
  {
    id: 'shared-limit',
    label: 'limit shared by all workers',
    tasks: 40_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.shared_limit' }),
    warmsUp: true,
  },
  {
    id: 'ten-keys',
    label: 'limit per key, 10 keys',
    tasks: 100_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.by_key', keys: 10 }),
  },
  {
    id: 'many-keys',
    label: 'limit per key, 100,000 keys',
    tasks: 100_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.by_key', keys: 100_000 }),
  },
  {
    id: 'paced-keys',
    label: 'limit and rate per key, 100,000 keys',
    tasks: 100_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.paced_by_key', keys: 100_000 }),
  },
  {
    id: 'ordered',
    label: 'in order per key, 20 keys',
    tasks: 20_000,
    contenders: ['celeriac', 'previous'],
    kind: () => ({ task: 'bench.ordered', keys: 20 }),
    warmsUp: true,
  },
  {
    id: 'scarce',
    label: "limit of half the worker's concurrency",
    tasks: 20_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.scarce' }),
    warmsUp: true,
  },
  {
    id: 'unique',
    label: 'unique, with distinct keys',
    tasks: 40_000,
    contenders: ['celeriac'],
    kind: () => ({ task: 'bench.unique' }),
    warmsUp: true,
  },
  {
    id: 'waiting',
    label: '1,000 concurrent tasks that sleep 1 s',
    tasks: 1000,
    contenders: ['celeriac-1000'],
    kind: () => ({ task: 'bench.sleep' }),
  },
];

/**
 * @param {object[]} contenders this run's contenders; each kind selects from them by id
 * @param {object} environment
 * @param {{ warmUp: number, kind?: string[] }} options `kind` selects kinds by id; the default is all
 * @yields {{ id: string, kind: string, label: string, cpuMicroseconds?: number, redisMicroseconds?: number, seconds?: number, wrong?: string }}
 */
export async function* measureKinds(contenders, environment, { warmUp, kind: asked }) {
  const chosen = asked?.flatMap((name) => kinds.filter(({ id }) => id === name)) ?? kinds;
  for (const kind of chosen) {
    const entered = contenders.filter(({ id }) => kind.contenders.includes(id));
    const measure = (contender, given) => measureKind(kind, contender, given, warmUp);
    if (kind.id !== 'django-db') for (const contender of entered) yield await measure(contender, environment);
    else if (environment.python !== undefined) yield* withDjangoDb(entered, environment, measure);
  }
}

async function measureKind(
  { id, label: kind, tasks: backlog, isPaced, kind: make, leastSeconds = 0, warmsUp },
  contender,
  environment,
  warmUp,
) {
  const tasks = isPaced ? backlog * contender.pace : backlog;
  try {
    return await withWorker(contender, environment, async ({ workload, tree }) => {
      const { server } = environment;
      const before = Math.max(100, Math.round(warmUp * contender.pace));
      await drain({ server, workload, tree, count: before, kind: warmsUp ? make : undefined });
      const drained = await drain({ server, workload, tree, count: tasks, kind: make });
      // A retried task has a result key while it still waits, so the last few may not have settled yet.
      await until(async () => (await workload.verify(tasks, contender)) === undefined, {
        what: 'the last results',
        milliseconds: 5000,
        everyMs: 200,
      }).catch(() => undefined);
      await sleep(100);
      const isTooEarly = drained.seconds < leastSeconds;
      const wrong = isTooEarly
        ? `finished in ${drained.seconds.toFixed(2)} s, but must take at least ${leastSeconds} s`
        : await workload.verify(tasks, contender);
      return { id, kind, contender: contender.id, label: contender.label, ...drained, wrong };
    });
  } catch (error) {
    return { id, kind, label: contender.label, wrong: error.message };
  }
}
