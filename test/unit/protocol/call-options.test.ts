/** Call options are validated by the same rules wherever they are given. */
import { afterAll, expect, test } from '@jest/globals';
import { readEntry } from '../../../src/beat/entries.ts';
import { chain } from '../../../src/canvas/canvas.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { checkedOptions } from '../../../src/protocol/call-options.ts';

// No broker listens here: invalid options must be rejected before anything is sent.
const app = new Celeriac('options', { brokerUrl: 'redis://127.0.0.1:1/0' });
afterAll(() => app.close());
const add = app.task('tasks.add', (x: number, y: number) => x + y);

const options = { countdown: 'soon' as unknown as number };
const told = 'option countdown must be a number of seconds, not "soon"';

test.each<[string, () => unknown]>([
  ['a task', () => add.applyAsync({ ...options, args: [1, 2] })],
  ['sendTask by name', () => app.sendTask('tasks.add', options)],
  ['a signature', () => add.s(1, 2).set(options).applyAsync()],
  ['a chain', () => chain(add.s(1, 2).set(options), add.s(3)).applyAsync()],
  ['a beat entry', () => readEntry('nightly', { task: 'tasks.add', schedule: 60, options })],
])('an invalid call option causes the same error in %s', async (_what, call) => {
  await expect((async () => call())()).rejects.toThrow(told);
});

test.each(['1800', '3600', '7200', '2592000'])('expires: "%s" means seconds', (expires) => {
  expect(checkedOptions({ expires })).toEqual({ expires: Number(expires) });
});

test.each(['2030', '2700'])('expires: "%s" is refused, because it can be a year', (expires) => {
  expect(() => checkedOptions({ expires })).toThrow('can be seconds or a date. Give a number or a Date');
});
