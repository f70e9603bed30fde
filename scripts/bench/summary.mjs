/** Reduces the raw figures of all turns to one row per contender, and checks the goals. */
import { STEPS } from './scenarios/jobs.mjs';
import { median, spreadPercent } from './stats.mjs';

const figures = [
  'tasksPerSecond',
  'cpuMicroseconds',
  'redisMicroseconds',
  'tripP50Ms',
  'tripP99Ms',
  'peakMebibytes',
  'promotedBytes',
  'receivedBytes',
  'sentBytes',
  'commands',
  'startUpMs',
  'roundTrips',
];

/** What is compared with the previous release, and the suffix of its contenders' ids. */
const NO_SLOWER = {
  'pool async': '',
  'late acks': '-late',
  'three workers': '-three',
  'delay(), 100 at once': ':concurrent',
  jobs: ':job',
  [`jobs with ${STEPS} steps`]: ':steps',
};
/** What is compared with BullMQ: the suffix of its contenders' ids, and the share of BullMQ's throughput to reach. */
const BESIDE_BULLMQ = {
  jobs: [':job', 0.65],
  [`jobs with ${STEPS} steps`]: [':steps', 0.5],
  'jobs with 3 children': [':children', 0.45],
  'delay(), 100 at once': [':concurrent', 1],
};
/** A difference of up to this fraction counts as noise. */
const NOISE = 0.05;

/**
 * Returns `field` of `above` divided by that of `below`, or NaN if no round has both. It takes the median of the
 * ratios per round, because load during a round slows both contenders.
 */
function ratio(turns, field, above, below) {
  const validTurns = (id) => (turns.get(id) ?? []).map((turn) => (turn.wrong === undefined ? turn : undefined));
  const divisors = validTurns(below);
  const ratios = validTurns(above).map((turn, round) => turn?.[field] / divisors[round]?.[field]);
  return median(ratios.filter(Number.isFinite));
}

/**
 * Returns one row per contender, with the median of each figure over its successful rounds.
 * @param {{ id: string, label: string }[]} contenders
 * @param {Map<string, object[]>} turns by contender id, in the order of rounds
 */
export function summarise(contenders, turns) {
  return contenders.map(({ id, label }) => {
    const all = turns.get(id) ?? [];
    const good = all.filter((turn) => turn.wrong === undefined);
    const wrong = [...new Set(all.map((turn) => turn.wrong).filter((error) => error !== undefined))];
    return {
      id,
      label,
      wrong,
      rounds: good.length,
      tasks: good[0]?.tasks,
      processes: good[0]?.processes,
      persistence: good[0]?.persistence,
      ...Object.fromEntries(figures.map((name) => [name, median(good.map((turn) => turn[name]))])),
      cpuSpreadPercent: spreadPercent(good.map((turn) => turn.cpuMicroseconds)),
      timesBelowPrefork: ratio(turns, 'cpuMicroseconds', 'celery-prefork', id),
      timesBaseline: ratio(turns, 'cpuMicroseconds', id, 'baseline'),
      timesBaselineLua: ratio(turns, 'cpuMicroseconds', id, 'baseline-lua'),
    };
  });
}

/**
 * Checks the project's goals. A goal without figures is omitted, unless it is `required` for this traffic.
 * @param {string | undefined} traffic the id of the main table's traffic, if there is a main table
 * @param {Map<string, object[]>} turns
 * @param {object[]} flat the measurements by queue length
 * @param {object[]} kinds the measurements by kind of task
 * @param {Record<string, number>} idle commands per minute, by contender
 */
export function judge(traffic, turns, flat, kinds, idle) {
  const memory = flat.filter(({ wrong }) => wrong === undefined).map((point) => point.pssMebibytes);
  const inDatabase = (name) =>
    kinds.find(({ id, contender, wrong }) => id === 'django-db' && contender === name && !wrong);
  const isRealistic = traffic === 'realistic';
  const lead = isRealistic ? 1.2 : 1.3;
  const goals = [
    ...Object.entries(NO_SLOWER).map(([label, variant]) => ({
      goal: `${label}: no slower than the previous release`,
      value: ratio(turns, 'tasksPerSecond', `celeriac${variant}`, `previous${variant}`),
      isMet: (value) => value >= 1 - NOISE,
    })),
    ...Object.entries(BESIDE_BULLMQ).map(([label, [variant, share]]) => ({
      goal: `${label}, throughput: at least ${share}x BullMQ's`,
      value: ratio(turns, 'tasksPerSecond', `celeriac${variant}`, `bullmq${variant}`),
      isMet: (value) => value >= share,
    })),
    {
      goal: "pool async, peak memory: at most BullMQ's",
      value: ratio(turns, 'peakMebibytes', 'celeriac', 'bullmq'),
      isMet: (value) => value <= 1,
    },
    {
      goal: 'pool async, promoted per task: below 1 kB',
      value: median((turns.get('celeriac') ?? []).map((turn) => turn.promotedBytes / 1000)),
      unit: ' kB',
      isMet: (value) => value < 1,
    },
    {
      goal: "Redis' time per task: at most 2x the baseline in scripts",
      value: ratio(turns, 'redisMicroseconds', 'celeriac', 'baseline-lua'),
      isMet: (value) => value <= 2,
      required: isRealistic,
    },
    {
      goal: `pool async, throughput: at least ${lead}x BullMQ's`,
      value: ratio(turns, 'tasksPerSecond', 'celeriac', 'bullmq'),
      isMet: (value) => value >= lead,
      required: isRealistic,
    },
    {
      goal: 'pool async, CPU per task: at least 25x below Celery prefork',
      value: ratio(turns, 'cpuMicroseconds', 'celery-prefork', 'celeriac'),
      isMet: (value) => value >= 25,
    },
    {
      goal: "start-up: at least 2x faster than Celery prefork's",
      value: ratio(turns, 'startUpMs', 'celery-prefork', 'celeriac'),
      isMet: (value) => value >= 2,
    },
    {
      goal: 'memory after longer queues: at most 1.25x that after the shortest',
      value: Math.max(...memory.slice(1)) / memory[0],
      isMet: (value) => value <= 1.25,
    },
    {
      goal: "commands of an idle worker: at most 2x Celery's",
      value: idle['celeriac'] / idle['celery-prefork'],
      isMet: (value) => value <= 2,
    },
    {
      goal: "results in PostgreSQL, throughput: at least 5x Celery prefork's",
      value: inDatabase('celeriac')?.tasksPerSecond / inDatabase('celery-prefork')?.tasksPerSecond,
      isMet: (value) => value >= 5,
    },
  ];
  return verdicts(goals);
}

/**
 * Checks the goals for a Redis that is far away. The figures include some CPU time, so they are rounded.
 * @param {{ id: string, roundTrips: number }[]} rows
 */
export function judgeRoundTrips(rows) {
  const trips = (kind) => rows.find(({ id }) => id === `celeriac:${kind}`)?.roundTrips;
  return verdicts(
    [
      ['a task behind a limit', trips('limit'), 3],
      ['a task in order', trips('order'), 3],
      ['a task whose rate is not reached', trips('rate'), 3],
      ['a job', trips('job'), 3],
      [`a job with ${STEPS} steps`, trips('steps'), 9],
    ].map(([what, value, max]) => ({
      goal: `${what}: at most ${max} round trips`,
      value,
      unit: '',
      isMet: () => Math.round(value) <= max,
    })),
  );
}

function verdicts(goals) {
  return goals
    .filter(({ value, required }) => required || Number.isFinite(value))
    .map(({ goal, value, unit = 'x', isMet }) =>
      Number.isFinite(value)
        ? { goal, measured: `${value.toFixed(2)}${unit}`, met: isMet(value) }
        : { goal, measured: 'not measured' },
    );
}
