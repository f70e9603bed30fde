/** celeriac itself, as built: pool async with its default concurrency of 100, and with 10; and its pools of processes and threads. */
import { join } from 'node:path';
import { projectRoot, workers } from '../places.mjs';

const cli = join(projectRoot, 'dist', 'cli', 'main.js');

const withPool = (id, pool, concurrency, { flags = [], isLate = false, ...more } = {}) => ({
  id,
  label: ['celeriac', pool, `-c ${concurrency}`, ...flags].join(' ') + (isLate ? ', late ack' : ''),
  workload: 'celery',
  pace: 1,
  resultsAreReal: true,
  needsBuild: true,
  command: ({ server }) => ({
    file: process.execPath,
    args: [cli, '-A', join(workers, 'celeriac-app.mjs'), 'worker', '-P', pool, '-c', String(concurrency), ...flags],
    cwd: projectRoot,
    env: {
      CELERY_BROKER_URL: server.brokerUrl,
      CELERY_RESULT_BACKEND: server.backendUrl,
      BENCH_ACKS: isLate ? 'late' : 'early',
    },
  }),
  ...more,
});

export const celeriac = [
  withPool('celeriac', 'async', 100),
  withPool('celeriac-events', 'async', 100, { flags: ['-E'] }),
  withPool('celeriac-10', 'async', 10),
  withPool('celeriac-prefork', 'prefork', 2, { pace: 0.5 }),
  withPool('celeriac-prefork-late', 'prefork', 2, { pace: 0.5, isLate: true }),
  withPool('celeriac-threads', 'threads', 2, { pace: 0.5 }),
];

/** For tasks that only wait: in no race of its own. */
export const celeriacWide = withPool('celeriac-1000', 'async', 1000);
