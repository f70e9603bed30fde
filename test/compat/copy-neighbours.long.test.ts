/** Workers of 2.0.0 and current ones take turns on the calls and copies of a job. A queue decides which one gets a message. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { STANDARD_KEYS as keys } from '../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager } from '../../src/index.ts';
import { autoClose, useRedis } from '../support/fixture.ts';
import { startWorker, type RunningWorker } from '../support/processes.ts';
import { describeWithRelease, releasedApp } from '../support/released.ts';
import { makeDue } from '../support/time-passes.ts';
import { until } from '../support/until.ts';

type Side = 'old' | 'new';

const MODULE = join(import.meta.dirname, 'lib', 'copy-tasks.mjs');
const server = useRedis();

describeWithRelease('beside a worker of 2.0.0', () => {
  let app: Celeriac;
  let manager: JobManager;
  let workers: Record<Side, RunningWorker>;

  beforeAll(async () => {
    const released = await releasedApp(MODULE);
    const broker = server.freshDb();
    app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    manager = autoClose(new JobManager(app));
    const optionsOf = (side: Side, queues: string) => ({
      args: ['-n', `${side}@host`, '-Q', queues, '-c', '1'],
      env: { SIDE: side },
    });
    const [old, current] = await Promise.all([
      startWorker({ broker }, { ...released, ...optionsOf('old', 'old') }),
      startWorker({ broker }, { app: MODULE, ...optionsOf('new', 'new,handed') }),
    ]);
    workers = { old, new: current };
  }, 240_000);

  const send = (name: string, taskId: string, queue: string, more = {}) =>
    app.sendTask(name, { taskId, queue, ...more });
  const record = (id: string, command: string, ...args: string[]) =>
    app.broker.command(command, keys.record(id), ...args);
  const runs = async (id: string) => (await app.broker.command('LRANGE', `runs:${id}`, 0, -1)) as string[];
  const ends = (id: string, count: number) =>
    until(`the end of run ${count}`, async () => {
      return (await runs(id)).length >= count && (await record(id, 'HGET', 'ended')) === '1';
    });
  const waits = (id: string) => until('the wait', async () => (await record(id, 'HGET', 'waiting')) !== null);
  const says = (side: Side, text: string, count = 1) =>
    until(text, () => workers[side].output().split(text).length > count);

  /** Returns the record's field for the job's parked message, once there is one. */
  async function noteField(id: string): Promise<string> {
    const field = async () => ((await record(id, 'HKEYS')) as string[]).find((name) => name.startsWith('copy:'));
    await until('a parked message', async () => (await field()) !== undefined);
    return (await field()) as string;
  }

  test('each release runs a job again that the other has ended', async () => {
    for (const [index, side] of ['old', 'new', 'old', 'new'].entries()) {
      await send('plain', 'again', side);
      await ends('again', index + 1);
    }
    expect(await runs('again')).toEqual(['old', 'new', 'old', 'new']);
  });

  test.each<[Side, Side]>([
    ['old', 'new'],
    ['new', 'old'],
  ])('a job waits on the %s worker, and the %s one drops its copy', async (first, second) => {
    const id = `waits-${first}`;
    await send('approved', id, first);
    await waits(id);
    await send('approved', id, second);
    await says(second, `[${id}] was sent twice`);
    await manager.sendToJob(id, 'go', true);
    await ends(id, 1);
    expect(await runs(id)).toEqual([first]);
  });

  test('a copy does not run beside the retry of a second call that 2.0.0 has started', async () => {
    await send('flaky', 'stale', 'new');
    await ends('stale', 1);
    expect(await record('stale', 'HGET', 'outcome')).toMatch(/^finished /);
    await send('flaky', 'stale', 'old');
    await waits('stale');
    // Until the first attempt is acknowledged, that alone would stop the copy.
    const [, tag] = JSON.parse((await record('stale', 'HGET', 'carrier')) as string) as [string, string];
    await until('the ack', async () => (await app.broker.command('HEXISTS', 'unacked', tag)) === 0);
    expect(await record('stale', 'HGET', 'outcome')).toBeNull();

    await send('flaky', 'stale', 'new');
    // It is not taken for a new call.
    expect(await record('stale', 'HGET', await noteField('stale'))).toMatch(/^\d+$/);
    expect(await runs('stale')).toEqual(['new', 'old']);
    await makeDue(app.broker, 'old');
    await ends('stale', 3);
    expect((await runs('stale')).slice(0, 3)).toEqual(['new', 'old', 'old']);
  });

  test('2.0.0 runs a new call that a current worker has parked', async () => {
    const id = 'parked';
    const approve = async (run: number) => {
      await waits(id);
      await manager.sendToJob(id, 'go', true);
      await ends(id, run);
    };
    await send('approved', id, 'new');
    await approve(1);
    // Both calls arrive after that end, and the later one is parked when the earlier one has started.
    await send('blocker', 'blocker', 'new');
    await says('new', '[blocker] received');
    const received = workers.new.output().split(`[${id}] received`).length - 1;
    for (const [index, queue] of ['new', 'handed'].entries()) {
      await send('approved', id, queue);
      await says('new', `[${id}] received`, received + index + 1);
    }
    await app.broker.command('SET', 'open', '1');
    const note = await noteField(id);
    expect(await record(id, 'HGET', note)).toMatch(/^\d+ new$/);

    // A call that has waited long is parked for a minute, in which the other worker takes over its queue.
    await record(id, 'HSET', note, '1 new');
    const count = (...command: [string, ...string[]]) => app.broker.command(...command);
    const isPostponed = async () =>
      (await count('ZCOUNT', 'celeriac:parked:handed', String(Date.now() / 1000 + 30), '+inf')) === 1;
    await until('the postponement', isPostponed);
    await app.control.addConsumer('handed', { destination: ['old@host'] });
    await until('two consumers', async () => (await count('ZCARD', 'celeriac:consumers:handed')) === 2);
    await app.control.cancelConsumer('handed', { destination: ['new@host'] });
    await until('one consumer', async () => (await count('ZCARD', 'celeriac:consumers:handed')) === 1);
    await approve(2);
    await makeDue(app.broker, 'handed');
    await approve(3);
    expect(await runs(id)).toEqual(['new', 'new', 'old']);
  });

  test.each<[Side, Side]>([
    ['old', 'new'],
    ['new', 'old'],
  ])('a call expires on the %s worker, and the %s one runs the next call of its id', async (first, second) => {
    const id = `expired-${first}`;
    await send('plain', id, first, { expires: new Date(0) });
    await ends(id, 0);
    await send('plain', id, second);
    await ends(id, 1);
    expect(await runs(id)).toEqual([second]);
  });
});
