/** What a run saves after it was told to stop, and whether it can still succeed. */
import { describe, expect, test } from '@jest/globals';
import { Pause, Retry, SoftTimeLimitExceeded, type TaskContext } from '../../../../../src/index.ts';
import { newJob, upTo } from './runs.ts';

type Action = (task: TaskContext) => unknown;

const save = (next: number) => (task: TaskContext) => task.checkpoint.save({ next });
const caught = (action: Action) => async (task: TaskContext) => {
  try {
    await action(task);
  } catch {
    task.logger.info('a bad row');
  }
};
const check: Action = (task) => task.throwIfAborted();
const pausePoint: Action = (task) => task.pausePoint();
const useSignal: Action = (task) => task.signal;
const clear: Action = (task) => task.checkpoint.clear();
const step = (name: string) => (task: TaskContext) => task.step(name, String);
const askToPause: Action = async (task) => (await task.values()).set(`job:pause:${task.request.id}`, '1', 60);

/** Saves position 1, stops the run, and performs the actions. Returns its ending, the next run's position, and the warnings. */
async function play(stop: 'limit' | 'pause', actions: Action[]) {
  const run = newJob();
  const ending = await run(async (task, abort) => {
    await save(1)(task);
    if (stop === 'limit') abort(new SoftTimeLimitExceeded());
    else await askToPause(task);
    for (const action of actions) await action(task);
    return 'success';
  }).catch((error: unknown) =>
    error instanceof Pause ? 'pause' : error instanceof SoftTimeLimitExceeded ? 'limit' : error,
  );
  const saved = await run((task) => task.checkpoint.load<{ next: number }>());
  const isWarned = run.warnings().some((line) => line.includes('its later position is not kept'));
  return { ending, next: saved?.next, isWarned };
}

describe.each(['limit', 'pause'] as const)('after a caught %s', (stop) => {
  const rethrow: Action = (task) => Promise.reject(stop === 'limit' ? (task.signal.reason as Error) : new Pause());

  test.each<[string, Action[], number | undefined, boolean]>([
    ['the first save counts if the handler throws', [save(2), rethrow], 2, false],
    ['a second save does not count', [save(2), save(3), rethrow], 2, true],
    ['a return undoes the save', [save(2)], 1, true],
    ['a pause point undoes the save', [save(2), pausePoint], 1, true],
    ['a step undoes the save', [save(2), step('a')], 1, true],
    ['no save follows one that was undone', [save(2), caught(pausePoint), save(3), rethrow], 1, true],
    ['a second pause point keeps the run from succeeding', [caught(pausePoint)], 1, false],
    ['a cleared position is not restored', [save(2), clear], undefined, false],
  ])('%s', async (_name, actions, next, isWarned) => {
    expect(await play(stop, [caught(pausePoint), ...actions])).toEqual({ ending: stop, next, isWarned });
  });

  test.each<[string, Action]>([
    ['a retry', (task) => task.retry({ args: ['next file'], checkpoint: 'clear' })],
    ['a replacement', (task) => task.replace({ task: 'next phase' }, { checkpoint: 'clear' })],
  ])('a loop that has gone on cannot begin new work by %s', async (_name, next) => {
    expect(await play(stop, [caught(pausePoint), caught(pausePoint), next])).toMatchObject({ ending: stop, next: 1 });
  });
});

test('a later pause point does not replace the position of the pause', async () => {
  const pauseAt = (next: number) => caught((task) => task.pausePoint({ next }));
  expect(await play('pause', [pauseAt(2), pauseAt(3)])).toEqual({ ending: 'pause', next: 2, isWarned: true });
});

describe('after the soft limit', () => {
  test.each<[string, Action[], string, number]>([
    ['a handler that catches it once succeeds', [caught(check)], 'success', 1],
    ['so does one that catches it around a step', [caught(step('a'))], 'success', 1],
    ['so does one that leaves at the signal', [useSignal], 'success', 1],
    ['a second check fails the run', [caught(check), caught(check)], 'limit', 1],
    ['so does a second step', [caught(step('a')), caught(step('b'))], 'limit', 1],
    ['so does a save', [useSignal, save(2)], 'limit', 1],
    ['so does an unfinished cursor', [caught((task) => task.processWithCursor(upTo(1), String))], 'limit', 1],
    ['a save before throwIfAborted counts', [useSignal, save(2), check], 'limit', 2],
    ['a handler that has never had the signal keeps its saves', [save(2), save(3), pausePoint], 'limit', 3],
    ['and may finish', [save(2), save(3)], 'success', 3],
  ])('%s', async (_name, actions, ending, next) => {
    expect(await play('limit', actions)).toMatchObject({ ending, next });
  });

  test('a save counts if the handler asks for a retry and returns', async () => {
    const retry: Action = (task) => task.retry({ throw: false });
    expect(await play('limit', [caught(check), save(2), retry])).toEqual({
      ending: expect.any(Retry),
      next: 2,
      isWarned: false,
    });
  });

  test('an unfinished list fails the run, and the next one does the rest', async () => {
    const run = newJob();
    const done: number[] = [];
    const handler = (task: TaskContext, abort: (reason: Error) => void) => {
      const each = (row: number) => done.push(row) === 2 && abort(new SoftTimeLimitExceeded());
      return task.step('rows', () => task.processWithCheckpoints([0, 1, 2], each)).catch(() => 'partial');
    };
    await expect(run(handler)).rejects.toBeInstanceOf(SoftTimeLimitExceeded);
    await run(handler);
    expect(done).toEqual([0, 1, 1, 2]);
  });
});
