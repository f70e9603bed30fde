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
  ['any may have killed it', { state: 'runs' }, [anyOf(40), anyOf(40), anyOf(40)]],
  ['no trial is under way', { state: 'runs', trial: '' }, [anyOf(40), anyOf(40), anyOf(40)]],
  ['one was alone', { state: 'runs', trial: alone }, [guilty, null, null]],
  ['one began beside others', { state: 'runs', trial: beside }, [anyOf(2), anyOf(2), null]],
  ['one began beside some that are not held', { state: 'runs', trial: besideEarly }, [anyOf(2), null, null]],
  ['the note is damaged', { state: 'runs', trial: '{' }, [anyOf(40), anyOf(40), anyOf(40)]],
  ['the note is none', { state: 'runs', trial: '5' }, [anyOf(40), anyOf(40), anyOf(40)]],
])('%s', (_what, record, told) => {
  const blamed = blame(record, 'w', 40);
  expect(['tried', 'long', 'waiting'].map((field) => blamed?.changeOf(field)(null))).toEqual(told);
});

test('a worker that held a single message may have run more: nobody is guilty yet', () => {
  expect(blame({ state: 'runs' }, 'w', 1)?.changeOf('a')(null)).toEqual(anyOf(2));
});

test('deaths add up', () => {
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
  ['had been told to stop', { state: 'stops', trial: alone }],
  ['keeps no notes', {}],
])('the death of a worker that %s is no task’s doing', (_what, record) => {
  expect(blame(record, 'w', 40)).toBeNull();
});
