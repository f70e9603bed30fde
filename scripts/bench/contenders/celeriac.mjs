/** The built celeriac: pool async at concurrency 100 (the default) and 10, and the process and thread pools. */
import { join } from 'node:path';
import { build } from '../../bootstrap/build.mjs';
import { projectRoot } from '../places.mjs';
import { TRACE_GC } from '../process-tree.mjs';
import { buildRelease, releaseRoot } from '../release.mjs';

const CLI = join('dist', 'cli', 'main.js');
const APP = join('scripts', 'bench', 'workers', 'celeriac-app.mjs');

const CURRENT = { name: 'celeriac', root: projectRoot, build };
const PREVIOUS = { name: 'previous release', root: releaseRoot, build: buildRelease };

const withPool = (id, pool, concurrency, { flags = [], isLate = false, release = CURRENT } = {}) => ({
  id,
  label: [release.name, pool, `-c ${concurrency}`, ...flags].join(' ') + (isLate ? ', late ack' : ''),
  workload: 'celery',
  pace: pool === 'async' ? 1 : 0.5,
  resultsAreReal: true,
  build: release.build,
  withConcurrency: (other) => withPool(id, pool, other, { flags, isLate, release }),
  command: ({ server }) => ({
    file: process.execPath,
    args: [
      pool === 'async' ? [TRACE_GC] : [],
      [join(release.root, CLI), '-A', join(release.root, APP), 'worker', '-P', pool, '-c', String(concurrency)],
      flags,
    ].flat(),
    cwd: release.root,
    env: {
      CELERY_BROKER_URL: server.brokerUrl,
      CELERY_RESULT_BACKEND: server.backendUrl,
      BENCH_ACKS: isLate ? 'late' : 'early',
    },
  }),
});

/** Starts three such workers on one queue, in one process tree. */
const threeOf = (contender) => ({
  ...contender,
  label: `${contender.label}, 3 workers`,
  pace: 2,
  command: (environment) => {
    const { file, args, ...rest } = contender.command(environment);
    return {
      ...rest,
      file: 'sh',
      args: ['-c', '"$@" -n a@%h & "$@" -n b@%h & exec "$@" -n c@%h', 'sh', file, ...args],
    };
  },
});

/** The contenders that exist for both releases. */
const compared = (id, release) => [
  withPool(id, 'async', 100, { release }),
  withPool(`${id}-late`, 'async', 100, { release, isLate: true }),
  threeOf(withPool(`${id}-three`, 'async', 100, { release })),
  withPool(`${id}-prefork`, 'prefork', 2, { release }),
];

export const celeriac = [
  ...compared('celeriac', CURRENT),
  withPool('celeriac-prefork-late', 'prefork', 2, { isLate: true }),
  withPool('celeriac-threads', 'threads', 2),
  withPool('celeriac-events', 'async', 100, { flags: ['-E'] }),
  withPool('celeriac-10', 'async', 10),
];

export const previous = compared('previous', PREVIOUS);

/** Runs only the tasks that sleep (--kinds), and has no row in the main table. */
export const celeriacWide = withPool('celeriac-1000', 'async', 1000);
