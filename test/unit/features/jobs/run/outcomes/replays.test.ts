/** A job's past stays as it was: its timeouts, the winners of its races, and the attempts of its steps. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, Reject, TimeoutError, type StepOptions } from '../../../../../../src/index.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { isRetry, isSuspension } from '../../../../../../src/tasks/outcome/predicates.ts';
import type { TaskRequest } from '../../../../../../src/tasks/outcome/request.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';
import { fail, newJob } from '../runs.ts';
import { writeProgress } from '../../../../../support/write-progress.ts';

type Handler = (task: TaskContext) => Promise<unknown>;

/** It never connects. */
const app = new Celeriac('shop', { resultBackend: 'redis://127.0.0.1:1' });
const realNow = Date.now;

afterEach(() => void jest.restoreAllMocks());

/** Returns a job whose clock a test moves. A run resolves to its result, to `waits`, or to the error that has ended it. */
function jobOf(handler: Handler) {
  const job = newJob();
  const { runtime, warnings } = job;
  Object.assign(runtime, { app: { config: app.config } });
  let skippedMs = 0;
  let retries = 0;
  jest.spyOn(Date, 'now').mockImplementation(() => realNow() + skippedMs);
  const pass = (seconds: number): void => void (skippedMs += seconds * 1000);
  const run = (code = handler, request: Partial<TaskRequest> = {}): Promise<unknown> =>
    job(code, { retries, ...request }).catch((error: unknown) => {
      if (isSuspension(error)) return 'waits';
      retries = isRetry(error) ? error.plan.retries : retries + 1;
      return error;
    });
  const fields = async () => (await runtime.values()).getFields(keys.results('id'));
  const write = async (changes: Record<string, string>) => {
    const values = await runtime.values();
    await writeProgress(values, [keys.checkpoint('id'), keys.results('id')], changes);
  };
  const send = (name: string, value: unknown) =>
    write({ [`celeriac:value:${name}`]: JSON.stringify(value), [`celeriac:arrival:${name}`]: String(Date.now()) });
  /** No step waits for the value yet. */
  const sendEarly = (name: string, value: unknown) =>
    write({ [`celeriac:value:${name}`]: JSON.stringify(value), [`celeriac:arrival:${name}`]: String(-Date.now()) });
  return { run, pass, send, sendEarly, fields, write, warnings };
}

function failsOnce(): () => void {
  let calls = 0;
  return () => {
    if ((calls += 1) === 1) fail();
  };
}

const isPaid = (task: TaskContext) => task.waitFor('paid', { timeout: 0 }).catch(() => false);
const release = (task: TaskContext) => task.step('release', () => undefined);

describe('a timeout of waitFor', () => {
  test.each<[string, (task: TaskContext, stumble: () => void) => Promise<unknown>]>([
    ['a later step fails', (task, stumble) => task.step('mail', stumble)],
    ['plain code fails after a step', (task, stumble) => release(task).then(stumble)],
    ['an item fails', (task, stumble) => task.processWithCheckpoints([1], stumble)],
    ['a later step snoozes', (task) => task.step('mail', () => task.snooze(1))],
    ['an item snoozes', (task) => task.processWithCheckpoints([1], () => task.snooze(1))],
    ['a retry follows another failure', (task) => task.step('mail', fail).catch(() => task.retry())],
    ['a snooze postpones a limit', (task) => release(task).then(() => task.snooze(1, { postponeLimit: true }))],
    ['a snooze follows a sleep', (task) => task.sleep('nap', 0).then(() => task.snooze(1))],
    [
      'an item pauses',
      (task) =>
        task.processWithCheckpoints([1], async () => {
          await (await task.values()).set(keys.pause('id'), '1', 60);
          await task.pausePoint();
        }),
    ],
  ])('stays a timeout when %s', async (_, goOn) => {
    const stumble = failsOnce();
    const { run, send } = jobOf(async (task) => (await isPaid(task)) || goOn(task, stumble));
    expect(await run()).toBeInstanceOf(Error);
    await send('paid', true);
    expect(await run(isPaid)).toBe(false);
  });

  test.each<[string, Handler]>([
    ['ends with it', (task) => task.waitFor('paid', { timeout: 0 }).finally(() => release(task))],
    [
      'ends with it as a cause',
      (task) =>
        task.waitFor('paid', { timeout: 0 }).catch(async (cause: unknown) => {
          await release(task);
          throw new Error('unpaid', { cause });
        }),
    ],
    [
      'is retried for it',
      (task) =>
        task.waitFor('paid', { timeout: 0 }).catch((exc: unknown) => release(task).then(() => task.retry({ exc }))),
    ],
    ['fails before any further step', async (task) => (await isPaid(task)) || fail()],
    [
      'answers with a reminder and a retry',
      async (task) => (await isPaid(task)) || release(task).then(() => task.retry()),
    ],
    [
      'answers with a reminder and a snooze',
      async (task) => (await isPaid(task)) || release(task).then(() => task.snooze(1)),
    ],
    [
      'answers with a reminder and a requeue',
      async (task) =>
        (await isPaid(task)) || release(task).then(() => Promise.reject(new Reject('later', { requeue: true }))),
    ],
    [
      'snoozes in the step around it',
      (task) => task.step('ask', async () => (await isPaid(task)) || release(task).then(() => task.snooze(1))),
    ],
    [
      'ends with the error of the step around it',
      (task) => task.step('ask', () => task.waitFor('paid', { timeout: 0 })),
    ],
  ])('is waited for again if the handler %s', async (_, handler) => {
    const { run, send } = jobOf(handler);
    expect(await run()).toBeInstanceOf(Error);
    await send('paid', true);
    expect(await run()).toBe(true);
  });

  test.each<[string, Handler]>([
    ['fails', fail],
    ['snoozes', async (task) => task.snooze(1)],
  ])('stays if a run %s before its replay has reached the later steps', async (_, stop) => {
    const { run, send } = jobOf(
      async (task) => (await isPaid(task)) || release(task).then(() => task.sleep('nap', 60)),
    );
    expect(await run()).toBe('waits');
    await send('paid', true);
    await run((task) => isPaid(task).then(() => stop(task)));
    expect(await run(isPaid)).toBe(false);
  });

  test('stays a timeout if a step after it has failed, and the retry snoozes before it reaches that step', async () => {
    const { run, send } = jobOf((task) => isPaid(task).then(() => task.step('mail', fail)));
    await run();
    await send('paid', true);
    await run((task) => isPaid(task).then(() => task.snooze(1)));
    expect(await run(isPaid)).toBe(false);
  });

  test('is waited for again by a loop of retries in which a reminder has failed once', async () => {
    const stumble = failsOnce();
    const remind = (task: TaskContext) => task.step(`remind ${task.request.retries}`, stumble);
    const { run, send } = jobOf(async (task) => (await isPaid(task)) || remind(task).then(() => task.retry()));
    await run();
    await run();
    await send('paid', true);
    expect(await run()).toBe(true);
  });

  test('stays through the resume of a failed job, as 1.2.0 has stored it', async () => {
    const { run, send, fields, write } = jobOf((task) => isPaid(task).then(() => task.sleep('nap', 60)));
    await run();
    const [failure] = JSON.parse((await fields())['celeriac:failures:paid'] as string) as object[];
    await write({ 'celeriac:failures:paid': JSON.stringify([{ ...failure, timeout: undefined, parentId: 'failed' }]) });
    await send('paid', true);
    expect(await run(isPaid)).toBe(false);
  });

  test('stays if a step around it has turned it into another error', async () => {
    const stumble = failsOnce();
    const { run, send } = jobOf(async (task) => {
      const outcome = await task.step('ask', async () => (await isPaid(task)) || fail()).catch(() => 'expired');
      await task.step('book', stumble);
      return outcome;
    });
    await run();
    await send('paid', true);
    expect(await run()).toBe('expired');
  });

  test('is not repeated by a retry of a loop that has gone past it', async () => {
    const stumble = failsOnce();
    const { run, pass } = jobOf(async (task) => {
      for (const month of [1, 2]) {
        await task.waitFor('cancel', { timeout: 60 }).catch(() => false);
        await task.step(`charge ${month}`, month === 2 ? stumble : () => undefined);
      }
      return 'ended';
    });
    for (const expected of ['waits', 'waits', expect.any(Error)]) {
      expect(await run()).toEqual(expected);
      pass(60);
    }
    expect(await run()).toBe('ended');
  });
});

describe('the default of waitFor', () => {
  const vote = (task: TaskContext) => task.waitFor('vote', { timeout: 60, default: 'none' });

  test('is the stored result after the timeout, even if the job then fails', async () => {
    const { run, pass, send } = jobOf(vote);
    expect(await run()).toBe('waits');
    pass(61);
    await send('vote', 'late');
    expect(await run((task) => vote(task).then(fail))).toBeInstanceOf(Error);
    expect(await run()).toBe('none');
  });

  test('gives way to a value in time', async () => {
    const { run, pass, send } = jobOf(vote);
    await run();
    await send('vote', null);
    pass(61);
    expect(await run((task) => vote(task).then((value) => [value]))).toEqual([null]);
  });

  test('may be undefined', async () => {
    const { run } = jobOf(async (task) => [await task.waitFor('vote', { timeout: 0, default: undefined })]);
    expect(await run()).toEqual([undefined]);
  });

  test('stands for a timeout that runTask supplies', async () => {
    const job = app.task('vote', { bind: true, job: true }, vote);
    expect((await runTask(job, { steps: { vote: new TimeoutError('late') } })).result).toBe('none');
  });

  test.each<[string, Handler]>([
    ['needs a timeout', (task) => task.waitFor('vote', { default: 1 } as never)],
    ['cannot be stored', (task) => task.waitFor('vote', { timeout: 60, default: /a/u })],
    ['must be a number of seconds, not "1"', (task) => task.waitFor('vote', { timeout: '1', default: 1 } as never)],
    ['only the option timeout', (task) => task.call('a', app.signature('a'), { timeout: 1, default: 1 } as never)],
    [
      'number the names, or give no default',
      async (task) => [await task.waitFor('vote', { timeout: 0, default: 1 }), await task.waitFor('vote')],
    ],
  ])('is refused with "%s"', async (message, handler) => {
    expect(String(await jobOf(handler).run())).toContain(message);
  });
});

describe('a race', () => {
  /** Plain code between the steps lets a stored outcome overtake those that have ended before it. */
  const subscription = (stepsAfter: number) => async (task: TaskContext) => {
    const cancelled = task.waitFor('cancel').then(() => true);
    for (let month = 1; ; month += 1) {
      await setImmediate();
      await task.step(`charge ${month}`, () => month);
      if (!(await Promise.race([cancelled, task.sleep(`month ${month}`, month < 3 ? 0 : 3600)]))) continue;
      for (let n = 0; n < stepsAfter; n += 1) await task.step(`export ${n}`, () => n);
      await task.sleep('last', 60);
      return month;
    }
  };

  test.each([0, 1001])('keeps its winner in each replay, with %d further steps', async (stepsAfter) => {
    const { run, pass, send, fields, warnings } = jobOf(subscription(stepsAfter));
    await run();
    await send('cancel', true);
    expect(await run()).toBe('waits');
    expect(Object.keys(await fields())).not.toContain('celeriac:result:month 3');
    pass(60);
    expect(await run()).toBe(3);
    expect(warnings().filter((line) => line.includes('replayed'))).toEqual([]);
  });

  test('keeps its winner if 1.2.0 has recorded the steps before it', async () => {
    const { run, pass, send, fields, write } = jobOf(subscription(0));
    await run();
    const released = Object.entries(await fields()).map(([field, text]) => [
      field,
      text.replace(/, ?"after": ?\d+/u, ''),
    ]);
    await write(Object.fromEntries(released) as Record<string, string>);
    await send('cancel', true);
    await run();
    pass(60);
    expect(await run()).toBe(3);
  });

  test.each([
    [30, 'approved'],
    [90, 'expired'],
  ])('with a deadline of 60 seconds, and a value after %d while no worker ran, is %s', async (seconds, expected) => {
    const { run, pass, send } = jobOf((task) =>
      Promise.race([task.sleep('deadline', 60).then(() => 'expired'), task.waitFor('approval')]),
    );
    await run();
    pass(seconds);
    await send('approval', 'approved');
    pass(600);
    expect([await run(), await run()]).toEqual([expected, expected]);
  });

  test('between a failure and a result in one tick has the same winner in the replay', async () => {
    const { run } = jobOf((task) => Promise.race([task.step('a', fail).catch(() => 'a'), task.step('b', () => 'b')]));
    const first = await run();
    expect(await run()).toBe(first);
  });

  test('between two functions that end in one tick has the same winner in the replay', async () => {
    const { run } = jobOf((task) => {
      let wrapped: Promise<unknown> = task.step('a', () => 'a');
      for (let n = 0; n < 10; n += 1) wrapped = wrapped.then((value) => value);
      return Promise.race([wrapped, task.step('b', () => 'b')]);
    });
    expect([await run(), await run()]).toEqual(['a', 'a']);
  });

  test('warns if its step has returned, and will run again because the loser still waits', async () => {
    const { run, warnings } = jobOf((task) =>
      task.step('quote', () => Promise.race([task.step('slow', () => task.sleep('nap', 60)), release(task)])),
    );
    expect(await run()).toBe('waits');
    await setImmediate();
    expect(warnings()).toContainEqual(expect.stringContaining('step "quote" has returned while a call or step in it'));
  });

  test('goes on with a warning if a deploy has removed a step that had ended earlier', async () => {
    const { run, send, warnings } = jobOf((task) => Promise.all([task.waitFor('go'), task.step('old', () => 1)]));
    await run();
    await send('go', true);
    expect(await run((task) => task.waitFor('go'))).toBe(true);
    expect(warnings()).toEqual([expect.stringContaining('step "go" goes on after 3 seconds')]);
  });

  test('does not wait for the steps inside an ended step or a saved item', async () => {
    const { run, send, warnings } = jobOf(async (task) => {
      const [value] = await Promise.all([
        task.waitFor('go'),
        task.step('outer', () => task.step('inner', () => 1)),
        task.processWithCheckpoints([1, 2], (n) => task.step(`item ${n}`, () => n)),
      ]);
      return value;
    });
    await run();
    await send('go', true);
    expect(await run()).toBe(true);
    expect(warnings()).toEqual([]);
  });

  test('costs steps that follow each other no further field', async () => {
    const { run, fields } = jobOf(async (task) => {
      for (let n = 0; n < 1010; n += 1) await task.step(`${n}`, () => n);
    });
    await run();
    expect(Object.keys(await fields()).filter((field) => field.startsWith('celeriac:place:'))).toEqual([]);
  });

  test.each<[string, (task: TaskContext, work: () => Promise<void>) => Promise<unknown>]>([
    ['step', (task, work) => task.step('refund', work)],
    ['item', (task, work) => task.processWithCheckpoints([1], work)],
  ])('lets its %s finish the work after it', async (_, around) => {
    let payments = 0;
    const { run, send, warnings } = jobOf((task) =>
      around(task, async () => {
        await Promise.race([task.waitFor('approval'), task.sleep('deadline', 3600)]);
        await sleep(300);
        payments += 1;
      }),
    );
    await run();
    await send('approval', true);
    expect(await run()).not.toBe('waits');
    expect({ payments, warnings: warnings() }).toEqual({ payments: 1, warnings: [] });
  });

  test('is told from a Promise.all in a step before the time limit', async () => {
    const { run } = jobOf((task) => task.step('both', () => Promise.all([task.sleep('nap', 60), release(task)])));
    const startedAt = performance.now();
    expect(await run(undefined, { softTimeLimit: 2 })).toBe('waits');
    expect(performance.now() - startedAt).toBeLessThan(8000);
  });
});

describe('a race with a date that passes before the job reaches it', () => {
  type Race = (task: TaskContext, date: Date) => Promise<unknown>;
  const cancel = (task: TaskContext) => task.waitFor('cancel');
  const window = (task: TaskContext, date: Date) => task.sleep('window', date).then(() => 'shipped');
  const race: Race = (task, date) => Promise.race([cancel(task), window(task, date)]);

  function orderOf(handler: Race) {
    const date = new Date(Date.now() + 60_000);
    return jobOf((task) => handler(task, date));
  }

  describe.each<[string, Race]>([
    ['with the value first', race],
    ['with the sleep first', (task, date) => Promise.race([window(task, date), cancel(task)])],
    ['inside a step', (task, date) => task.step('decide', () => race(task, date))],
    [
      'with each side in a step',
      (task, date) => Promise.race([task.step('a', () => window(task, date)), task.step('b', () => cancel(task))]),
    ],
    [
      'with a further value that never comes',
      (task, date) => Promise.race([task.waitFor('change'), window(task, date), cancel(task)]),
    ],
    [
      'with a timeout on the value',
      (task, date) => Promise.race([window(task, date), task.waitFor('cancel', { timeout: 3600 })]),
    ],
    [
      'after a caught timeout',
      (task, date) => isPaid(task).then(() => Promise.race([window(task, date), cancel(task)])),
    ],
  ])('%s', (_, handler) => {
    test.each([
      [30, 'cancelled'],
      [90, 'shipped'],
    ])('and a value after %d of 60 seconds is %s, also in a replay', async (seconds, expected) => {
      const winners: unknown[] = [];
      const { run, pass, sendEarly, warnings } = orderOf(async (task, date) => {
        winners.push(await handler(task, date));
        await task.step('after', () => undefined);
        fail();
      });
      pass(seconds);
      await sendEarly('cancel', 'cancelled');
      pass(600);
      await run();
      await run();
      expect({ winners, warnings: warnings() }).toEqual({ winners: [expected, expected], warnings: [] });
    });
  });

  test('is won by the first of several values', async () => {
    const { run, pass, sendEarly } = orderOf((task, date) => Promise.race([race(task, date), task.waitFor('change')]));
    await sendEarly('change', 'changed');
    pass(1);
    await sendEarly('cancel', 'cancelled');
    pass(600);
    expect(await run()).toBe('changed');
  });

  test('is won by a value that came in time while the job was in a step', async () => {
    const { run, pass, send } = orderOf(async (task, date) => {
      const cancelled = cancel(task);
      await task.step('pack', () => sleep(20).then(() => send('cancel', 'cancelled').then(() => pass(600))));
      return Promise.race([window(task, date), cancelled]);
    });
    expect(await run()).toBe('cancelled');
  });

  test("is won by a value that came before a race that began in time, although Redis' clock is ahead", async () => {
    const { run, pass, write } = orderOf(race);
    const [begun, untilMs] = [{ sinceMs: Date.now(), after: 0 }, Date.now() + 60_000];
    await write({
      'celeriac:value:cancel': '"cancelled"',
      'celeriac:arrival:cancel': String(-(untilMs + 1000)),
      'celeriac:wait:cancel': JSON.stringify({ ...begun, kind: 'value', untilMs: null }),
      'celeriac:wait:window': JSON.stringify({ ...begun, kind: 'sleep', untilMs }),
    });
    pass(600);
    expect(await run()).toBe('cancelled');
  });

  test('is lost by a value whose time 1.3.0 has not stored', async () => {
    const { run, pass, write } = orderOf(race);
    await write({ 'celeriac:value:cancel': '"cancelled"' });
    pass(600);
    expect(await run()).toBe('shipped');
  });

  test.each([
    [59, 1, 'cancelled'],
    [90, 600, 'shipped'],
  ])(
    'has the same winner if a worker dies as it begins, with a value after %d seconds',
    async (at, later, expected) => {
      const untilMs = Date.now() + 60_000;
      const { run, pass, sendEarly, write } = orderOf(race);
      pass(at);
      await sendEarly('cancel', 'cancelled');
      pass(later + 1);
      const begun = { sinceMs: Date.now(), after: 0 };
      await write({
        'celeriac:wait:cancel': JSON.stringify({ ...begun, kind: 'value', untilMs: null }),
        'celeriac:wait:window': JSON.stringify({ ...begun, kind: 'sleep', untilMs }),
      });
      expect(await run()).toBe(expected);
    },
  );

  test('does not wait for a value whose step has thrown', async () => {
    const { run, pass, send, warnings } = orderOf(async (task, date) => {
      await task.step('ask', () => Promise.all([cancel(task), task.step('mail', fail)])).catch(() => undefined);
      await task.step('pack', () => send('cancel', 'cancelled').then(() => pass(600)));
      return Promise.race([window(task, date), task.waitFor('change')]);
    });
    expect([await run(), warnings()]).toEqual(['shipped', []]);
  });
});

describe('a step with retries', () => {
  function mailer(failures: number, options: StepOptions, error: () => unknown = fail) {
    const attempts: number[] = [];
    const send = (): unknown => (attempts.push(Date.now()) > failures ? 'sent' : error());
    return { attempts, ...jobOf((task) => task.step('mail', send, options)) };
  }

  test('is suspended for each delay, and does not start early', async () => {
    const { run, pass, attempts } = mailer(2, { retryBackoff: 60, retryJitter: false });
    const seen = [];
    for (const seconds of [0, 30, 30, 80, 40]) {
      pass(seconds);
      seen.push([await run(), attempts.length]);
    }
    expect(seen).toEqual([
      ['waits', 1],
      ['waits', 1],
      ['waits', 2],
      ['waits', 2],
      ['sent', 3],
    ]);
  });

  test('throws its last error, and has all its retries again after a retry of the task', async () => {
    const { run, attempts } = mailer(5, { maxRetries: 2, defaultRetryDelay: 0 });
    expect([String(await run()), attempts.length]).toEqual(['Error: refused', 3]);
    expect([await run(), attempts.length]).toEqual(['sent', 6]);
  });

  test('keeps its count and its delay if another step fails the run', async () => {
    let attempts = 0;
    const mail = (task: TaskContext) => task.step('mail', () => ((attempts += 1), fail()), { maxRetries: 1 });
    const { run, pass } = jobOf(mail);
    await run((task) => Promise.all([mail(task), task.step('other', () => setImmediate().then(fail))]));
    expect([await run(), attempts]).toEqual(['waits', 1]);
    pass(180);
    expect([String(await run()), attempts]).toEqual(['Error: refused', 2]);
  });

  test('stores only its last error for a replay', async () => {
    let attempts = 0;
    const refuse = (): never => {
      throw new Error(`attempt ${(attempts += 1)}`);
    };
    const { run } = jobOf((task) => task.step('mail', refuse, { maxRetries: 1, defaultRetryDelay: 0 }).catch(String));
    expect([await run(), await run()]).toEqual(['Error: attempt 2', 'Error: attempt 2']);
  });

  test.each<[string, StepOptions, () => unknown]>([
    ['an error outside autoretryFor', { autoretryFor: [RangeError] }, fail],
    ['an error in dontAutoretryFor', { dontAutoretryFor: ['Error'] }, fail],
    ['a result that cannot be stored', { maxRetries: 3 }, () => /a/u],
    ['a rejection of the task', { maxRetries: 3 }, () => Promise.reject(new Reject('no'))],
  ])('does not retry %s', async (_, options, error) => {
    const { run, attempts } = mailer(1, { defaultRetryDelay: 0, ...options }, error);
    expect([await run(), attempts.length]).toEqual([expect.any(Error), 1]);
  });

  test('repeats the steps that have failed inside it, but not those that have finished or timed out', async () => {
    const done: string[] = [];
    const stumble = failsOnce();
    const { run, send } = jobOf((task) => {
      const work = async () => {
        const wasPaid = await isPaid(task);
        await task.step('release', () => send('paid', true).then(() => done.push('release')));
        await task.step('mail', stumble);
        return wasPaid;
      };
      return task.step('order', work, { defaultRetryDelay: 0 });
    });
    expect([await run(), done]).toEqual([false, ['release']]);
  });

  test('is awaited if the handler returns during its delay', async () => {
    const stumble = failsOnce();
    const { run, pass, fields } = jobOf((task) =>
      Promise.race([task.step('mail', stumble, { maxRetries: 1 }), task.step('other', () => 'other')]),
    );
    expect(await run()).toBe('waits');
    pass(180);
    expect(await run()).toBe('other');
    expect(Object.keys(await fields())).toContain('celeriac:result:mail');
  });

  test('makes no further attempt once the handler has thrown', async () => {
    const endless = { maxRetries: null, defaultRetryDelay: 0 };
    const { run } = jobOf((task) =>
      Promise.all([task.step('mail', fail, endless), sleep(20).then(() => task.snooze(1))]),
    );
    expect(isRetry(await run())).toBe(true);
  });

  test('has no delays in runTask', async () => {
    const stumble = failsOnce();
    const job = app.task('mail', { bind: true }, (task) => task.step('mail', stumble, { defaultRetryDelay: 3600 }));
    const { outcome, logs } = await runTask(job);
    expect(outcome.kind).toBe('success');
    expect(logs.map(({ message }) => message)).toEqual([
      'step "mail" has failed, and gets retry 1 in 3600s: Error: refused',
    ]);
  });

  test.each<[unknown, string]>([
    [{ maxRetry: 3 }, 'step "mail": unknown option "maxRetry" (did you mean "maxRetries"?)'],
    [{ maxRetries: -1 }, 'step "mail": the option maxRetries must be a whole number from 0'],
    [{ autoretryFor: [3] }, 'must be a list of error classes'],
    [3, 'needs options such as { maxRetries: 5 }'],
  ])('refuses the options %j', async (options, message) => {
    const { run, attempts } = mailer(0, options as StepOptions);
    expect([String(await run()), attempts]).toEqual([expect.stringContaining(message), []]);
  });
});

test('a step that fails again after a retry of its job logs its own first retry again', async () => {
  const { run, pass, warnings } = jobOf((task) => task.step('mail', fail, { maxRetries: 1, defaultRetryDelay: 60 }));
  await run();
  pass(60);
  await run();
  await run();
  expect(warnings().filter((line) => line.includes('gets retry 1'))).toHaveLength(2);
});
