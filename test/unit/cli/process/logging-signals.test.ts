import { afterEach, expect, test } from '@jest/globals';
import { setUpLogging } from '../../../../src/cli/process/logging-signals.ts';
import type { RootLogger } from '../../../../src/log.ts';
import { signals } from '../../../../src/signals/signals.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

const OPTIONS = { loglevel: 'info', logfile: null, format: '%(message)s', colorize: false };
let off: (() => boolean)[] = [];

afterEach(() => {
  for (const disconnect of off) disconnect();
  off = [];
});

function own(lines: string[] = []): RootLogger {
  return Object.assign(keepingLogger(lines), { setLevel: () => undefined, close: () => Promise.resolve() });
}

test('setUpLogging uses the default logger if no signal has a receiver', async () => {
  const made = own();
  expect(await setUpLogging(OPTIONS, () => made)).toBe(made);
});

test('afterSetupLogger receives the logger and its options, and is awaited', async () => {
  const made = own();
  const seen: unknown[] = [];
  off.push(
    signals.afterSetupLogger.connect(async (payload) => {
      await Promise.resolve();
      seen.push(payload);
    }),
  );
  await setUpLogging(OPTIONS, () => made);
  expect(seen).toEqual([{ ...OPTIONS, sender: null, logger: made }]);
});

test('a logger returned by a setupLogging receiver replaces the default logger, which is never created', async () => {
  const lines: string[] = [];
  const brought = keepingLogger(lines);
  const calls: unknown[] = [];
  off.push(
    signals.setupLogging.connect(({ loglevel }) => {
      calls.push(loglevel);
      return brought;
    }),
    signals.afterSetupLogger.connect(() => calls.push('after')),
  );
  const logger = await setUpLogging(OPTIONS, () => {
    throw new Error('made');
  });
  logger.warn('hello');
  logger.critical('the end');
  expect(lines).toEqual(['WARNING hello', 'CRITICAL the end']);
  expect(calls).toEqual(['info']);
  await logger.close();
});

test.each([['nothing', undefined] as const, ['no logger', { info: 1 }] as const])(
  'the default logger is used if a setupLogging receiver returns %s',
  async (_, returned) => {
    const made = own();
    off.push(signals.setupLogging.connect(() => returned));
    expect(await setUpLogging(OPTIONS, () => made)).toBe(made);
  },
);

test('an error in a setupLogging receiver is logged by the default logger', async () => {
  const lines: string[] = [];
  off.push(
    signals.setupLogging.connect(function formatter() {
      throw new RangeError('bad');
    }),
  );
  await setUpLogging(OPTIONS, () => own(lines));
  expect(lines).toEqual(['ERROR The receiver formatter of the signal setupLogging failed: RangeError: bad']);
});
