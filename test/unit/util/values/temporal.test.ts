import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/app/app.ts';
import { readEntries } from '../../../../src/beat/entries.ts';
import { crontab } from '../../../../src/beat/schedules/crontab.ts';
import { schedule } from '../../../../src/beat/schedules/interval.ts';
import { ConfigError } from '../../../../src/errors.ts';
import { DateTime } from '../../../../src/protocol/values/typed-values.ts';
import { recordCalls } from '../../../../src/testing/record-calls.ts';
import { runTask } from '../../../../src/testing/run-task.ts';
import { plainTime } from '../../../../src/util/values/temporal.ts';

const minute = Temporal.Duration.from({ minutes: 1 });
const zoned = Temporal.ZonedDateTime.from('2999-01-02T09:00[Asia/Tokyo]');
const date = new Date('2999-01-02T00:00Z');

test.each<[string, number]>([
  ['PT1.5S', 1.5],
  ['P1DT1H', 90_000],
  ['P1W1D', 691_200],
  ['-P1W', -604_800],
  ['PT0S', 0],
])('the Duration %s has %p seconds', (text, seconds) => {
  expect(plainTime(Temporal.Duration.from(text), 'duration', 'it')).toBe(seconds);
});

test.each<[object, string]>([
  [{ countdown: Temporal.Duration.from('P1M') }, 'option countdown is P1M, but months and years have no fixed length'],
  [{ expires: Temporal.Duration.from('P1Y') }, 'no fixed length'],
  [{ eta: zoned.toPlainDateTime() }, 'Temporal.PlainDateTime, which has no time zone'],
  [{ expires: zoned.toPlainDate() }, 'no time zone'],
  [{ eta: minute }, 'option eta takes an Instant or a ZonedDateTime'],
  [{ countdown: zoned }, 'option countdown takes a Duration'],
])('a call and a signature refuse %j', async (options, message) => {
  const app = new Celeriac('shop');
  const task = app.task('t', () => 1);
  recordCalls(app);
  await expect(task.applyAsync(options)).rejects.toThrow(message);
  expect(() => task.s().set(options)).toThrow(message);
});

test('calls, signatures and the options of a task take Temporal times', async () => {
  const app = new Celeriac('shop');
  const task = app.task('t', { expires: minute }, () => 1);
  const { sent } = recordCalls(app);
  await task.applyAsync({ countdown: minute, expires: zoned });
  await task.applyAsync({ eta: zoned.toInstant() });
  expect(sent.map(({ options }) => options)).toEqual([
    { countdown: 60, expires: date },
    { eta: date, expires: 60 },
  ]);
  expect(task.s().set({ countdown: minute, expires: zoned }).options).toEqual({ countdown: 60, expires: date });
  await expect(app.asyncResult('id').get({ timeout: zoned as never })).rejects.toThrow('timeout takes a Duration');
});

test('retries and waits take Temporal times', async () => {
  const app = new Celeriac('shop');
  const retrying = app.task('retrying', { bind: true }, (task) => task.retry({ countdown: minute, expires: zoned }));
  expect((await runTask(retrying)).outcome).toMatchObject({
    plan: { countdownSeconds: 60, options: { expires: date } },
  });
  const waiting = app.job('waiting', async (task) => {
    await Promise.all([task.sleep('for', minute), task.sleep('until', zoned)]);
    const vote = await task.waitFor('vote', { timeout: new Temporal.Duration(), default: 'none' });
    return [vote, await task.call('call', retrying.s(), { timeout: minute })];
  });
  expect((await runTask(waiting, { steps: { call: 1 } })).result).toEqual(['none', 1]);
});

test('a schedule takes a Duration', () => {
  const app = new Celeriac('shop', { beatSchedule: { a: { task: 't', schedule: minute, relative: true } } });
  app.addPeriodicTask(minute, app.signature('t'), { expires: minute });
  const interval = (relative: boolean) => ({ __type__: 'interval', every: 60, relative });
  expect(
    readEntries(app)
      .filter(({ task }) => task === 't')
      .map((entry) => [entry.schedule.toJSON(), entry.options]),
  ).toEqual([
    [interval(true), {}],
    [interval(false), { expires: 60 }],
  ]);
  expect(schedule(minute).toJSON()).toEqual(interval(false));
  expect(() => schedule(Temporal.Duration.from('P1M'))).toThrow(ConfigError);
});

test('crontab refuses an object whose fields are getters', () => {
  class Opening {
    get hour(): number {
      return 7;
    }
  }
  for (const time of [zoned.toPlainTime(), zoned, minute as never, new Opening()])
    expect(() => crontab(time)).toThrow('crontab() takes a plain object');
});

test('toTemporalInstant keeps the microseconds of a DateTime', () => {
  const time = new DateTime('1969-01-02T03:04:05.000006+05:30');
  expect(time.toTemporalInstant().toString()).toBe('1969-01-01T21:34:05.000006Z');
});
