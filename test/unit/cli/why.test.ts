import { afterEach, expect, jest, test } from '@jest/globals';
import { showProgress } from '../../../src/cli/commands/why.ts';

afterEach(() => {
  jest.restoreAllMocks();
  jest.useRealTimers();
});

test('`celeriac why` shows progress only if its queue search has read many messages', () => {
  jest.useFakeTimers();
  const write = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  const show = showProgress();
  for (const looked of [1, 5000]) {
    jest.advanceTimersByTime(1000);
    show({ place: 'queued', queue: 'celery', looked });
  }
  expect(write.mock.calls.map(([text]) => text)).toEqual([expect.stringMatching(/Still searching, after 5,?000 /u)]);
});
