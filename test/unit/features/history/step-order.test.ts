import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  applyChange,
  type Change,
  type HistoryState,
  type TaskRecord,
} from '../../../../src/features/history/record.ts';

/** A step as `sender state [retries]`. */
type Story = readonly string[];

function changeOf(text: string, atMs: number): Change {
  const [worker = '', state, retries] = text.split(' ');
  const facts = {
    ...(retries !== undefined && { retries: Number(retries) }),
    ...((state === 'RETRY' || state === 'FAILURE') && { exception: `${state} on ${worker}` }),
  };
  return ['a', state as HistoryState, atMs, worker, facts];
}

const storyOf = ({ steps }: TaskRecord): Story =>
  steps.map(({ worker, state, retries }) => [worker, state, retries].join(' ').trim());

/** Applies the changes, which are stored `pauseMs` apart. */
const fold = (changes: readonly Change[], pauseMs = 0): TaskRecord =>
  changes.reduce<TaskRecord | undefined>(
    (task, change, at) => applyChange(task, change, at * pauseMs),
    undefined,
  ) as TaskRecord;

/** The events of a story with wrong clocks, in any order of arrival that keeps the order of each sender. */
const arrivals = (story: Story): fc.Arbitrary<Change[]> => {
  const senders = story.map((text) => text.split(' ')[0]);
  return fc
    .tuple(
      fc.shuffledSubarray(senders, { minLength: story.length }),
      fc.array(fc.nat(), { minLength: story.length, maxLength: story.length }),
    )
    .map(([order, times]) => {
      const left = story.map((text, at) => changeOf(text, times[at] ?? 0));
      return order.flatMap((sender) =>
        left.splice(
          left.findIndex((change) => change[3] === sender),
          1,
        ),
      );
    });
};

const retried = ['one RECEIVED', 'one STARTED', 'one RETRY', 'two RECEIVED 1', 'two STARTED'];

test.each<[string, Story, Partial<TaskRecord>]>([
  ['a plain task', ['client PENDING', 'one RECEIVED', 'one STARTED', 'one SUCCESS'], { state: 'SUCCESS' }],
  ['a task that waited for a limit', ['one RECEIVED', 'two STARTED', 'two SUCCESS'], { state: 'SUCCESS' }],
  ['a retry that runs', retried, { state: 'STARTED', worker: 'two', retries: 1 }],
  ['a retry that succeeds', ['client PENDING', ...retried, 'two SUCCESS'], { state: 'SUCCESS', worker: 'two' }],
  ['a retry that fails', [...retried, 'two FAILURE'], { state: 'FAILURE', exception: 'FAILURE on two' }],
  ['a retry that waits', retried.slice(0, 4), { state: 'RETRY', worker: 'one' }],
])(
  'the history orders the steps of %s correctly, despite clock skew and out-of-order events',
  async (_name, story, expected) => {
    await fc.assert(
      fc.property(arrivals(story), (changes) => {
        const task = fold(changes);
        expect(storyOf(task)).toEqual(story);
        expect(task).toMatchObject(expected);
        if (task.state === 'SUCCESS') expect(task.exception).toBeUndefined();
      }),
      { seed: 39, numRuns: 500 },
    );
  },
);

test.each<[string, Story, HistoryState]>([
  ['a rerun after retries', [...retried, 'two FAILURE', 'one RECEIVED', 'one STARTED', 'one RETRY'], 'RETRY'],
  ['a rerun that waits', ['one RECEIVED', 'one STARTED', 'one FAILURE', 'client PENDING'], 'PENDING'],
  [
    'a redelivery',
    ['one RECEIVED', 'two RECEIVED', 'two STARTED', 'two RETRY', 'two RECEIVED 1', 'one STARTED'],
    'STARTED',
  ],
  ['a replacement', ['one RECEIVED', 'one STARTED', 'one RECEIVED', 'one REVOKED'], 'REVOKED'],
  ['a requeue', ['one RECEIVED', 'one STARTED', 'one REJECTED', 'two RECEIVED'], 'RECEIVED'],
  ['a failure whose message is dropped', ['one RECEIVED', 'one STARTED', 'one FAILURE', 'one REJECTED'], 'FAILURE'],
])('the steps of %s stay in arrival order when timestamps run backwards', (_name, story, state) => {
  const task = fold(
    story.map((text, at) => changeOf(text, 1000 - at)),
    60_000,
  );
  expect([storyOf(task), task.state]).toEqual([story, state]);
});

test('the RECEIVED step of a retry is ordered after the RETRY step, even if it is reported first', () => {
  const task = fold(['one RECEIVED', 'one STARTED', 'one RECEIVED 1', 'one RETRY'].map(changeOf));
  expect(storyOf(task)).toEqual(['one RECEIVED', 'one STARTED', 'one RETRY', 'one RECEIVED 1']);
  expect(task).toMatchObject({ state: 'RETRY', retries: 1 });
});
