/** Logging through the user's winston logger. */
import { expect, test } from '@jest/globals';
import { Writable } from 'node:stream';
import winston from 'winston';
import { setUpLogging } from '../../../src/cli/process/logging-signals.ts';
import type { Logger } from '../../../src/log.ts';
import { flushCustomLogger } from '../../../src/log/flush.ts';
import { fromWinston } from '../../../src/log/winston.ts';
import { signals } from '../../../src/signals/signals.ts';

interface Line {
  readonly level: string;
  readonly message: string;
}

function keeping(options: winston.LoggerOptions = {}): { readonly logger: winston.Logger; readonly lines: Line[] } {
  const lines: Line[] = [];
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      lines.push(JSON.parse(chunk.toString()) as Line);
      done();
    },
  });
  const { errors, json, combine } = winston.format;
  const format = combine(errors({ stack: true }), json());
  const transports = [new winston.transports.Stream({ stream })];
  // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston's types name an interface here
  return { logger: winston.createLogger({ format, ...options, transports }), lines };
}

const ALL = ['debug', 'info', 'warn', 'error', 'critical'] as const;

test.each([
  ['npm', undefined, ['info', 'warn', 'error', 'error']],
  ['syslog', winston.config.syslog.levels, ['info', 'warning', 'error', 'crit']],
])('each log level maps to a winston level of %s', (_name, levels, expected) => {
  const { logger, lines } = keeping({ level: 'info', ...(levels && { levels }) });
  const adopted = fromWinston(logger);
  for (const method of ALL) adopted[method](method);
  expect(lines.map(({ level }) => level)).toEqual(expected);
  expect(ALL.map((method) => adopted.isEnabled(method))).toEqual([false, true, true, true, true]);
});

test('winston receives fields, errors and child logger fields', () => {
  const { logger, lines } = keeping();
  const task = fromWinston(logger).child({ task_id: 'a' });
  task.info('paid', { order: 17, message: 'a field of this name' });
  (task.error as (...given: unknown[]) => void)(new Error('no paper'));
  expect(lines).toEqual([
    { level: 'info', message: 'paid', order: 17, task_id: 'a', 'fields.message': 'a field of this name' },
    { level: 'error', message: 'Error: no paper', stack: expect.stringContaining('winston.test.ts'), task_id: 'a' },
  ]);
});

test('winston receives the inner errors of an AggregateError in its stack', () => {
  const { logger, lines } = keeping();
  fromWinston(logger).error('it failed', { error: new AggregateError([new Error('refused ::1:80')]) });
  expect(lines).toMatchObject([{ stack: expect.stringContaining('\nIncludes: Error: refused ::1:80') }]);
});

test('a worker uses the winston logger that a setupLogging receiver returns', async () => {
  const { logger, lines } = keeping();
  const off = signals.setupLogging.connect(() => logger);
  const options = { loglevel: 'info', logfile: null, format: '%(message)s', colorize: false };
  const used: Logger = await setUpLogging(options, () => {
    throw new Error('made');
  });
  off();
  used.warn('hello');
  expect(lines).toEqual([{ level: 'warn', message: 'hello' }]);
});

test('a line that is logged after the flush is dropped, and does not crash the process', async () => {
  const { logger, lines } = keeping();
  logger.info('last');
  await flushCustomLogger(logger);
  logger.info('too late');
  await new Promise(setImmediate);
  expect(lines).toEqual([{ level: 'info', message: 'last' }]);
});

test("a field never replaces the line's own", () => {
  const { logger, lines } = keeping();
  fromWinston(logger).child({ level: 'gold' }).error('failed', { message: 'declined' });
  expect(lines).toEqual([{ level: 'error', message: 'failed', 'fields.level': 'gold', 'fields.message': 'declined' }]);
});
