/** The built celeriac: pool async at concurrency 100 (the default) and 10, and the process and thread pools. */
import { join } from 'node:path';
import { build } from '../../bootstrap/build.mjs';
import { projectRoot } from '../places.mjs';
import { RELEASE, buildRelease, releaseRoot } from '../release.mjs';

const CLI = join('dist', 'cli', 'main.js');
const APP = join('scripts', 'bench', 'workers', 'celeriac-app.mjs');

const withPool = (id, pool, concurrency, { flags = [], isLate = false, root = projectRoot, ...more } = {}) => ({
  id,
  label: ['celeriac', pool, `-c ${concurrency}`, ...flags].join(' ') + (isLate ? ', late ack' : ''),
  workload: 'celery',
  pace: 1,
  resultsAreReal: true,
  build,
  command: ({ server }) => ({
    file: process.execPath,
    args: [join(root, CLI), '-A', join(root, APP), 'worker', '-P', pool, '-c', String(concurrency), ...flags],
    cwd: root,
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

/** An earlier release with the default pool, to show what has changed since. */
export const release = withPool(RELEASE, 'async', 100, {
  label: `celeriac ${RELEASE}, async -c 100`,
  root: releaseRoot,
  build: buildRelease,
});

/** Runs only the tasks that sleep (--kinds), and has no row in the main table. */
export const celeriacWide = withPool('celeriac-1000', 'async', 1000);
