import { expect, test } from '@jest/globals';
import { signalled } from '../../../../src/cli/process/signalled.ts';
import { until } from '../../../support/until.ts';

test('a duplicate signal forwarded by npm does not end the process, but a later signal does', async () => {
  const signal = signalled(['SIGUSR2', 'SIGWINCH'], { warn: () => undefined });
  process.emit('SIGUSR2', 'SIGUSR2');
  // Without a listener, a signal has its default effect.
  expect([process.listenerCount('SIGUSR2'), process.listenerCount('SIGWINCH')]).toEqual([1, 1]);
  expect(await signal).toBe('SIGUSR2');
  await until('nobody listens', () => process.listenerCount('SIGUSR2') + process.listenerCount('SIGWINCH') === 0);
});
