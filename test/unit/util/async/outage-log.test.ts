import { expect, test } from '@jest/globals';
import { OutageLog } from '../../../../src/util/async/outage-log.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

test('OutageLog logs each cause once as an error, repeats at debug level, and logs the recovery', () => {
  const lines: string[] = [];
  const trouble = new OutageLog(keepingLogger(lines));
  trouble.recovered(() => 'there was none');
  trouble.failed('refused', 'refused, in 1 s');
  trouble.failed('refused', 'refused, in 2 s');
  expect(trouble.isActive).toBe(true);
  trouble.failed('loading', 'loading, in 4 s');
  trouble.failed('loading', 'loading, in 8 s');
  trouble.failed('refused', 'refused, in 9 s');
  trouble.recovered((seconds) => `over after ${seconds} s`);
  trouble.recovered(() => 'it was over already');
  trouble.failed('loading', 'loading, again');
  expect(lines).toEqual([
    'ERROR refused, in 1 s',
    'DEBUG refused, in 2 s',
    'ERROR loading, in 4 s',
    'DEBUG loading, in 8 s',
    'DEBUG refused, in 9 s',
    expect.stringMatching(/^INFO over after \d+\.\d s$/),
    'ERROR loading, again',
  ]);
});

test('OutageLog logs at most ten distinct causes as errors', () => {
  const lines: string[] = [];
  const trouble = new OutageLog(keepingLogger(lines));
  for (let port = 0; port < 1000; port += 1) trouble.failed(`port ${port}`, 'lost');
  expect(lines.filter((line) => line.startsWith('ERROR'))).toHaveLength(10);
});
