import { expect, test } from '@jest/globals';
import type { Job } from '../../../src/console/documents.ts';
import { hasError, shortened, timelineOf } from '../../../src/console/step-rows.ts';

type Step = Job['steps'][number];

const at = (seconds: number): string => new Date(seconds * 1000).toISOString();
const step = (name: string, more: Partial<Step> = {}): Step => ({
  ...{ name, state: 'completed', attempts: 1, duration: 1, error: null },
  ...more,
});
const timeline = (steps: Step[], status: Job['status'] = 'running') =>
  timelineOf({ steps, status, waiting: null }, 100_000);
const outline = (steps: Step[]): string[] =>
  timeline(steps).rows.map((row) => `${'-'.repeat(row.depth)}${row.step.name}`);

test('a step follows the step around it, also if branches have run side by side', () => {
  const steps = [
    step('a'),
    step('b'),
    step('b1', { parent: 'b' }),
    step('a1', { parent: 'a' }),
    step('x', { parent: 'a1' }),
  ];
  expect(outline(steps)).toEqual(['a', '-a1', '--x', 'b', '-b1']);
});

test('every step is shown, even if its parent is no longer on record or the parents form a circle', () => {
  const steps = [step('orphan', { parent: 'gone' }), step('a', { parent: 'b' }), step('b', { parent: 'a' })];
  expect(outline(steps)).toEqual(['orphan', 'a', '-b']);
});

test('a step waits for its next attempt, even while another one works', () => {
  const retried = step('mail', { state: 'running', error: 'Error: 503', retry_at: at(200) });
  expect(timeline([retried]).rows).toMatchObject([{ state: 'waiting' }]);
});

test('an open step lasts until now, unless its job has failed', () => {
  const open = { state: 'running', duration: null, started_at: at(20) } as const;
  const steps = [step('done', { started_at: at(10) }), step('work', open), step('nap', { ...open, kind: 'sleep' })];
  expect(timeline(steps)).toMatchObject({
    rows: [{ seconds: 1 }, { state: 'running', seconds: 80 }, { state: 'waiting', seconds: 80 }],
    fromMs: 10_000,
    toMs: 100_000,
  });
  expect(timeline(steps, 'failed')).toMatchObject({
    rows: [{}, {}, { state: 'interrupted', seconds: null }],
    toMs: 20_000,
  });
});

test('steps without a start have no bars', () => {
  expect(timeline([step('old')])).toMatchObject({ rows: [{ startMs: null, seconds: 1 }], fromMs: Infinity });
});

test.each([
  ['failed', ['outer', 'broken', 'caught']],
  ['running', ['open', 'caught']],
] as const)('a long list of a job that is %s keeps the steps at which it stands', (status, names) => {
  const { rows } = timeline([
    step('open', { state: 'running' }),
    step('outer'),
    step('broken', { state: 'failed', parent: 'outer' }),
    step('caught', { state: 'failed' }),
    ...Array.from({ length: 50 }, (_, n) => step(`item ${n}`)),
  ]);
  const namesOf = (size: number): string[] => shortened(rows, size, status).map((row) => row.step.name);
  expect(namesOf(2)).toEqual(names);
  expect(namesOf(6)).toEqual(['open', 'outer', 'broken', 'caught', 'item 48', 'item 49']);
});

test.each([
  ['ValueError: no stock', 'no stock', true],
  ['TaskError: ValueError: no stock, token=********', 'no stock, token=abc', true],
  [`ValueError: https://ann:**@host says {"password": '********'}`, 'https://ann:x@host says {"password": "y"}', true],
  ['ValueError: a long te...', 'a long text', true],
  ['ValueError: no stock', 'no stock left', false],
  ['ValueError: token=******** has expired', 'token=abc is unknown', false],
  ['KeyError: token=********', 'KeyError: token=abc', false],
  [null, 'no stock', false],
])("a step's error %j is compared with its job's %j where it is neither masked nor cut", (error, message, isSame) => {
  expect(hasError(step('a', { error }), { type: 'ValueError', message, traceback: null })).toBe(isSame);
});
