/** If configured, a permanently failed task is kept as a dead letter with its error, and can run again under its id. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Celeriac, JobManager, Reject, type DeadLetter } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let app: Celeriac;
/** The retry count of each run. */
let runs: number[];
let isMended: boolean;

beforeAll(async () => {
  const url = redis.freshDb();
  app = autoClose(new Celeriac('failed', { brokerUrl: url, resultBackend: url, taskDeadLetterQueue: 'failed_tasks' }));
  const failing = { bind: true, maxRetries: 2, defaultRetryDelay: 0 } as const;
  for (const acksLate of [false, true]) {
    app.task(acksLate ? 'late' : 'early', { ...failing, acksLate }, async (task, name: string) => {
      runs.push(task.request.retries);
      if (isMended) return `hello ${name}`;
      throw task.retry({ exc: new Error(`no ${name}`) });
    });
  }
  app.task('refused', { acksLate: true, deadLetterQueue: 'refused_tasks' }, () => {
    throw new Reject('not me');
  });
  app.task('dropped', { deadLetterQueue: null }, () => {
    throw new Error('for nobody');
  });
  autoClose(await startTestWorker(app, { concurrency: 2 }));
});
beforeEach(() => {
  runs = [];
  isMended = false;
});

async function letterOf(id: string): Promise<DeadLetter> {
  let letter: DeadLetter | undefined;
  await until(`${id} to be kept`, async () => {
    letter = (await app.deadLetters.list()).find(({ taskId }) => taskId === id);
    return letter !== undefined;
  });
  return letter as DeadLetter;
}

test.each([
  ['early', {}],
  ['late', {}],
  ['late', { headers: { metadata: { user_id: 'ann' } } }],
])(
  'a task that exhausts its retries becomes a dead letter, and a requeue resets its retries (%s ack, options %j)',
  async (task, options) => {
    const sent = await app.sendTask(task, { args: ['ann'], expires: 600, ...options });
    await expect(sent.get({ timeout: 60 })).rejects.toThrow('no ann');
    const letter = await letterOf(sent.id);
    expect(letter).toMatchObject({ queue: 'celery', deadLetterQueue: 'failed_tasks', taskName: task });
    expect(letter.reason).toContain('no ann');
    expect(runs).toEqual([0, 1, 2]);
    expect((await app.deadLetters.list({ queue: 'failed_tasks' })).map(({ id }) => id)).toEqual([letter.id]);

    isMended = true;
    expect(await app.deadLetters.requeue({ queue: 'failed_tasks' })).toEqual([letter.id]);
    await until('its success', async () => (await app.asyncResult(sent.id).state()) === 'SUCCESS');
    expect(await app.asyncResult(sent.id).get()).toBe('hello ann');
    expect(runs).toEqual([0, 1, 2, 0]);
    expect(await app.deadLetters.list()).toEqual([]);
    if (!('headers' in options)) return;
    const manager = autoClose(new JobManager(app));
    await until('the job to be completed', async () => (await manager.findJob(sent.id))?.status === 'completed');
  },
);

test("a task's deadLetterQueue option overrides or disables the default dead letter queue", async () => {
  const dropped = await app.sendTask('dropped');
  await expect(dropped.get({ timeout: 60 })).rejects.toThrow('for nobody');
  const refused = await app.sendTask('refused');
  expect(await letterOf(refused.id)).toMatchObject({ deadLetterQueue: 'refused_tasks' });
  expect(await app.deadLetters.list()).toHaveLength(1);
});
