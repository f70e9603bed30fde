/** Real Celery in the project's Python, with default settings except pool and concurrency. */
import { workers } from '../places.mjs';

const withPool = (id, pool, concurrency, { isLate = false } = {}) => ({
  id,
  label: `Celery ${pool}${pool === 'solo' ? '' : ` -c ${concurrency}`}${isLate ? ', late ack' : ''}`,
  workload: 'celery',
  // Celery is an order of magnitude slower, so a smaller backlog keeps the run short.
  pace: 1 / 4,
  resultsAreReal: true,
  needsPython: true,
  command: ({ server, python }) => ({
    file: python,
    args: ['-m', 'celery', '-A', 'bench_tasks', 'worker', '-P', pool, '-c', String(concurrency)],
    cwd: workers,
    env: {
      CELERY_BROKER_URL: server.brokerUrl,
      CELERY_RESULT_BACKEND: server.backendUrl,
      BENCH_ACKS: isLate ? 'late' : 'early',
      PYTHONWARNINGS: 'ignore',
    },
  }),
});

export const celery = [
  withPool('celery-prefork', 'prefork', 2),
  withPool('celery-prefork-late', 'prefork', 2, { isLate: true }),
  withPool('celery-threads', 'threads', 10),
  withPool('celery-solo', 'solo', 1),
];
