import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { asFirstAttempt } from '../../../src/protocol/first-attempt.ts';
import { isLaterAttempt } from '../../../src/protocol/origin.ts';
import { runTask } from '../../../src/testing/index.ts';

const app = new Celeriac('shop');
const nap = app.task('nap', { bind: true, maxRetries: 2 }, (task, seconds: string, options: object = {}) => {
  throw task.snooze(Number(seconds), options);
});

test('a snooze keeps the retry count, even if no retries are left', async () => {
  const { outcome } = await runTask(nap, { args: ['5'], request: { retries: 2 } });
  expect(outcome).toMatchObject({ kind: 'retry', plan: { retries: 2, countdownSeconds: 5, snooze: {} } });
});

test('a snooze fails without a number, and warns about an unknown option', async () => {
  expect(String((await runTask(nap, { args: ['soon'] })).error)).toContain('needs a number of seconds');
  const run = await runTask(nap, { args: ['5', { postpone: true }] });
  expect(run).toMatchObject({ outcome: { kind: 'retry' }, logs: [{ level: 'warn' }] });
});

test('an eager task that snoozes lets timers run', async () => {
  let [isReady, runs] = [false, 0];
  setTimeout(() => (isReady = true), 0);
  const poll = app.task('poll', { bind: true }, (task) => isReady || ((runs += 1) < 100 && task.snooze(0.01)));
  expect(await (await poll.apply()).get()).toBe(true);
});

test('the rerun of a task that has snoozed is a first attempt', () => {
  const message = { headers: { retries: 0, eta: '2030-01-01T00:00:00Z', celeriac_snoozed: true } };
  expect(isLaterAttempt(message.headers)).toBe(true);
  expect(isLaterAttempt((JSON.parse(asFirstAttempt(JSON.stringify(message))) as typeof message).headers)).toBe(false);
});
