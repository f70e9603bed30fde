/*
 * The layers of ARCHITECTURE.md, checked: a file imports from lower layers and its own folder only, types included.
 */
const layers = [
  ['^src/util/', '^src/errors\\.ts$'],
  ['^src/log\\.ts$', '^src/log/', '^src/config/'],
  ['^src/protocol/'],
  ['^src/redis/'],
  ['^src/broker/', '^src/backend/'],
  ['^src/tasks/', '^src/events/', '^src/signals/'],
  ['^src/results/'],
  ['^src/canvas/'],
  ['^src/client/'],
  ['^src/worker/', '^src/beat/'],
  // The core ends here.
  ['^src/features/'],
  ['^src/operations/'],
  ['^src/app/'],
  ['^src/manager/'],
  ['^src/cli/', '^src/(index|types)\\.ts$', '^src/testing', '^src/celery-node', '^src/sentry/', '^src/express/'],
];

const upward = layers.slice(0, -1).map((from, depth) => ({
  name: `layer-${depth}-imports-downwards`,
  severity: 'error',
  comment: 'Imports go down. Need something from above? Declare a small port below and hand it in.',
  from: { path: from.join('|') },
  to: {
    path: layers
      .slice(depth + 1)
      .flat()
      .join('|'),
  },
}));

// A room imports only from the rooms before it; the loose files of its folder tie the rooms together.
const rooms = {
  util: ['values', 'async', 'system'],
  protocol: ['values', 'pickle', 'serializers', 'compression'],
  redis: ['base', 'address', 'dialing', 'connection', 'scripting', 'memory'],
  broker: ['base', 'routing', 'holding', 'leases', 'places', 'control', 'fetching', 'admin'],
  tasks: ['arguments', 'outcome', 'context', 'options', 'tracing'],
  // prettier-ignore
  worker: [
    'request', 'reporting', 'pool', 'canvas', 'settling', 'gates', 'consumer', 'metrics', 'peers', 'control', 'probes',
  ],
  features: ['continuation', 'jobs', 'admission', 'history', 'batches'],
  'features/jobs': ['store', 'upkeep', 'run', 'worker'],
  'features/jobs/store': ['format', 'access', 'journal', 'resumes', 'lifecycle'],
  'features/jobs/run': ['tree', 'lists', 'journal', 'outcomes', 'waits', 'steps'],
  'worker/pool': ['base', 'loop', 'wire', 'child', 'parent'],
  operations: ['base', 'state', 'workflow', 'health', 'why', 'waiting', 'queues', 'rerun', 'history'],
  cli: ['base', 'process', 'worker', 'events', 'doctor', 'adopt', 'commands'],
};

const inOrder = Object.entries(rooms).flatMap(([folder, names]) =>
  names.map((room, at) => ({
    name: `${folder}/${room}-imports-earlier-rooms-only`,
    severity: 'error',
    comment: `A room of src/${folder} imports only from the rooms before it.`,
    from: { path: `^src/${folder}/${room}/` },
    to: {
      path: [...names.slice(at + 1).map((later) => `^src/${folder}/${later}/`), `^src/${folder}/[^/]+\\.ts$`].join('|'),
    },
  })),
);

const strangers = (a, b) => [
  { name: `${a}-and-${b}-are-strangers`, severity: 'error', from: { path: `^src/${a}/` }, to: { path: `^src/${b}/` } },
  { name: `${b}-and-${a}-are-strangers`, severity: 'error', from: { path: `^src/${b}/` }, to: { path: `^src/${a}/` } },
];

const onlyIn = (name, module, places) => ({
  name,
  severity: 'error',
  from: { path: '^src/', pathNot: places },
  to: { path: `node_modules/${module}/`, dependencyTypesNot: ['type-only'] },
});

const API_DOCUMENTS = '^src/manager/api/documents\\.ts$';

module.exports = {
  forbidden: [
    { name: 'no-circular', severity: 'error', from: {}, to: { circular: true } },
    ...upward,
    ...inOrder,
    ...strangers('broker', 'backend'),
    ...strangers('worker', 'beat'),
    {
      name: 'the-console-knows-only-http',
      severity: 'error',
      from: { path: '^src/console/' },
      // `nearest.ts` only compares strings, and imports nothing.
      to: { path: '^src/(?!console/)', pathNot: `${API_DOCUMENTS}|^src/util/values/nearest\\.ts$` },
    },
    {
      name: 'the-console-imports-only-types-of-the-api',
      severity: 'error',
      from: { path: '^src/console/' },
      to: { path: `${API_DOCUMENTS}|node_modules/zod/`, dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'nothing-imports-the-console',
      severity: 'error',
      from: { path: '^src/(?!console/)' },
      to: { path: '^src/console/' },
    },
    {
      name: 'only-workers-load-the-worker',
      severity: 'error',
      from: { path: '^src/(manager|operations|features)/', pathNot: '^src/features/[^/]+/worker/' },
      to: { path: '^src/(worker/|app/worker\\.ts$)' },
    },
    onlyIn('ioredis-only-in-redis', 'ioredis', ['^src/redis/']),
    onlyIn('express-only-in-the-api', 'express', ['^src/manager/api/']),
    onlyIn('prom-client-only-in-metrics', 'prom-client', ['^src/worker/metrics/', '^src/manager/']),
    onlyIn('commander-only-in-cli', 'commander', ['^src/cli/']),
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      extensions: ['.ts', '.tsx', '.js', '.mjs', '.cjs', '.d.ts'],
      exportsFields: ['exports'],
      conditionNames: ['import', 'types', 'node', 'default'],
    },
  },
};
