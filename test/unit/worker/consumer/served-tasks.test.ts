import { expect, test } from '@jest/globals';
import { chain, chord, group, signature } from '../../../../src/canvas/canvas.ts';
import { readTaskBody } from '../../../../src/protocol/task-message.ts';
import { SERVICES } from '../../../../src/worker/consumer/served-tasks.ts';

const [a, b, c] = [signature('a'), signature('b'), signature('c')];
/** Celery sends a chord's header as a list or as a group. */
const groupAsHeader = { task: 'celery.chord', kwargs: { header: group(a, b), body: c } };

test.each<[what: string, callback: unknown, tasks: string[]]>([
  ['every task of a group', group(a, b), ['a', 'b']],
  ['the first task of each chain in a group', group(chain(a, b), c), ['a', 'c']],
  ['the header of a chord', chord([a, b], c), ['a', 'b']],
  ['the header of a chord that is given as a group', groupAsHeader, ['a', 'b']],
  ['no task of a malformed group', { task: 'celery.group', kwargs: { tasks: 5 } }, []],
])('celery.chord_unlock serves %s', (_what, callback, tasks) => {
  const body = readTaskBody([['group-id', JSON.parse(JSON.stringify(callback))], {}, null]);
  expect(SERVICES.get('celery.chord_unlock')?.tasksOf(body)).toEqual(tasks);
});
