/** Pauses jobs and ends them in different ways, on two workers that send events. */
import type { Settings } from '../../src/config/config.ts';
import { Celeriac, JobManager } from '../../src/index.ts';
import { autoClose } from './cleanup.ts';
import { keepingLogger } from './quiet-logger.ts';
import { until } from './until.ts';
import { testWorker } from './worker.ts';

/** The task's name, and that of its queue. */
export const PAUSABLE = 'pausable';

/** Each job's ids, the first one first. */
export type EndedJobs = Readonly<Record<'succeeded' | 'failed' | 'cancelled' | 'terminated' | 'withdrawn', string[]>>;

/** Resolves once the workers have stopped, and so have sent all their events. */
export async function endPausedJobs(url: string, settings: Settings = {}): Promise<EndedJobs> {
  const open = (): Celeriac => {
    const app = new Celeriac('ends', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true, ...settings });
    app.configure({ logger: keepingLogger([]) });
    app.task(PAUSABLE, { bind: true, job: true, queue: PAUSABLE }, async (task) => {
      if ((await task.waitFor('go')) === 'fail') throw new Error('out of paper');
      return 'printed';
    });
    return autoClose(app);
  };
  const workers = ['a@ends', 'b@ends'].map((nodename) => {
    const own = open();
    return testWorker(own, { nodename, queues: own.queues.select({ nodename, include: [PAUSABLE] }) });
  });
  await Promise.all(workers.map((worker) => worker.start()));
  const app = open();
  const manager = autoClose(new JobManager(app));
  const recordHas = (id: string, field: string): Promise<void> =>
    until(`${field} of ${id}`, async () => (await app.broker.command('HEXISTS', `celeriac:job:${id}`, field)) === 1);
  const pause = async (id: string): Promise<string> => {
    await recordHas(id, 'waiting');
    await manager.pauseJob(id);
    await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
    return id;
  };
  const resume = async (id: string): Promise<string> => {
    const next = await manager.resumeJob(await pause(id));
    await recordHas(next, 'waiting');
    return next;
  };
  const play = async (resumes: number, end: (last: string, first: string) => Promise<unknown>): Promise<string[]> => {
    const first = await manager.createJob(PAUSABLE);
    const ids = [first];
    let last = first;
    while (ids.length <= resumes) ids.push((last = await resume(last)));
    await end(last, first);
    for (const id of ids) await recordHas(id, 'ended_as');
    return ids;
  };
  const terminate = (id: string): Promise<unknown> =>
    app.control.revoke(id, { terminate: true, destination: ['a@ends', 'b@ends'], reply: true, timeout: 60 });
  const [succeeded, failed, cancelled, terminated, withdrawn] = await Promise.all([
    play(2, (last) => manager.sendToJob(last, 'go', 'print')),
    play(1, (last) => manager.sendToJob(last, 'go', 'fail')),
    play(0, async (last) => manager.cancelJob(await pause(last))),
    play(1, async (last, first) => pause(last).then(() => terminate(first))),
    // This one has a message, which a worker discards.
    play(1, (last) => manager.cancelJob(last)),
  ]);
  // The replies show that both workers have heard of the cancels. A second revoke must not repeat an event.
  for (const id of [...cancelled, ...terminated]) await terminate(id);
  await Promise.all(workers.map((worker) => worker.stop()));
  return { succeeded, failed, cancelled, terminated, withdrawn };
}
