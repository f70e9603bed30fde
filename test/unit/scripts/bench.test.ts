import { describe, expect, test } from '@jest/globals';
import { script } from '../../support/scripts.ts';

const { contenders } = await script('bench/contenders/index');
const { jobEntriesOf } = await script('bench/scenarios/jobs');
const { judge, judgeRoundTrips, summarise } = await script('bench/summary');
const { markdown } = await script('bench/report');

describe('the goals of the benchmark', () => {
  test.each([
    ['steps', 500, "jobs with 5 steps, throughput: at least 0.5x BullMQ's", '0.50x'],
    ['concurrent', 1000, "delay(), 100 at once, throughput: at least 1x BullMQ's", '1.00x'],
  ])("%s needs %d a second beside BullMQ's 1,000", (kind, needed, goal, measured) => {
    const goalsAt = (tasksPerSecond: number): object[] => {
      const turns = new Map([
        [`celeriac:${kind}`, [{ tasksPerSecond }]],
        [`bullmq:${kind}`, [{ tasksPerSecond: 1000 }]],
      ]);
      return judge(undefined, turns, [], [], {});
    };
    expect(goalsAt(needed)).toEqual([{ goal, measured, met: true }]);
    expect(goalsAt(needed - 1)).toMatchObject([{ goal, met: false }]);
  });

  test('a job with five steps may take nine round trips', () => {
    expect(judgeRoundTrips([{ id: 'celeriac:steps', roundTrips: 9.4 }])).toMatchObject([{ met: true }]);
    expect(judgeRoundTrips([{ id: 'celeriac:steps', roundTrips: 9.6 }])).toMatchObject([{ met: false }]);
  });
});

describe('the table of jobs', () => {
  const redis = { persistence: 'Redis without persistence' };
  const reportOf = (turnsById: Record<string, object[]>): string => {
    const entries = jobEntriesOf(contenders).filter(({ id }) => id in turnsById);
    const jobs = summarise(entries, new Map(Object.entries(turnsById)));
    const others = { rows: [], flat: [], kinds: [], sending: [], distant: [], idle: {}, goals: [] };
    return markdown({ machine: 'a machine', options: { rounds: 1 }, jobs, ...others });
  };

  test('has jobs with children for both releases, BullMQ and DBOS', () => {
    const ids = jobEntriesOf(contenders).map(({ id }) => id);
    expect(ids.filter((id) => id.endsWith(':children'))).toEqual(
      ['celeriac', 'previous', 'bullmq', 'dbos'].map((id) => `${id}:children`),
    );
  });

  test('says once for each server how it persists the data', () => {
    const report = reportOf({
      'celeriac:job': [redis],
      'celeriac:steps': [redis],
      'bullmq:job': [redis],
      'dbos:job': [{ persistence: 'PostgreSQL with fsync=on' }],
    });
    expect(report.match(/^Server of .*/gm)).toEqual([
      'Server of celeriac, bullmq: Redis without persistence.',
      'Server of dbos: PostgreSQL with fsync=on.',
    ]);
  });

  test('marks a contender whose turns failed, and names no server for it', () => {
    const report = reportOf({ 'dbos:job': [{ wrong: '9 of 10 results are correct' }] });
    expect(report).toContain('(!) 9 of 10 results are correct');
    expect(report).not.toContain('Server of');
  });
});
