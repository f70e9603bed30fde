/** Shutdown behavior for each signal. The expected messages and exit codes come from real Celery 5.6.3 workers. */
import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { stopOnSignals } from '../../../../src/cli/process/shutdown.ts';

const HIT_COLD = 'worker: Hitting Ctrl+C again will initiate cold shutdown, terminating all running tasks!';
const WARM = 'worker: Warm shutdown (MainProcess)';
const HIT_END = 'worker: Hitting Ctrl+C again will terminate all running tasks!';
const COLD = 'worker: Cold shutdown (MainProcess)';
const GRACE = 'Waiting gracefully for cold shutdown to complete...';

function stage(softTimeoutSeconds = 0, env: NodeJS.ProcessEnv = {}) {
  const signals = new EventEmitter();
  const said: string[] = [];
  const modes: string[] = [];
  const codes: number[] = [];
  let finish: () => void = () => undefined;
  const stopped = new Promise<void>((resolve) => (finish = resolve));
  stopOnSignals({
    worker: {
      stop: (mode, signal) => {
        modes.push(`${mode} ${signal}`);
        return stopped;
      },
    },
    softTimeoutSeconds,
    log: (sentence) => said.push(sentence),
    exit: (code) => codes.push(code),
    env,
    signals,
  });
  return { signals, said, modes, codes, finish };
}

beforeEach(() => {
  jest.useFakeTimers();
});
afterEach(() => {
  jest.useRealTimers();
});

describe('shutdown signals', () => {
  test.each([
    ['TERM', ['SIGTERM'], 0, {}, ['warm SIGTERM'], [WARM], 0],
    ['a second TERM', ['SIGTERM', 'SIGTERM'], 0, {}, ['warm SIGTERM'], [WARM, WARM], 0],
    ['INT', ['SIGINT'], 0, {}, ['warm SIGINT'], [HIT_COLD, WARM], 1],
    ['INT twice', ['SIGINT', 'SIGINT'], 0, {}, ['warm SIGINT', 'cold SIGINT'], [HIT_COLD, WARM, HIT_END], 1],
    ['QUIT', ['SIGQUIT'], 0, {}, ['cold SIGQUIT'], [HIT_END, COLD], 0],
    ['TERM, then QUIT', ['SIGTERM', 'SIGQUIT'], 0, {}, ['warm SIGTERM', 'cold SIGQUIT'], [WARM, HIT_END, COLD], 0],
    ['QUIT with a soft timeout', ['SIGQUIT'], 5, {}, ['soft SIGQUIT'], [HIT_END, COLD], 0],
    [
      'a second QUIT during the soft timeout',
      ['SIGQUIT', 'SIGQUIT'],
      5,
      {},
      ['soft SIGQUIT', 'cold SIGQUIT'],
      [HIT_END, COLD, GRACE],
      0,
    ],
    ['TERM remapped to QUIT', ['SIGTERM'], 0, { REMAP_SIGTERM: 'SIGQUIT' }, ['cold SIGTERM'], [HIT_END, COLD], 0],
    ['HUP', ['SIGHUP'], 0, {}, ['warm SIGHUP'], [WARM], 0],
  ])(
    'the worker uses the expected shutdown mode, messages and exit code for %s',
    async (_what, sent, soft, env, modes, said, code) => {
      const stopping = stage(soft, env);
      for (const signal of sent) {
        stopping.signals.emit(signal);
        jest.advanceTimersByTime(150);
      }
      expect([stopping.modes, stopping.said, stopping.codes]).toEqual([modes, said, []]);
      stopping.finish();
      await Promise.resolve();
      await Promise.resolve();
      expect(stopping.codes[0]).toBe(code);
    },
  );

  test.each([
    ['Ctrl+C', 'SIGINT', {}, 50, ['warm', 'soft', 'cold']],
    ['Ctrl+C under npm', 'SIGINT', { npm_command: 'run' }, 900, ['warm', 'soft', 'cold']],
    ['a remapped TERM under npm', 'SIGTERM', { npm_command: 'run', REMAP_SIGTERM: 'SIGQUIT' }, 900, ['soft', 'cold']],
  ])('%s counts once each time that a parent forwards it too', (_what, signal, env, delayMs, expected) => {
    const { signals, modes } = stage(30, env);
    for (const index of expected.keys()) {
      signals.emit(signal);
      jest.advanceTimersByTime(delayMs);
      signals.emit(signal);
      expect(modes).toEqual(expected.slice(0, index + 1).map((mode) => `${mode} ${signal}`));
      jest.advanceTimersByTime(200);
    }
  });

  test('a third QUIT ends the process', () => {
    const { signals, codes } = stage();
    for (let i = 0; i < 3; i++) signals.emit('SIGQUIT');
    expect(codes).toEqual([1]);
  });

  test('a hung cold shutdown exits with code 1 ten seconds after the soft timeout', () => {
    const { signals, codes } = stage(5);
    signals.emit('SIGQUIT');
    jest.advanceTimersByTime(14_900);
    expect(codes).toEqual([]);
    jest.advanceTimersByTime(200);
    expect(codes).toEqual([1]);
  });
});

test('a soft shutdown timeout of 30 days does not fire early', () => {
  const days = 24 * 3600;
  const { signals, codes } = stage(30 * days);
  signals.emit('SIGQUIT');
  jest.advanceTimersByTime(29 * days * 1000);
  expect(codes).toEqual([]);
  jest.advanceTimersByTime(2 * days * 1000);
  expect(codes).toEqual([1]);
});
