/** From the raw figures of all turns to one row a contender, and to the goals. Pure. */
import { median, spreadPercent } from './stats.mjs';

const figures = [
  'tasksPerSecond',
  'cpuMicroseconds',
  'redisMicroseconds',
  'tripP50Ms',
  'tripP99Ms',
  'pssMebibytes',
  'startUpMs',
];

/**
 * How many times `field` of `above` is that of `below`: the median of the rounds' own ratios, since what slows a whole
 * round down slows both. NaN where no round has both.
 */
function ratio(turns, field, above, below) {
  const ratios = (turns.get(above) ?? []).map((turn, round) => turn[field] / turns.get(below)?.[round]?.[field]);
  return median(ratios.filter(Number.isFinite));
}

/**
 * One row a contender: the median of each figure over the rounds that were right.
 * @param {{ id: string, label: string }[]} contenders
 * @param {Map<string, object[]>} turns by contender id, in the order of rounds
 */
export function summarise(contenders, turns) {
  return contenders.map(({ id, label }) => {
    const all = turns.get(id) ?? [];
    const good = all.filter((turn) => turn.wrong === undefined);
    const wrong = [...new Set(all.map((turn) => turn.wrong).filter((words) => words !== undefined))];
    return {
      id,
      label,
      wrong,
      rounds: good.length,
      tasks: good[0]?.tasks,
      processes: good[0]?.processes,
      ...Object.fromEntries(figures.map((name) => [name, median(good.map((turn) => turn[name]))])),
      cpuSpreadPercent: spreadPercent(good.map((turn) => turn.cpuMicroseconds)),
      timesBelowPrefork: ratio(turns, 'cpuMicroseconds', 'celery-prefork', id),
      timesLimit: ratio(turns, 'cpuMicroseconds', id, 'limit'),
      timesLimitLua: ratio(turns, 'cpuMicroseconds', id, 'limit-lua'),
    };
  });
}

/**
 * The goals celeriac set itself, each with what was measured; one whose figures are missing is left out.
 * @param {Map<string, object[]>} turns
 * @param {object[]} flat the flatness points @param {object[]} kinds the points of other kinds of task
 * @param {object} [reads] the status reads @param {object} [light] the lightness figures
 */
export function judge(turns, flat, kinds, reads, light) {
  const [shortest, ...longer] = flat.filter(({ wrong }) => wrong === undefined).map((point) => point.cpuMicroseconds);
  const kindOf = (name) => kinds.find(({ id, wrong }) => id === name && wrong === undefined);
  const timesPlain = (name) => kindOf(name)?.cpuMicroseconds / kindOf('plain-many')?.cpuMicroseconds;
  const cpu = (above, below) => ratio(turns, 'cpuMicroseconds', above, below);
  const goals = [
    { goal: 'CPU per task: at most 0.45x the limit in plain commands', value: cpu('celeriac', 'limit'), most: 0.45 },
    { goal: 'CPU per task: at least 20x below Celery prefork', value: cpu('celery-prefork', 'celeriac'), least: 20 },
    {
      goal: "pool prefork, CPU per task: at most 0.125x Celery prefork's",
      value: cpu('celeriac-prefork', 'celery-prefork'),
      most: 0.125,
    },
    {
      goal: "pool prefork, throughput: at least 6x Celery prefork's",
      value: ratio(turns, 'tasksPerSecond', 'celeriac-prefork', 'celery-prefork'),
      least: 6,
    },
    {
      goal: "pool prefork with late acks, CPU per task: at most 0.125x Celery prefork's",
      value: cpu('celeriac-prefork-late', 'celery-prefork-late'),
      most: 0.125,
    },
    {
      goal: "pool prefork with late acks, throughput: at least 6x Celery prefork's",
      value: ratio(turns, 'tasksPerSecond', 'celeriac-prefork-late', 'celery-prefork-late'),
      least: 6,
    },
    {
      goal: 'pool prefork, throughput: at least 0.6x that of two bare loops with one task each',
      value: ratio(turns, 'tasksPerSecond', 'celeriac-prefork', 'limit-pair'),
      least: 0.6,
    },
    {
      goal: 'CPU per task with task events (-E): at most 1.2x of without',
      value: cpu('celeriac-events', 'celeriac'),
      most: 1.2,
    },
    {
      goal: "round trip on an idle worker, median: at most 2x celery-node's",
      value: ratio(turns, 'tripP50Ms', 'celeriac', 'celery-node'),
      most: 2,
    },
    { goal: "CPU per task: not above celery-node's", value: cpu('celeriac', 'celery-node'), most: 1 },
    {
      goal: "throughput: above BullMQ's at concurrency 100",
      value: ratio(turns, 'tasksPerSecond', 'celeriac', 'bullmq'),
      least: 1,
    },
    {
      goal: "start-up: 3x quicker than Celery prefork's",
      value: ratio(turns, 'startUpMs', 'celery-prefork', 'celeriac'),
      least: 3,
    },
    {
      goal: "start-up: at most 1.5x the bare loop's",
      value: ratio(turns, 'startUpMs', 'celeriac', 'limit'),
      most: 1.5,
    },
    {
      goal: "import 'celeriac': at most 1.3x import 'ioredis'",
      value: light?.importMs / light?.clientImportMs,
      most: 1.3,
    },
    {
      goal: "own memory of an idle worker: at most 1.1x the bare loop's",
      value: light?.idleMebibytes / light?.loopMebibytes,
      most: 1.1,
    },
    {
      goal: 'own memory 30 s after a drain: at most 2x that before the first task',
      value: light?.restedMebibytes / light?.idleMebibytes,
      most: 2,
    },
    {
      goal: "own memory 30 s after a drain: at most 1.1x the bare loop's",
      value: light?.restedMebibytes / light?.restedLoopMebibytes,
      most: 1.1,
    },
    {
      goal: "memory at the end of a drain: at most 1.1x the bare loop's",
      value: ratio(turns, 'pssMebibytes', 'celeriac', 'limit'),
      most: 1.1,
    },
    { goal: 'memory of a process of pool prefork', value: light?.childMebibytes, most: 30, unit: ' MiB' },
    {
      goal: 'CPU per task: flat, with the most queued at most 1.25x of the fewest',
      value: Math.max(...longer) / shortest,
      most: 1.25,
    },
    {
      goal: '1,000 tasks waiting 1 s at once: done within 1.5 s',
      value: kindOf('waiting')?.seconds,
      most: 1.5,
      unit: ' s',
    },
    {
      goal: 'a limit over all workers: at most 1.5x the CPU of a plain task',
      value: timesPlain('shared-limit'),
      most: 1.5,
    },
    {
      goal: 'a limit for each of 100,000 keys: at most 1.1x the CPU of one for each of 10',
      value: kindOf('many-keys')?.cpuMicroseconds / kindOf('ten-keys')?.cpuMicroseconds,
      most: 1.1,
    },
    { goal: 'a unique task: at most 2x the CPU of a plain one', value: timesPlain('unique'), most: 2 },
    { goal: 'job manager, 200 status reads/s beside a busy worker: median', value: reads?.p50Ms, most: 2, unit: ' ms' },
    { goal: 'job manager, 200 status reads/s beside a busy worker: p99', value: reads?.p99Ms, most: 10, unit: ' ms' },
  ];
  return goals
    .filter(({ value }) => Number.isFinite(value))
    .map(({ goal, value, most = Infinity, least = -Infinity, unit = 'x' }) => ({
      goal,
      measured: value.toFixed(2) + unit,
      met: value <= most && value >= least,
    }));
}
