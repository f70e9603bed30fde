import { expect, jest, test } from '@jest/globals';
import { processLauncher } from '../../../../../src/worker/pool/parent/process-link.ts';
import type { ChildExit } from '../../../../../src/worker/pool/wire/link.ts';
import { onCleanup } from '../../../../support/cleanup.ts';
import { until } from '../../../../support/until.ts';

// On Linux, setpriv would start in place of Node.js. Each test file has its own copy of `process`.
Object.defineProperty(process, 'platform', { value: 'darwin' });

test.each<[error: string, property: 'execArgv' | 'execPath', value: string | string[]]>([
  // `spawn` throws the first error, and emits the second.
  ['E2BIG', 'execArgv', [`--title=${'x'.repeat(4 * 2 ** 20)}`]],
  ['ENOENT', 'execPath', `${process.execPath}-removed`],
])('a child process that cannot start because of %s is reported later as an exit', async (error, property, value) => {
  const replaced = jest.replaceProperty(process, property, value);
  onCleanup(() => replaced.restore());
  const exits: ChildExit[] = [];
  const handlers = { frame: () => undefined, exit: (exit: ChildExit) => void exits.push(exit) };
  const link = processLauncher(1)({ name: 'ForkPoolWorker-1', heapMebibytes: null }, handlers);
  expect([link.pid, exits]).toEqual([undefined, []]);
  await until('the exit is reported', () => exits.length > 0);
  expect(exits).toMatchObject([{ exitCode: null, signal: null, reason: expect.stringContaining(error) }]);
});

test("a terminated child's programs get one SIGTERM, however often the child is killed", async () => {
  const kill = jest.spyOn(process, 'kill');
  onCleanup(() => kill.mockRestore());
  let hasExited = false;
  const handlers = { frame: () => undefined, exit: () => void (hasExited = true) };
  const link = processLauncher(1)({ name: 'ForkPoolWorker-1', heapMebibytes: null }, handlers);
  for (const signal of ['SIGTERM', 'SIGKILL', 'SIGKILL'] as const) link.kill(signal);
  await until('the exit is reported', () => hasExited);
  expect(kill.mock.calls.filter(([, signal]) => signal === 'SIGTERM')).toEqual([[-Number(link.pid), 'SIGTERM']]);
});
