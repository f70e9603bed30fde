import { expect, test } from '@jest/globals';
import { readEntries, readEntry } from '../../../src/beat/entries.ts';
import { crontab } from '../../../src/beat/schedules/crontab.ts';
import { chain } from '../../../src/canvas/canvas.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { ConfigError } from '../../../src/errors.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

test('readEntry reads a beat_schedule entry and converts its option names to camelCase', () => {
  const options = { queue: 'q', time_limit: 5, softTimeLimit: 4, expires: null, headers: { h: 1 } };
  const entry = readEntry('e', { task: 't', schedule: 10, args: null, kwargs: { k: 1 }, options });
  expect({ ...entry, schedule: String(entry.schedule) }).toEqual({
    name: 'e',
    task: 't',
    schedule: '<freq: 10.00 seconds>',
    args: [],
    kwargs: { k: 1 },
    options: { queue: 'q', timeLimit: 5, softTimeLimit: 4, headers: { h: 1 } },
  });
});

test('readEntry converts numeric strings to numbers and trims names', () => {
  const options = { expires: '60', priority: '5', countdown: '1_000', queue: ' mails', routing_key: 'a b ' };
  const entry = readEntry('e', { task: 'tasks.mail\u00a0', schedule: '60', relative: 'yes', options });
  expect(entry).toMatchObject({
    task: 'tasks.mail',
    options: { expires: 60, priority: 5, countdown: 1000, queue: 'mails', routingKey: 'a b' },
  });
  expect(entry.schedule.toJSON()).toEqual({ __type__: 'interval', every: 60, relative: true });
});

test('the relative option applies only to interval schedules', () => {
  const read = (schedule: unknown): unknown =>
    readEntry('e', { task: 't', schedule, relative: true }).schedule.toJSON();
  expect(read(60)).toEqual({ __type__: 'interval', every: 60, relative: true });
  expect(read(crontab({ minute: 5 }))).toMatchObject({ __type__: 'crontab', minute: '5' });
});

test.each([
  [{ tsk: 't', schedule: 1 }, 'unknown field "tsk", did you mean "task"?'],
  [{ task: 't', schedule: 1, enabled_when_it_rains: 1 }, 'unknown field "enabled_when_it_rains"'],
  [{ schedule: 1 }, 'it needs the name of a task'],
  [
    { task: 't' },
    'the schedule is missing: write seconds between two runs, or a line of a crontab, such as "0 9 * * mon-fri"',
  ],
  [{ task: 't', schedule: { minute: 5 } }, 'It can also be seconds between two runs, or a line of a crontab'],
  [{ task: 't', schedule: -1 }, 'above 0'],
  [{ task: 't', schedule: 1, args: 'ab' }, 'args must be a list'],
  [{ task: 't', schedule: 1, kwargs: [] }, 'kwargs must be a dict'],
  [{ task: 't', schedule: 1, options: { quee: 'q' } }, 'unknown option "quee" (did you mean "queue"?)'],
  [
    { task: 't', schedule: 1, options: { expires: 'soon' } },
    'option expires must be a number of seconds, a Date, or a time in ISO 8601, not "soon"',
  ],
  [{ task: 't', schedule: 1, options: { eta: 'tomorrow' } }, 'option eta must be a Date, or a time in ISO 8601'],
  [{ task: 't', schedule: 1, options: { priority: 'high' } }, 'option priority must be a number, not "high"'],
  [{ task: 't', schedule: 1, options: { routing_key: 5 } }, 'option routingKey must be a string, not 5'],
  [10, 'it must be a dict'],
])('the entry %j is rejected with an error that names it', (fields, message) => {
  const read = (): unknown => readEntry('nightly', fields);
  expect(read).toThrow(ConfigError);
  expect(read).toThrow('entry "nightly"');
  expect(read).toThrow(message);
});

test('addPeriodicTask overrides beat_schedule, and names an entry after its call as Python does', () => {
  const log: string[] = [];
  const beatSchedule = { both: { task: 'old', schedule: 1 }, own: { task: 'own', schedule: 1 } };
  const app = new Celeriac('a', { beatSchedule });
  app.configure({ logger: keepingLogger(log) });
  const add = app.task('tasks.add', (x: number, y: number) => x + y);
  expect(app.addPeriodicTask(10, add.s(2, 2), { expires: 5 })).toBe('tasks.add(2, 2)');
  expect(app.addPeriodicTask(20, add, { name: 'both', args: [1], kwargs: { y: 3 }, queue: 'q' })).toBe('both');
  const entries = Object.fromEntries(readEntries(app).map((entry) => [entry.name, entry]));
  expect(Object.keys(entries)).toEqual(['both', 'own', 'tasks.add(2, 2)']);
  expect(entries['both']).toMatchObject({ task: 'tasks.add', args: [1], kwargs: { y: 3 }, options: { queue: 'q' } });
  expect(entries['tasks.add(2, 2)']).toMatchObject({ args: [2, 2], kwargs: {}, options: { expires: 5 } });
  expect(log).toEqual([]);
});

test('addPeriodicTask accepts the same entry again, and refuses a different one with its name', () => {
  const app = new Celeriac('a');
  const add = app.task('tasks.add', (x: number, y: number) => x + y);
  app.addPeriodicTask(crontab({ hour: 9 }), add.s(2, 2));
  app.addPeriodicTask(crontab({ hour: 9 }), add.s(2, 2));
  app.addPeriodicTask(10, add.s(1, 1), { name: 'named' });
  expect(() => app.addPeriodicTask(crontab({ hour: 18 }), add.s(2, 2))).toThrow('different entry "tasks.add(2, 2)"');
  expect(() => app.addPeriodicTask(10, add.s(1, 2), { name: 'named' })).toThrow(ConfigError);
  expect(() => app.addPeriodicTask(10, add.s(1, 1), { name: 'named', queue: 'other' })).toThrow(ConfigError);
  expect(readEntries(app).map(({ schedule, args }) => [String(schedule), args])).toEqual([
    [String(crontab({ hour: 9 })), [2, 2]],
    ['<freq: 10.00 seconds>', [1, 1]],
  ]);
});

test('addPeriodicTask rejects a chain', () => {
  const app = new Celeriac('a');
  const add = app.task('tasks.add', (x: number, y: number) => x + y);
  expect(() => app.addPeriodicTask(1, chain(add.s(1, 2), add.s(3)))).toThrow('schedule a task that sends the chain');
});

test.each([
  [{ resultBackend: 'django-db' }, ['celery.backend_cleanup']],
  [{ resultBackend: 'db+sqlite:///results', resultExpires: null }, []],
  [{ resultBackend: 'redis://localhost/1' }, []],
])('with the settings %j, beat schedules the built-in tasks %j', (settings, tasks) => {
  expect(readEntries(new Celeriac('beat', settings)).map(({ task }) => task)).toEqual(tasks);
});
