import { expect, test } from '@jest/globals';
import { explain } from '../../../src/operations/state/explain.ts';
import type { Facts } from '../../../src/operations/state/task-location.ts';

test("the explanation of a waiting task gives the text offset of each count, even if the task's name contains the same words", () => {
  const holders = ['a', 'b', 'c'].map((taskId) => ({ taskId, state: 'running' }));
  const limit = { name: 'api', key: null, concurrency: 6, running: 5, reserved: 1, holders, rate: null };
  const task = { taskId: 't', taskName: 'with 2 messages ahead', queue: 'q', worker: null, willBeDiscarded: null };
  const facts = { ...task, place: 'limited', ahead: 2, waitsFor: { kind: 'limit', reason: 'permit', ...limit } };
  const { summary, counts } = explain(facts as unknown as Facts, false);
  const marked = counts.reduceRight(
    (all, { kind, count, at, text }) => `${all.slice(0, at)}<${kind} ${count}: ${text}>${all.slice(at + text.length)}`,
    summary,
  );
  expect(marked).toBe(
    'Task with 2 messages ahead[t] is held back in queue "q" with <ahead 2: 2 messages ahead> of it, and waits for limit ' +
      '"api" (<running 5: 5 of 6 running>, <reserved 1: 1 reserved>), used by tasks a, b, c and <running 5: 2 more>.',
  );
});
