/** Jobs that outlive deploys, or wake many times. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Celeriac, type JobManager, type TaskContext } from '../../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../../support/job-api.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Handler = (task: TaskContext, from: number) => Promise<unknown>;

const server = useRedis();
let api: JobApi;
let manager: JobManager;
let stopWorker: (() => Promise<unknown>) | undefined;

beforeEach(async () => {
  api = await startJobApi(server.freshDb());
  ({ manager } = api);
  stopWorker = undefined;
});

/** Replaces the worker with one that has this code. Returns its log. */
async function deploy(handler: Handler, options = {}): Promise<string[]> {
  await stopWorker?.();
  const lines: string[] = [];
  const url = api.app.config.brokerUrl as string;
  const app = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(lines) });
  app.task('echo', (text: string) => text);
  app.task('other', { bind: true, job: true }, async (task) => {
    await task.step('first', () => 0);
    return task.request.retries > 0 ? 'other' : task.retry({ countdown: 0 });
  });
  app.task('job', { bind: true, job: true, ...options }, (task, from: number = 0) => handler(task, from));
  const worker = testWorker(app);
  await worker.start();
  stopWorker = () => worker.stop();
  return lines;
}

const signature = (name: string, ...args: unknown[]) => api.app.signature(name, { args });
const resultOf = (id: string): Promise<unknown> => api.app.asyncResult(id).get({ timeout: 60 });
const logOf = async (id: string) => (await manager.getJobLogs(id)).map((line) => line.message);
const waitsIn = (id: string, step: string): Promise<void> =>
  until(`the wait for ${step}`, async () => (await manager.getJob(id)).waiting?.steps[0]?.name === step);
const reaches = (id: string, status: string): Promise<void> =>
  until(status, async () => (await manager.getJob(id)).status === status);

async function pauseAndResume(id: string): Promise<string> {
  await manager.pauseJob(id);
  await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
  return manager.resumeJob(id);
}

describe('a waiting job', () => {
  const asking =
    (text: (task: TaskContext) => string): Handler =>
    async (task) => {
      const asked = await task.call('ask', signature('echo', text(task)));
      await task.waitFor('first');
      await task.waitFor('second');
      return asked;
    };

  test('keeps its call when a deploy changes the arguments, and says so once', async () => {
    await deploy(asking(() => 'old'));
    const id = await manager.createJob('job');
    await waitsIn(id, 'first');
    await deploy(asking(() => 'new'));
    await manager.sendToJob(id, 'first', 1);
    await waitsIn(id, 'second');
    await manager.sendToJob(id, 'second', 2);
    expect(await resultOf(id)).toBe('old');
    expect(await logOf(id)).toEqual([expect.stringContaining('step "ask" calls echo with other arguments')]);
  });

  test('keeps a call that has its id among the arguments when it is resumed', async () => {
    await deploy(asking((task) => task.request.id));
    const id = await manager.createJob('job');
    await waitsIn(id, 'first');
    await pauseAndResume(id);
    for (const name of ['first', 'second']) await manager.sendToJob(id, name, 1);
    expect(await resultOf(id)).toBe(id);
  });

  test('keeps and shows its version through a deploy and a resume, while one that has not started gets the new one', async () => {
    const handler: Handler = (task) => task.waitFor('go').then(() => task.startVersion());
    await deploy(handler, { version: 2 });
    const old = await manager.createJob('job');
    await waitsIn(old, 'go');
    await stopWorker?.();
    const early = await manager.createJob('job');
    await manager.sendToJob(early, 'go', 1);
    expect((await manager.getJob(early)).startVersion).toBeNull();
    await deploy(handler, { version: 3 });
    const resumed = await pauseAndResume(old);
    await waitsIn(resumed, 'go');
    expect((await api.ask(keyOf('root'), 'GET', `/jobs/${resumed}`)).body).toMatchObject({ start_version: 2 });
    await manager.sendToJob(old, 'go', 1);
    expect([await resultOf(old), await resultOf(early)]).toEqual([2, 3]);
  });
});

describe('a replay', () => {
  test('writes each line once, also inside a step that waits, and adds the lines of a deploy', async () => {
    const looping =
      (added?: string): Handler =>
      async (task) => {
        if (added !== undefined) task.log.info(added);
        for (const n of [1, 2, 3]) {
          task.log.info('next');
          await task.step(`cycle ${n}`, async () => {
            task.log.info('asking', { n });
            await task.waitFor(`answer ${n}`);
          });
        }
      };
    await deploy(looping());
    const id = await manager.createJob('job');
    await waitsIn(id, 'answer 1');
    await manager.sendToJob(id, 'answer 1', 1);
    await waitsIn(id, 'answer 2');
    const lines = await deploy(looping('added'));
    await manager.sendToJob(id, 'answer 2', 1);
    await waitsIn(id, 'answer 3');
    await manager.sendToJob(id, 'answer 3', 1);
    await resultOf(id);
    expect(await logOf(id)).toEqual(['next', 'asking', 'next', 'asking', 'added', 'next', 'asking']);
    expect(lines.filter((line) => line.includes('next'))).toHaveLength(1);
  });

  test('of 3,000 cycles takes hardly more Redis commands than one of 100', async () => {
    const lines = await deploy(async (task, cycles) => {
      for (let n = -cycles; ; n += 1) {
        task.log.info(`cycle ${n}`);
        await (n < 0 ? task.step(`cycle ${n}`, () => n) : task.waitFor(`cycle ${n}`));
      }
    });
    /** Counts only the commands that name the job, because a slow wake also spans the worker's periodic ones. */
    async function costOfWake(cycles: number): Promise<number> {
      const id = await manager.createJob('job', { args: [cycles] });
      const hasSuspended = (n: number) => lines.some((line) => line.includes(id) && line.includes(`"cycle ${n}"`));
      await until('the first suspension', () => hasSuspended(0), 200_000);
      const monitor = await new Redis(api.app.config.brokerUrl as string, { lazyConnect: true }).monitor();
      onCleanup(() => monitor.disconnect());
      let [count, hasEnded] = [0, false];
      monitor.on('monitor', (_time, words: string[]) => {
        count += Number(words.some((word) => word.includes(id)));
        hasEnded ||= words.includes('the end');
      });
      for (let n = 0; n < 4; n += 1) {
        await manager.sendToJob(id, `cycle ${n}`, n);
        await until('the suspension', () => hasSuspended(n + 1));
      }
      await api.app.broker.command('ECHO', 'the end');
      await until('the last command', () => hasEnded);
      monitor.disconnect();
      return count;
    }
    const short = await costOfWake(100);
    expect(short).toBeGreaterThan(0);
    expect(await costOfWake(3000)).toBeLessThan(1.2 * short);
  });

  test('after a retry repeats only the lines from the failed step on', async () => {
    await deploy(
      async (task) => {
        task.log.info('loading');
        await task.step('load', () => task.log.info('loaded'));
        task.log.info('charging');
        await task.step('charge', () => task.request.retries === 1 || Promise.reject(new Error('refused')));
      },
      { autoretryFor: [Error], defaultRetryDelay: 0 },
    );
    const id = await manager.createJob('job');
    await resultOf(id);
    expect(await logOf(id)).toEqual(['loading', 'loaded', 'charging', 'charging']);
  });

  test.each([
    ['the same code', 2],
    ['a deploy that reports less', 1],
  ])('with %s stores only its latest state', async (_, reports) => {
    const [isBusy, release] = [Promise.withResolvers(), Promise.withResolvers()];
    onCleanup(() => release.resolve(undefined));
    const staged =
      (count: number): Handler =>
      async (task) => {
        for (const n of [1, 2, 3]) {
          if (count > 1) await task.progress(n, 3);
          await task.updateState({ state: 'STAGE', meta: { n } });
          await (n < 3 ? task.step(`stage ${n}`, () => n) : task.waitFor('go'));
        }
        isBusy.resolve(undefined);
        await release.promise;
      };
    await deploy(staged(2));
    const id = await manager.createJob('job');
    await waitsIn(id, 'go');
    await deploy(staged(reports));
    const stored: string[] = [];
    const listener = new Redis(api.app.config.brokerUrl as string);
    onCleanup(() => listener.disconnect());
    await listener.subscribe(`celery-task-meta-${id}`);
    listener.on('message', (_channel: string, text: string) => stored.push(text));
    await manager.sendToJob(id, 'go', 1);
    await isBusy.promise;
    await until('the state', () => stored.some((text) => text.includes('STAGE')));
    expect(stored.map((text) => JSON.parse(text) as object)).toMatchObject([{ status: 'STAGE', result: { n: 3 } }]);
  });
});

describe('a job that replaces itself', () => {
  /** Takes two messages in each call, the second inside an item, and ends at the message `end`. */
  const endless =
    (seen: unknown[], next = 'job'): Handler =>
    async (task, from) => {
      const take = async (n: number): Promise<void> => {
        const message = await task.waitFor(`message ${n}`);
        await task.step(`handle ${n}`, () =>
          message === 'fail' ? Promise.reject(new Error('refused')) : seen.push(message),
        );
      };
      await take(from);
      if (seen.at(-1) === 'end') return from;
      await task.processWithCheckpoints([from + 1], take);
      return task.replace(signature(next, from + 2));
    };
  const valuesOf = async (id: string) =>
    ((await api.app.broker.command('HKEYS', `celeriac:job-results:${id}`)) as string[]).filter((field) =>
      /^celeriac:(?:value|result):/u.test(field),
    );

  test.each<[string, (task: Parameters<Handler>[0], work: () => Promise<unknown>) => Promise<unknown>]>([
    ['the handler', (_, work) => work()],
    ['an item', (task, work) => task.processWithCheckpoints([1], work)],
  ])('passes on a value that came after a wait in %s had returned its default', async (_, around) => {
    const id = await manager.createJob('job');
    await deploy(async (task, from) => {
      if (from > 0) return task.waitFor('stop', { timeout: 0, default: 'lost' });
      await around(task, () => task.waitFor('stop', { timeout: 0, default: null }));
      await task.waitFor('go');
      return task.replace(signature('job', 1));
    });
    await waitsIn(id, 'go');
    await manager.sendToJob(id, 'stop', null);
    await manager.sendToJob(id, 'go', true);
    expect(await resultOf(id)).toBeNull();
  });

  test('is not suspended meanwhile by the loser of a race', async () => {
    const id = await manager.createJob('job');
    const handler: Handler = async (task, from) => {
      if (from > 0) return 'replaced';
      await Promise.race([task.waitFor('stop'), task.sleep('tick', 0)]);
      return task.replace(signature('job', 1));
    };
    const lines = await deploy(handler, { onReplace: () => sleep(500) });
    expect(await resultOf(id)).toBe('replaced');
    expect(lines.filter((line) => line.includes('waits in step'))).toEqual([]);
  });

  test('passes on the values that no step has received, and nothing else', async () => {
    const seen: unknown[] = [];
    const id = await manager.createJob('job');
    for (const n of [0, 1, 2, 3, 5]) await manager.sendToJob(id, `message ${n}`, n);
    await deploy(endless(seen));
    await waitsIn(id, 'message 4');
    expect(await valuesOf(id)).toEqual(['celeriac:value:message 5']);
    await manager.sendToJob(id, 'message 6', 'end');
    await manager.sendToJob(id, 'message 4', 4);
    expect([await resultOf(id), seen]).toEqual([6, [0, 1, 2, 3, 4, 5, 'end']]);
    await until('no mark', async () => String(await api.app.broker.command('KEYS', 'celeriac:sent:retry:*')) === '');
  });

  test('is resumed in its latest call, after a failure and after a pause', async () => {
    const seen: unknown[] = [];
    const id = await manager.createJob('job');
    for (const [n, message] of [0, 1, 'fail', 3].entries()) await manager.sendToJob(id, `message ${n}`, message);
    await deploy(endless(seen));
    await reaches(id, 'failed');
    await deploy((task, from) =>
      from === 2
        ? task.step('handle 2', () => 0).then(() => task.replace(signature('job', 3)))
        : endless(seen)(task, from),
    );
    const resumed = await manager.resumeJob(id);
    await waitsIn(resumed, 'message 4');
    const last = await pauseAndResume(resumed);
    await manager.sendToJob(last, 'message 4', 4);
    await manager.sendToJob(last, 'message 5', 'end');
    expect([await resultOf(last), seen]).toEqual([5, [0, 1, 3, 4, 'end']]);
  });

  test('is not continued by code that is older than the sender of the replacement', async () => {
    const handler =
      (version: number): Handler =>
      async (task, from) => {
        if (from > 0) return version;
        await task.step('first', () => 1);
        return task.replace(signature('job', 1).set({ countdown: 3600 }));
      };
    await deploy(handler(2), { version: 2 });
    const id = await manager.createJob('job');
    await until(
      'the replacement',
      async () => (await api.app.control.listWaiting({ state: 'scheduled' })).tasks[0]?.canStart,
    );
    const lines = await deploy(handler(1));
    // The message cannot be moved while the new worker takes it from the queue and parks it.
    await until('the move', () => api.app.control.reschedule(id, { countdown: 0 }).catch(() => null));
    await until('the warning', () => lines.some((line) => line.includes('version 2, but this worker has version 1')));
    await deploy(handler(2), { version: 2 });
    expect(await resultOf(id)).toBe(2);
  });

  test.each<[string, (task: TaskContext) => Promise<unknown>]>([
    ['a checkpoint', (task) => task.checkpoint.save({ at: 1 })],
    ['a replacement of its own', (task) => task.step('first', () => 1).then(() => task.replace(signature('job', 1)))],
  ])('with another job does not pass on the version of %s', async (_, work) => {
    const handler: Handler = async (task, from) => {
      if (from === 0) await work(task);
      return task.replace(signature('other'), { checkpoint: 'keep' });
    };
    await deploy(handler, { version: 2 });
    expect(await resultOf(await manager.createJob('job'))).toBe('other');
  });

  test('with another task says which values are dropped', async () => {
    const id = await manager.createJob('job');
    for (const n of [0, 1, 2]) await manager.sendToJob(id, `message ${n}`, n);
    await deploy(endless([], 'echo'));
    await resultOf(id);
    // The replacement may end before the run that has sent it.
    await stopWorker?.();
    expect(await valuesOf(id)).toEqual([]);
    expect(await logOf(id)).toEqual([
      expect.stringContaining('the value "message 2", but replaces itself with another'),
    ]);
  });
});
