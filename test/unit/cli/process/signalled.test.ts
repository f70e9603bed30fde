import { expect, test } from '@jest/globals';
import { signalled } from '../../../../src/cli/process/signalled.ts';
import { until } from '../../../support/until.ts';

test('a signal that npm passes on again does not end the process, a later one does', async () => {
  const signal = signalled(['SIGUSR2', 'SIGWINCH'], { warn: () => undefined });
  process.emit('SIGUSR2', 'SIGUSR2');
  // Without a listener a signal has its own way.
  expect([process.listenerCount('SIGUSR2'), process.listenerCount('SIGWINCH')]).toEqual([1, 1]);
  expect(await signal).toBe('SIGUSR2');
  await until('nobody listens', () => process.listenerCount('SIGUSR2') + process.listenerCount('SIGWINCH') === 0);
});
