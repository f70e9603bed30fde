import { expect, test } from '@jest/globals';
import { blame, type RunState, type IsolationRun } from '../../../../src/broker/leases/crash-suspects.ts';
import type { Crashes } from '../../../../src/protocol/crashes.ts';

const note = (trial: IsolationRun): string => JSON.stringify(trial);
const alone = note({ running: ['tried'], isAlone: true });
const beside = note({ running: ['tried', 'long'], isAlone: false });
const besideEarly = note({ running: ['tried'], isAlone: false });
const anyOf = (suspects: number): Crashes => ({ among: 1, suspects, alone: [] });
const guilty: Crashes = { among: 0, suspects: 1, alone: ['w'] };

test.each<[what: string, record: Partial<RunState>, told: (Crashes | null)[]]>([
  ['all held tasks are suspects by default', { state: 'runs' }, [anyOf(40), anyOf(40), anyOf(40)]],
  [
    'all held tasks are suspects if no isolation run was active',
    { state: 'runs', trial: '' },
    [anyOf(40), anyOf(40), anyOf(40)],
  ],
  ['a task that ran in isolation is the only suspect', { state: 'runs', trial: alone }, [guilty, null, null]],
  ['only the tasks recorded as running are suspects', { state: 'runs', trial: beside }, [anyOf(2), anyOf(2), null]],
  [
    'acknowledged running tasks add to the number of suspects',
    { state: 'runs', trial: besideEarly },
    [anyOf(2), null, null],
  ],
  [
    'all held tasks are suspects if the isolation record is corrupt',
    { state: 'runs', trial: '{' },
    [anyOf(40), anyOf(40), anyOf(40)],
  ],
  [
    'all held tasks are suspects if the isolation record is not an object',
    { state: 'runs', trial: '5' },
    [anyOf(40), anyOf(40), anyOf(40)],
  ],
])('when a worker dies, %s', (_what, record, told) => {
  const blamed = blame(record, 'w', 40);
  expect(['tried', 'long', 'waiting'].map((field) => blamed?.changeOf(field)(null))).toEqual(told);
});

test("a dead worker's only unacknowledged task is suspected of the crash but not blamed, because other tasks may have been running", () => {
  expect(blame({ state: 'runs' }, 'w', 1)?.changeOf('a')(null)).toEqual(anyOf(2));
});

test("a task's crash counts accumulate over worker deaths", () => {
  const before: Crashes = { among: 2, suspects: 9, alone: ['v'] };
  expect(blame({ state: 'runs', trial: alone }, 'w', 3)?.changeOf('tried')(before)).toEqual({
    among: 2,
    suspects: 1,
    alone: ['v', 'w'],
  });
  expect(blame({ state: 'runs' }, 'w', 3)?.changeOf('tried')(before)).toEqual({ among: 3, suspects: 3, alone: ['v'] });
  expect(blame({ state: 'runs', trial: alone }, 'w', 3)?.changeOf('other')(before)).toBe(before);
});

test.each<[what: string, record: Partial<RunState>]>([
  ['was shutting down', { state: 'stops', trial: alone }],
  ['has no recorded state', {}],
])('no task is blamed for the death of a worker that %s', (_what, record) => {
  expect(blame(record, 'w', 40)).toBeNull();
});

test('if a worker dies while it decodes a message, only that message is blamed', () => {
  const before = anyOf(9);
  const blamed = blame({ state: 'runs', trial: beside, decoding: 'large' }, 'w', 40);
  expect(blamed?.isolatedField).toBe('large');
  expect(blamed?.changeOf('large')(null)).toEqual({ ...guilty, decoding: true });
  expect([null, before].map((crashes) => blamed?.changeOf('tried')(crashes))).toEqual([null, before]);
});
