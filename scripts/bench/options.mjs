/** The benchmark's command line. One table of flags drives both parsing and --help. */
import { parseArgs } from 'node:util';

const flags = {
  only: { type: 'string', value: 'A,B', help: 'run only the contenders with these ids (see --list)' },
  traffic: { type: 'string', value: 'NAME', help: 'tasks of the main table: realistic (default) or add' },
  rounds: {
    type: 'string',
    value: 'N',
    help: 'number of rounds; each runs every contender once (default 3, --quick 1)',
  },
  tasks: {
    type: 'string',
    value: 'N',
    help: 'backlog of the fast contenders (default 20000, --quick 4000); Celery gets a quarter',
  },
  quick: { type: 'boolean', help: 'smoke test: one round with small backlogs, too short for reliable figures' },
  'table-only': {
    type: 'boolean',
    help: 'skip the measurements of jobs, sending, queue length, status reads and idle memory',
  },
  full: { type: 'boolean', help: 'measure queue lengths of up to one million tasks (needs 3 GB)' },
  kinds: { type: 'boolean', help: 'also measure ETA tasks, retries, limits and sleeping tasks' },
  kind: {
    type: 'string',
    value: 'A,B',
    help: 'measure only these kinds of task, in this order, or `sending` or `jobs`',
  },
  latency: { type: 'string', value: 'MS', help: 'put Redis this far away, and measure only the round trips per task' },
  idle: { type: 'boolean', help: 'count the commands of idle celeriac and Celery workers (three minutes)' },
  list: { type: 'boolean', help: 'list the contenders and the kinds of task' },
  json: { type: 'string', value: 'FILE', help: 'file for the raw figures (default .cache/bench-results.json)' },
  help: { type: 'boolean', help: 'show this help' },
};

export const help = () =>
  [
    'Usage: npm run bench -- [options]',
    '',
    'Compares celeriac with its previous release, Celery, celery-node, BullMQ and bare loops (the baselines) on a',
    'temporary Redis server, and prints Markdown tables. docs/contributing/performance.md explains the method.',
    '--kind jobs also runs DBOS, which it installs into .cache, on a temporary PostgreSQL.',
    '',
    ...Object.entries(flags).map(
      ([name, { value, help: text }]) => `  ${`--${name}${value === undefined ? '' : ` ${value}`}`.padEnd(16)} ${text}`,
    ),
    '',
    "Environment: CELERIAC_PYTHON selects a Python with Celery instead of the project's own.",
    '',
    'Examples:',
    '  npm run bench -- --quick',
    '  npm run bench -- --table-only --only celeriac,previous,bullmq,baseline-lua',
    '  npm run bench -- --table-only --traffic add',
    '  npm run bench -- --only celeriac --full',
    '  npm run bench -- --kind plain-many,unique',
    '  npm run bench -- --kind jobs',
    '  npm run bench -- --latency 10',
  ].join('\n');

/** Invalid usage. Printed without a stack trace, with exit code 2. */
export class UsageError extends Error {}

function positive(name, text, fallback) {
  if (text === undefined) return fallback;
  const number = Number(text);
  if (!Number.isInteger(number) || number < 1)
    throw new UsageError(`--${name} must be a positive integer, not "${text}"`);
  return number;
}

/** @param {string[]} argv */
export function readOptions(argv) {
  let values;
  try {
    ({ values } = parseArgs({
      args: argv,
      options: Object.fromEntries(Object.entries(flags).map(([name, { type }]) => [name, { type }])),
    }));
  } catch (error) {
    throw new UsageError(error.message, { cause: error });
  }
  const ignored = ['kind', 'kinds', 'tasks', 'traffic', 'table-only', 'full', 'idle'].find((name) => name in values);
  if (values.latency !== undefined && ignored !== undefined)
    throw new UsageError(`--latency has its own tasks, so it cannot be combined with --${ignored}`);
  const quick = values.quick === true;
  const names = (text) => text?.split(',').map((name) => name.trim());
  return {
    help: values.help === true,
    list: values.list === true,
    quick,
    only: names(values.only),
    traffic: values.traffic ?? 'realistic',
    tableOnly: values['table-only'] === true,
    rounds: positive('rounds', values.rounds, quick ? 1 : 3),
    tasks: positive('tasks', values.tasks, quick ? 4000 : 20000),
    latency: positive('latency', values.latency),
    // How often each slot or permit is used with --latency.
    cycles: quick ? 12 : 120,
    trips: quick ? 60 : 300,
    warmUp: quick ? 500 : 10_000,
    warmUpTrips: quick ? 60 : 2000,
    full: values.full === true,
    flatness: values.full === true || !quick,
    kinds: values.kinds === true,
    idle: values.idle === true,
    kind: values.latency === undefined ? names(values.kind) : [],
    // A smoke test must not overwrite the figures of a real run.
    json: values.json ?? `.cache/bench-${quick ? 'quick' : 'results'}.json`,
  };
}
