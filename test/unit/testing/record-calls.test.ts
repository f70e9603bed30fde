import { expect, test } from '@jest/globals';
import { Celeriac, chain, chord, EncodeError, group, IllegalStateError } from '../../../src/index.ts';
import { recordCalls, runTask } from '../../../src/testing/index.ts';
import { autoClose } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

// No connection can be opened with these settings.
const app = new Celeriac('web', {
  brokerUrl: 'redis+socket:///nonexistent/redis.sock',
  taskRoutes: { 'mails.*': { queue: 'mails' } },
});
const echo = app.task('echo', (...values: unknown[]) => values);

test('plain, routed, unique and debounced calls are recorded in order', async () => {
  const { sent } = autoClose(recordCalls(app));
  const { id } = await echo.delay(1);
  await app.sendTask('mails.send', { kwargs: { to: 'ada' } });
  await app.task('once', { unique: {} }, () => 1).delay();
  await echo.applyAsync({ debounce: { key: 7, wait: 5 } });
  expect(sent[0]).toEqual({ id, name: 'echo', args: [1], kwargs: {}, options: {} });
  expect(sent.slice(1)).toMatchObject([
    { name: 'mails.send', kwargs: { to: 'ada' }, options: { queue: 'mails' } },
    { name: 'once' },
    { options: { debounce: { key: 7, wait: 5 } } },
  ]);
});

test('a canvas is recorded as its first tasks, and reading its result fails at once', async () => {
  const { sent } = autoClose(recordCalls(app));
  const results = [
    await chord([echo.s(1), echo.s(2)], echo.s()).applyAsync(),
    await chain(echo.s(3), group(echo.s(), echo.s()), echo.s()).applyAsync(),
    await group(echo.s(4), echo.s(5)).applyAsync(),
  ];
  expect(sent.flatMap(({ args }) => args)).toEqual([1, 2, 3, 4, 5]);
  for (const result of results) await expect(result.get()).rejects.toThrow('a recorded call does not run');
});

test('a call that could not be sent throws, and runTask keeps the calls of its task', async () => {
  const { sent } = autoClose(recordCalls(app));
  await expect(echo.delay(new Set())).rejects.toThrow(EncodeError);
  const run = await runTask(app.task('parent', () => echo.delay()));
  expect([sent.length, run.sent.length]).toEqual([0, 1]);
});

test('an app has one recording at a time, and stop() ends only its own', async () => {
  const first = recordCalls(app);
  expect(() => recordCalls(app)).toThrow(IllegalStateError);
  first.stop();
  const second = autoClose(recordCalls(app));
  first.stop();
  await echo.delay();
  expect([first.sent.length, second.sent.length]).toEqual([0, 1]);
});

test('a recorded call keeps its arguments if the sender reuses them', async () => {
  const flush = app.task('flush', async () => {
    const rows = [1];
    await echo.delay({ rows });
    rows.length = 0;
  });
  const { sent } = autoClose(recordCalls(app));
  await flush.run();
  for (const calls of [sent, (await runTask(flush)).sent]) expect(calls[0]?.args).toEqual([{ rows: [1] }]);
});

test.each([
  ['task', () => echo.s(1)],
  ['group', () => group([echo.s(1)])],
  ['chord', () => chord([echo.s(1)], echo.s())],
  ['chain', () => chain(echo.s(1), group(echo.s(), echo.s()), echo.s())],
])('runTask records a %s without a result backend, also as a replacement', async (name, canvas) => {
  const sends = app.task(`sends.${name}`, async () => (await canvas().applyAsync()).id);
  const replaces = app.task(`replaces.${name}`, { bind: true }, (task) => task.replace(canvas()));
  expect(await runTask(sends)).toMatchObject({ outcome: { kind: 'success' }, sent: [{ args: [1] }] });
  expect(await runTask(replaces)).toMatchObject({ outcome: { kind: 'ignored' }, sent: [{ args: [1] }] });
});

test('runTask warns of options that it ignores', async () => {
  const lines: string[] = [];
  const other = new Celeriac('other');
  other.configure({ logger: keepingLogger(lines) });
  const task = other.task('one', () => 1);
  for (const options of [{ args: [] }, { retries: 1 }, [1]]) await runTask(task, options as never);
  expect(lines).toEqual([expect.stringContaining('ignores retries.'), expect.stringContaining('ignores a list.')]);
});

test('the JSON text of a signature is not taken for the name of a task', () => {
  expect(() => app.signature(JSON.stringify(echo.s(1)))).toThrow('JSON.parse(text)');
});
