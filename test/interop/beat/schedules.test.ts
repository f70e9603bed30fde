/** Celery's and celeriac's schedules fire at the same times, including around daylight saving changes. */
import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { crontab, schedule, type Schedule } from '../../../src/index.ts';
import { findPython } from '../../support/processes.ts';
import { seededRandom } from '../../support/random.ts';

const CHANGES = [
  ['Europe/Paris', '2026-03-29'],
  ['Europe/Paris', '2026-10-25'],
  ['Australia/Lord_Howe', '2026-04-05'],
  ['Australia/Lord_Howe', '2026-10-04'],
  ['Asia/Beirut', '2024-03-31'],
  ['America/Havana', '2026-11-01'],
  ['America/Sao_Paulo', '2019-02-17'],
  ['Asia/Pyongyang', '2018-05-05'],
  ['Pacific/Apia', '2011-12-30'],
  ['Africa/Cairo', '2023-04-28'],
  ['Asia/Kathmandu', '2024-02-29'],
] as const;

interface Case {
  readonly zone: string;
  /** Unix seconds. */
  readonly start: number;
  readonly count: number;
  readonly interval?: number;
  /** Minute, hour, day of week, day of month, month of year. */
  readonly line?: readonly string[];
}

const random = seededRandom(20261224);

function someCase(): Case {
  const [zone, day] = random.pick(CHANGES);
  const common = { zone, start: Date.parse(day) / 1000 + random.below(172_800) - 129_600, count: 25 };
  if (random.below(3) === 0)
    return { ...common, interval: random.pick([10, 90, 3600, 5400, 7200, 86_400, 90_000, 604_800]) };
  const line = [
    random.pick(['*/15', '0,30', '59', '7', '*']),
    // If all hours match, celeriac also runs in a repeated hour. See test/unit/beat/schedules/crontab.test.ts.
    random.pick(['0', '2', '2,3', '0-6', '*/2', '22-3', '*/6']),
    random.pick(['*', '*', 'mon-fri', 'sun', '6,0']),
    random.pick(['*', '*', '1', '31', '28-31', '1-7', '*/10']),
    random.pick(['*', '*', '2', '*/3', 'feb-apr']),
  ];
  return { ...common, line };
}

function runsOf({ zone, start, count, interval, line }: Case): number[] {
  const [minute, hour, dayOfWeek, dayOfMonth, monthOfYear] = line ?? [];
  const asked: Schedule =
    interval === undefined
      ? crontab({ minute, hour, dayOfWeek, dayOfMonth, monthOfYear } as object)
      : schedule(interval, { relative: true });
  const runs: number[] = [];
  let last = start * 1000;
  for (let now = last; runs.length < count;) {
    const { isDue, nextSeconds } = asked.isDue(last, now, { zone, deadlineSeconds: null });
    if (isDue) {
      last = now;
      runs.push(now / 1000);
    }
    now += nextSeconds * 1000;
  }
  return runs;
}

test('random schedules fire at the same times as in Celery', () => {
  // 31 February is not a valid crontab.
  const cases = Array.from({ length: 150 }, someCase).filter(({ line }) => line?.[4] !== '2' || line[3] !== '31');
  const printed = execFileSync(
    findPython() as string,
    [join(import.meta.dirname, '..', '..', 'support', 'python', 'schedule_runs.py')],
    { input: cases.map((each) => JSON.stringify(each)).join('\n'), encoding: 'utf8' },
  );
  const theirs = printed
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as number[]);
  expect(cases.map((each) => [each, runsOf(each)])).toEqual(cases.map((each, index) => [each, theirs[index]]));
});
