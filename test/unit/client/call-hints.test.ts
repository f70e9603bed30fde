/** A call with too few arguments fails with Python's error message, plus a hint on why TypeScript did not catch it. */
import { expect, test } from '@jest/globals';
import { Celeriac, group, type TaskContext } from '../../../src/index.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const app = new Celeriac('advice', { brokerUrl: 'redis://localhost:1/0' });

test('applyAsync without an optional parameter that has no default throws a TypeError with a hint', async () => {
  const send = app.task('mails.send', (to: string, subject?: string) => `${to} ${subject}`);
  const message = `send() missing 1 required positional argument: 'subject' (if it is optional, pass undefined or use delay(): TypeScript's "?" is gone at run time)`;
  await expect(send.applyAsync({ args: ['a'] })).rejects.toThrow(new TypeError(message));
  await expect(send.applyAsync({ args: ['a'] })).rejects.toHaveProperty('stack', expect.stringContaining(message));
  expect(await send.run('a')).toBe('a undefined');
});

test('a handler with a task parameter but no bind option throws an error that suggests bind: true', async () => {
  const send = app.task('mails.send', (task: unknown, to: string) => [task, to]);
  await expect(send.applyAsync({ args: ['a'] })).rejects.toThrow('only with the option bind: true is "task"');
});

test('the hint about bind also reaches a caller whose call fails in the worker', () => {
  const { definition } = app.task('mails.sendLater', (task: unknown, to: string) => [task, to]);
  expect(() => definition.bind(['a'], {})).toThrow(
    new TypeError(
      `sendLater() missing 1 required positional argument: 'to' (only with the option bind: true is "task" the running task)`,
    ),
  );
});

test('a handler that uses its first argument as the running task fails with the hint about bind', async () => {
  const reports = app.task('reports', async (t: TaskContext, total = 5) => t.progress(1, total));
  await expect(reports.run(3 as never)).rejects.toThrow(
    new TypeError('t.progress is not a function (only with the option bind: true is "t" the running task)'),
  );
  const reads = app.task('reads', (task: TaskContext) => task.request.id);
  await expect(reads.run(3 as never)).rejects.toThrow(/reading 'id'\) \(only with the option bind: true is "task"/u);
});

test('a handler whose names are minified gets the hint about bind, also with params', async () => {
  const reads = app.task('short.reads', (t: TaskContext, e: string) => t.request.id + e);
  await expect(reads.applyAsync({ args: ['a' as never] })).rejects.toThrow(
    `'e' (only with the option bind: true is "t"`,
  );
  const logs = app.task('short.logs', (t: TaskContext) => t.logger.info('a'));
  await expect(logs.run(3 as never)).rejects.toThrow('only with the option bind: true is "t"');
  const passes = (t: unknown, e: string) => [t, e];
  await expect(app.task('short.passes', passes).applyAsync({ args: ['a'] })).rejects.toThrow('set bind: true');
  expect(() => app.task('short.named', { params: ['to'] }, passes)).toThrow('set bind: true');
  await expect(app.task('short.bound', { bind: true }, passes).applyAsync({ args: [] })).rejects.toThrow(
    /run time\)$/u,
  );
});

test('a first parameter that is only named like the running task receives its argument, and no hint', async () => {
  const visits = app.task('visits', (ctx: { request: { url: string } }) => ctx.request.url);
  expect(await visits.run({ request: { url: '/' } })).toBe('/');
  const titles = app.task('titles', (task: { list: { title: string } }) => task.list.title);
  await expect(titles.run({} as never)).rejects.toThrow(/reading 'title'\)$/u);
});

test('options after the handler get the right order', () => {
  const define = app.task as (...args: unknown[]) => unknown;
  for (const handler of [() => 1, { run: () => 1 }])
    expect(() => define('t', handler, { maxRetries: 1 })).toThrow(
      'task "t": the options come before the handler: app.task(name, options, handler)',
    );
  const command = app.controlCommand.bind(app) as (...args: unknown[]) => unknown;
  expect(() => command('c', () => 1, {})).toThrow('the options come before the handler');
});

test('a TypeError that is unrelated to missing arguments or the bind option gets no hint', async () => {
  const fails = app.task('mails.fail', (to: string) => {
    throw new TypeError(to);
  });
  await expect(fails.run('a')).rejects.toThrow(new TypeError('a'));
  await expect(fails.applyAsync({ args: ['a', 'b'] as never })).rejects.toThrow(/but 2 were given$/u);
});

test('get(10) throws a TypeError instead of waiting forever', async () => {
  const message = 'get() takes its options as an object: get({ timeout: 10 }), in seconds';
  await expect(app.asyncResult('x').get(10 as never)).rejects.toThrow(new TypeError(message));
  await expect(
    app
      .task('t', () => 1)
      .s()
      .freeze()
      .get(10 as never),
  ).rejects.toThrow(new TypeError(message));
});

test.each([
  [{ timeoutMs: 5 }, 'get() has no option "timeoutMs"; write timeout, in seconds'],
  [{ timeOut: 5 }, 'get() has no option "timeOut"; write timeout, in seconds'],
  [{ timeout: 5, propogate: false }, 'get() has no option "propogate"; write propagate'],
])('get(%j) rejects the unknown option instead of waiting forever', async (options, message) => {
  await expect(app.asyncResult('x').get(options as object)).rejects.toThrow(new TypeError(message));
});

test('iterate(10) throws a TypeError instead of waiting forever', async () => {
  const task = app.task('iterated', () => 1);
  const results = group(task.s(), task.s()).freeze();
  await expect(results.iterate(10 as never).next()).rejects.toThrow(
    new TypeError('iterate() takes its options as an object: iterate({ timeout: 10 }), in seconds'),
  );
});

test.each([{ brokerUrl: 'redis://localhost:1/0' }, 'redis://:secret@localhost:1/0'])(
  'an app refuses %j as its name',
  (name) => {
    expect(() => new Celeriac(name as never)).toThrow(
      new TypeError("The app's name comes before its settings: new Celeriac('shop', { brokerUrl: 'redis://...' })"),
    );
  },
);

test.each(['maxRetries', 'max_retries'])("the hint for %s in a call names the task's option", async (name) => {
  await expect(app.sendTask('hook', { [name]: 3 })).rejects.toThrow(
    new TypeError(`unknown option "${name}" (maxRetries is an option of the task: set it in app.task())`),
  );
});

test('a signature refuses debounce, and says where to pass it', () => {
  expect(() => app.signature('hook', { debounce: { key: 'note 7', wait: 5 } })).toThrow(
    new TypeError("a signature or canvas cannot be debounced: pass debounce to the task's own applyAsync()"),
  );
});

test('app.configure() refuses settings', () => {
  const app = new Celeriac('shop');
  app.configure({ logger: keepingLogger(), cli: {}, env: {} });
  expect(() => app.configure({ broker_url: 'redis://broker.invalid' } as never)).toThrow(
    /^app\.configure\(\) .* not broker_url: pass settings to/u,
  );
});
