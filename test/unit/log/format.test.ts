import { expect, test } from '@jest/globals';
import { lineStyle, type LogRecord } from '../../../src/log/format.ts';

const record: LogRecord = {
  timeMs: new Date(2026, 0, 5, 7, 8, 9, 7).getTime(),
  level: 'warn',
  message: 'careful',
  fields: {},
  processName: 'MainProcess',
  pid: 42,
  isTask: false,
};

test.each([
  ['%(name)s %(threadName)s', 'celery MainThread'],
  ['%(created)f %(created).3f %(created)d', '1767614889.007000 1767614889.007 1767614889'],
  ['%(msecs)d|%(msecs)03d|%(msecs)3d|%(msecs)-03d|%(msecs)03.0f', '7|007|  7|7  |007'],
  ['%(levelname).1s|%(levelname)-5.5s|%(levelname)6.4s|%(process)05s', 'W|WARNI|  WARN|   42'],
])('the template %j prints what Python prints', (format, line) => {
  expect(lineStyle({ format }, false).render(record)).toBe(line);
});

test('a missing value is not formatted as a number', () => {
  expect(lineStyle({ format: '%(lineno)04d %(elapsed).2f' }, false).render(record)).toBe('   - -');
});

test('trace_id is the id of the trace, or question marks outside of one', () => {
  const { render } = lineStyle({ format: '%(trace_id)s' }, false);
  expect([render({ ...record, fields: { trace_id: 'abc' } }), render(record)]).toEqual(['abc', '???']);
});

test('lines of the process and of tasks have separate date formats', () => {
  const template = '%(asctime)s.%(msecs)03d';
  const { render } = lineStyle(
    { format: template, taskFormat: template, dateFormat: '%H:%M:%S', taskDateFormat: '%F %T' },
    false,
  );
  expect([render(record), render({ ...record, isTask: true })]).toEqual(['07:08:09.007', '2026-01-05 07:08:09.007']);
});
