import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { followersOf } from '../../../src/protocol/followers.ts';

const task = (id: string, options = {}) => ({ task: 't', options: { task_id: id, ...options } });
const edges = (next: object): string[] =>
  followersOf('first', 'g', next, 100).map(
    ({ id, after, bodyOf }) => `${after.join('+')}>${id}${bodyOf === null ? '' : ` of ${bodyOf}`}`,
  );

test('followersOf reads a reversed chain, including a nested chord, in execution order', () => {
  const header = [task('x', { group_id: 'inner' }), task('y', { group_id: 'inner' })];
  const chord = { subtask_type: 'chord', kwargs: { header, body: task('sum') } };
  expect(edges({ chain: [task('last'), chord, task('second')] })).toEqual([
    'first>second',
    'second>x',
    'second>y',
    'x+y>sum of inner',
    'sum>last',
  ]);
});

test("followersOf lists only the first task of a chord's body as a direct successor of the header", () => {
  const chord = { subtask_type: 'chain', kwargs: { tasks: [task('a'), task('b')] } };
  expect(edges({ chord, callbacks: [{ task: 'without an id' }] })).toEqual(['first>a of g', 'a>b']);
});

test('followersOf does not throw on malformed signatures, and returns no more tasks than its limit', async () => {
  const key = fc.constantFrom(
    'subtask_type',
    'kwargs',
    'options',
    'tasks',
    'header',
    'body',
    'task_id',
    'chord',
    'chain',
  );
  await fc.assert(
    fc.property(fc.anything({ key, values: [fc.constantFrom('chain', 'group', 'chord', null, 1)] }), (value) => {
      expect(followersOf('a', 'g', { callbacks: value, chain: value, chord: value }, 3).length).toBeLessThanOrEqual(3);
    }),
    { seed: 39 },
  );
});

test("groups of tasks without ids do not duplicate a task's predecessors", () => {
  const group = { subtask_type: 'group', kwargs: { tasks: [{ task: 'a' }, { task: 'b' }] } };
  const chain = [{ task: 'last', options: { task_id: 'last' } }, ...Array<object>(12).fill(group)];
  expect(followersOf('first', null, { chain }, 100).map(({ after }) => after.length)).toEqual([1]);
});
