/** Logging through the user's pino logger. */
import { expect, test } from '@jest/globals';
import { pino, type Logger as Pino, type LoggerOptions } from 'pino';
import { Celeriac } from '../../../src/app/app.ts';
import { setUpLogging } from '../../../src/cli/process/logging-signals.ts';
import { fromPino } from '../../../src/log/pino.ts';
import { signals } from '../../../src/signals/signals.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

function keeping(options: LoggerOptions = {}): { readonly logger: Pino; readonly lines: unknown[] } {
  const lines: unknown[] = [];
  const write = (line: string): void => void lines.push(JSON.parse(line));
  return { logger: pino({ base: null, timestamp: false, ...options }, { write }), lines };
}

const ALL = ['debug', 'info', 'warn', 'error', 'critical'] as const;

test('each log level maps to a pino level', () => {
  const { logger, lines } = keeping();
  const adopted = fromPino(logger);
  for (const method of ALL) adopted[method](method);
  expect(lines).toEqual([
    { level: 30, msg: 'info' },
    { level: 40, msg: 'warn' },
    { level: 50, msg: 'error' },
    { level: 60, msg: 'critical' },
  ]);
  expect(ALL.map((method) => adopted.isEnabled(method))).toEqual([false, true, true, true, true]);
});

test('pino receives fields, errors and child logger fields', () => {
  const { logger, lines } = keeping();
  const task = fromPino(logger).child({ task_id: 'a' });
  task.info('paid %s', { order: 17 });
  (task.error as (...given: unknown[]) => void)(new Error('no paper'));
  expect(lines).toEqual([
    { level: 30, msg: 'paid %s', order: 17, task_id: 'a' },
    {
      ...{ level: 50, msg: 'Error: no paper', task_id: 'a' },
      err: { type: 'Error', message: 'no paper', stack: expect.stringContaining('pino.test.ts') },
    },
  ]);
});

test('app.configure() accepts a pino logger', () => {
  const { logger, lines } = keeping();
  const app = new Celeriac('shop');
  app.configure({ logger });
  app.logger.warn('hello');
  expect(lines).toEqual([{ level: 40, msg: 'hello' }]);
});

test('an unsupported logger returned by a setupLogging receiver is reported in the log', async () => {
  const lines: string[] = [];
  const off = signals.setupLogging.connect(() => ({ info: () => undefined }));
  const options = { loglevel: 'info', logfile: null, format: null, colorize: false };
  await setUpLogging(options, () => ({
    ...keepingLogger(lines),
    setLevel: () => undefined,
    close: () => Promise.resolve(),
  }));
  off();
  expect(lines.join()).toContain('setupLogging returned an object that is not a supported logger');
});

test("a field never replaces the line's own", () => {
  const { logger, lines } = keeping();
  fromPino(logger).child({ level: 'gold' }).error('failed', { msg: 'declined' });
  expect(lines).toEqual([{ level: 50, msg: 'failed', 'fields.level': 'gold', 'fields.msg': 'declined' }]);
});

test("a field never replaces or repeats the fields of the line's task", () => {
  const { logger, lines } = keeping();
  fromPino(logger).child({ task_id: '1', task_name: 'pay' }).error('failed', { task_id: '2' });
  expect(lines).toEqual([{ level: 50, msg: 'failed', task_id: '1', task_name: 'pay', 'fields.task_id': '2' }]);
});
