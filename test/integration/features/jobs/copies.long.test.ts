/** A second message with the id and the call of an unfinished job does not run beside it, and no other message is lost. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { JobCopies } from '../../../../src/features/jobs/worker/job-copies.ts';
import { Celeriac, chain, Ignore, JobManager, type TaskContext } from '../../../../src/index.ts';
import { unwrapEntry } from '../../../../src/protocol/redelivery.ts';
import { testPort } from '../../../support/channel.ts';
import { TestCluster } from '../../../support/cluster.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { snapshot } from '../../../support/lost-writes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { testRedis } from '../../../support/redis.ts';
import { endLeases, makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Handler = (task: TaskContext, month: number) => Promise<unknown>;

const server = useRedis();
const ID = 'job';
let settings: Record<string, unknown>;
let app: Celeriac;
let manager: JobManager;
let did: string[];
let log: string[];
let isOpen: boolean;

beforeEach(() => {
  const url = server.freshDb();
  settings = { brokerUrl: url, resultBackend: url };
  [did, log, isOpen] = [[], [], false];
});

function define(handler: Handler, options = {}): void {
  app = autoClose(new Celeriac('shop', { ...settings, celeriacRecoveryInterval: 0.2 }));
  app.configure({ logger: keepingLogger(log) });
  app.task('refund', { bind: true, job: true, ...options }, (task, month: number) => handler(task, month));
  app.task('mail', (_: unknown, to: string) => void did.push(`mail ${to}`));
  app.task('ping', () => 0);
  manager = autoClose(new JobManager(app));
}

async function startWorker(options = {}) {
  const worker = testWorker(app, { nodename: `${randomUUID()}@h`, concurrency: 4, ...options });
  await worker.start();
  return worker;
}

const start = (handler: Handler, options = {}) => (define(handler, options), startWorker());
const send = (options = {}) => app.signature('refund', { args: [0] }).applyAsync({ taskId: ID, ...options });
const pay = (task: TaskContext, month = 0) => task.step('pay', () => void did.push(`pay ${month}`));
const busy = () => (did.push('run'), until('the test to go on', () => isOpen));
const record = async (...command: string[]) =>
  (await app.backend()).redis?.command(command[0] as string, keys.record(ID), ...command.slice(1));
const drops = () => log.filter((line) => /^WARNING Job refund\[job\] was sent twice/u.test(line)).length;
const dropped = (count = 1) => until('the copy to be dropped', () => drops() === count);
const notes = async () => ((await record('HKEYS')) as string[]).filter((field) => field.startsWith('copy:'));
const parked = (count = 1) =>
  until('the copy to be parked', async () => {
    return (await notes()).length === 1 && (await app.broker.command('ZCARD', 'celeriac:parked:celery')) === count;
  });
const hasStatus = (status: string) => until(status, async () => (await manager.findJob(ID))?.status === status);
const waits = (name = 'go') => until(name, async () => (await manager.findJob(ID))?.waiting?.steps[0]?.name === name);
const drained = () => until('no message', async () => (await app.broker.command('EXISTS', 'celery', 'unacked')) === 0);

/** Ends the time for which a parked copy waits for the job's own message. */
async function waitOut(): Promise<void> {
  await record('HSET', (await notes())[0] as string, '1');
  await makeDue(app.broker);
}

/** Sends the call while no worker runs, and returns its message. */
async function firstMessage(): Promise<string> {
  await send();
  return (await app.broker.command('LINDEX', 'celery', 0)) as string;
}

const approved: Handler = async (task) => {
  await task.waitFor('go');
  await pay(task);
};

const running: Handler = async (task) => {
  await busy();
  await pay(task);
};

const retried: Handler = async (task) => {
  if (task.request.retries === 0) task.retry({ countdown: 3600 });
  await pay(task);
};

describe('a copy is dropped', () => {
  test.each<[string, object]>([
    ['no other option', {}],
    ['early acks', { acksLate: false }],
    ['a unique key', { unique: { by: [] } }],
    ['a unique key that calls join', { unique: { by: [], onDuplicate: 'join' } }],
    ['a unique key until its start', { unique: { by: [], until: 'started' } }],
    ['a limit that keeps the order', { limits: { concurrency: 1, keepOrder: true } }],
  ])('while a job with %s waits', async (_, options) => {
    await start(approved, options);
    const result = await send();
    await waits();
    await send();
    await dropped();
    await manager.sendToJob(ID, 'go', true);
    await result.get();
    await drained();
    expect(did).toEqual(['pay 0']);
  });

  test.each<[string, () => Promise<object>]>([
    ['separate servers for broker and results', async () => ({ resultBackend: (await testRedis()).freshDb() })],
    [
      'a cluster',
      async () => {
        const { url } = await (await TestCluster.start(2, 0)).owner('{shop}');
        const prefix = { global_keyprefix: '{shop}:' };
        const options = { brokerTransportOptions: prefix, resultBackendTransportOptions: prefix };
        return { brokerUrl: url, resultBackend: url, ...options };
      },
    ],
  ])('with %s', async (_, servers) => {
    settings = { ...settings, ...(await servers()) };
    await start(approved);
    const result = await send();
    await waits();
    await send();
    await dropped();
    await manager.sendToJob(ID, 'go', true);
    await result.get();
    expect(did).toEqual(['pay 0']);
  });

  test.each([1, 4])('if both messages arrive together at a worker with %d slots', async (concurrency) => {
    define(async (task) => {
      await until('both messages', async () => drops() > 0 || log.filter((line) => /received$/u.test(line)).length > 1);
      await pay(task);
    });
    await Promise.all([send(), send()]);
    await startWorker({ concurrency });
    await dropped();
    await drained();
    expect(did).toEqual(['pay 0']);
  });

  test.each([
    ['succeeds', 'with'],
    ['fails', 'with'],
    ['succeeds', 'after'],
    ['fails', 'after'],
    ['succeeds in a retry', 'after'],
    ['succeeds in a replacement', 'after'],
  ])('if the job %s while a copy is being judged that has arrived %s it', async (end, arrival) => {
    define(async (task, month) => {
      if (month > 0 || task.request.retries > 0) return;
      await running(task, 0);
      if (end === 'fails') throw new Error('declined');
      if (end.endsWith('retry')) task.retry({ countdown: 0 });
      if (end.endsWith('replacement')) await task.replace(app.signature('refund', { args: [1] }));
    });
    const spy = jest.spyOn(JobCopies.prototype, 'judge');
    onCleanup(() => spy.mockRestore());
    spy.mockImplementationOnce(async function (this: JobCopies, request, job) {
      await request.delivery.whenHeld();
      isOpen = true;
      await hasStatus(end === 'fails' ? 'failed' : 'completed');
      await until('the ack of the job', async () => (await app.broker.command('HLEN', 'unacked')) === 1);
      return this.judge(request, job);
    });
    await send();
    if (arrival === 'with') await send();
    await startWorker();
    await until('the run', () => did.length > 0);
    // A worker admits jobs in the order of their arrival, so a retry on the same worker would wait for the copy.
    await startWorker({ queues: app.queues.select({ nodename: 'other@h', include: ['other'] }) });
    if (arrival === 'after') await send({ queue: 'other' });
    await until('the verdict', () => drops() > 0 || did.length > 2);
    await drained();
    expect(did).toEqual(['run', 'pay 0']);
    expect(drops()).toBe(1);
  });

  test('if it is a repeated publish with the same delivery tag', async () => {
    define(running);
    const message = await firstMessage();
    await startWorker();
    await until('the run', () => did.length > 0);
    await app.broker.command('LPUSH', 'celery', message);
    await dropped();
    isOpen = true;
    await drained();
    expect(did).toEqual(['run', 'pay 0']);
  });

  test('if the call is debounced, and a later call still runs', async () => {
    define(running);
    const call = () => app.sendTask('refund', { args: [0], debounce: { key: 1, wait: 0.01 } });
    const { id } = await call();
    const [queued, held] = await app.broker.pipeline([
      ['LRANGE', 'celery', 0, -1],
      ['HVALS', 'unacked'],
    ]);
    const message = (queued as string[])[0] ?? unwrapEntry((held as string[])[0] as string).raw;
    await startWorker();
    await until('the run', () => did.length > 0);
    await app.broker.command('LPUSH', 'celery', message);
    await until('the drop', () => log.some((line) => line.includes(`[${id}] was sent twice`)));
    const later = await call();
    isOpen = true;
    await later.get();
    await drained();
    expect(did.toSorted()).toEqual(['pay 0', 'pay 0', 'run', 'run']);
  });

  test('in a chain whose previous task has run twice, and the chain goes on once', async () => {
    define(approved);
    const refund = app.signature('refund').set({ taskId: ID });
    await chain(app.signature('ping'), refund, app.signature('mail', { args: ['ann'] })).applyAsync();
    const first = (await app.broker.command('LINDEX', 'celery', 0)) as string;
    await startWorker();
    await waits();
    await app.broker.command('LPUSH', 'celery', first);
    await dropped();
    await manager.sendToJob(ID, 'go', true);
    await until('the mail', () => did.includes('mail ann'));
    await drained();
    expect(did).toEqual(['pay 0', 'mail ann']);
  });

  test('if only its sender has named the parent in the body of its chord', async () => {
    await start(approved);
    const sendPart = (options: object) =>
      send({ groupId: 'group', groupIndex: 0, chord: app.signature('ping').set({ taskId: 'body', ...options }) });
    await sendPart({});
    await waits();
    await sendPart({ parentId: 'first' });
    await dropped();
  });

  test('in a chain whose previous task has replaced itself', async () => {
    define(approved);
    app.task('first', { bind: true }, async (task) => {
      const again = () => task.replace(app.signature('ping'));
      await again().catch(() => undefined);
      return again();
    });
    await startWorker();
    await chain(app.signature('first'), app.signature('refund').set({ taskId: ID })).applyAsync();
    await dropped();
    await manager.sendToJob(ID, 'go', true);
    await drained();
    expect(did).toEqual(['pay 0']);
  });

  test('while the job is paused in a later cycle, which the resume then continues', async () => {
    await start(async (task, month) => {
      await pay(task, month);
      if (month === 0) await task.replace(app.signature('refund', { args: [1] }));
      await task.waitFor('go');
    });
    await send();
    await waits();
    await send();
    await dropped();
    await manager.pauseJob(ID);
    await until('the pause', async () => (await app.asyncResult(ID).state()) === 'PAUSED');
    await send();
    await dropped(2);
    const resumed = await manager.resumeJob(ID);
    await manager.sendToJob(resumed, 'go', true);
    await app.asyncResult(resumed).get();
    expect(did).toEqual(['pay 0', 'pay 1']);
  });
});

describe('a copy is parked', () => {
  /** Leaves a job between two cycles, with its replacement in a queue that no worker reads. */
  async function betweenCycles(): Promise<void> {
    await start(async (task, month) => {
      await pay(task, month);
      if (!isOpen) await task.replace(app.signature('refund', { args: [1], queue: 'other' }));
    });
    await send();
    await until('the replacement', async () => (await record('HEXISTS', 'ignored')) === 1);
    isOpen = true;
  }

  test.each(['another', 'the same'])('with %s tag during a retry delay, and dropped after the retry', async (tag) => {
    define(retried);
    const message = await firstMessage();
    await startWorker();
    await until('the retry', async () => (await app.broker.command('ZCARD', 'celeriac:parked:celery')) === 1);
    await until('its record', async () => (await record('HEXISTS', 'waiting')) === 1);
    await (tag === 'another' ? send() : app.broker.command('LPUSH', 'celery', message));
    await parked(2);
    await until('the move', () => app.control.reschedule(ID, { countdown: 0 }).catch(() => null));
    await dropped();
    await drained();
    expect(did).toEqual(['pay 0']);
  });

  test('while the job runs after an early ack, and dropped at its end', async () => {
    await start(running, { acksLate: false });
    await send();
    await until('the run', () => did.length > 0);
    await send();
    await parked();
    isOpen = true;
    await dropped();
    expect(did).toEqual(['run', 'pay 0']);
  });

  test.each([false, true])('and takes over if that worker dies (job failed as lost: %s)', async (isFailed) => {
    const worker = await start(running, { acksLate: false });
    await send();
    await until('the run', () => did.length > 0);
    await send();
    await parked();
    // A cold stop fails the job, but a killed worker writes nothing.
    const undoStop = await snapshot(testPort(String(settings['brokerUrl'])));
    await worker.stop('cold');
    await undoStop();
    await endLeases(app.broker);
    // Listing jobs stores the failure, which a read only derives.
    const isStored = () =>
      manager.listJobs({ status: 'running' }).then(async () => (await record('HGET', 'ended_as')) === 'failed');
    if (isFailed) await until('the failure', isStored);
    expect(await app.asyncResult(ID).state()).toBe(isFailed ? 'FAILURE' : 'STARTED');
    await startWorker();
    await until('the second run', () => did.length === 2);
    isOpen = true;
    await hasStatus('completed');
    expect([did, drops()]).toEqual([['run', 'run', 'pay 0'], 0]);
  });

  test('and takes over once a cold stop has failed the job', async () => {
    const worker = await start(running, { acksLate: false });
    await send();
    await until('the run', () => did.length > 0);
    await send();
    await parked();
    await worker.stop('cold');
    expect(await app.asyncResult(ID).state()).toBe('FAILURE');
    await startWorker();
    await until('the second run', () => did.length === 2);
    isOpen = true;
    await hasStatus('completed');
    expect([did, drops()]).toEqual([['run', 'run', 'pay 0'], 0]);
  });

  test('between two cycles, and dropped when the replacement has run', async () => {
    await betweenCycles();
    await send();
    await parked();
    await app.broker.command('RPOPLPUSH', 'other', 'celery');
    await dropped();
    await drained();
    expect(did).toEqual(['pay 0', 'pay 1']);
  });

  test('and dropped if the message of the job is late but still there', async () => {
    await start(async (task, month) => {
      await pay(task, month);
      await task.replace(app.signature('refund', { args: [1] }).set({ countdown: 3600 }));
    });
    await send();
    await until('the replacement', async () => (await record('HEXISTS', 'ignored')) === 1);
    await send();
    await parked(2);
    await record('HSET', (await notes())[0] as string, '1');
    await dropped();
    expect(did).toEqual(['pay 0']);
  });

  test('and dropped if the message of the job waits in another queue', async () => {
    await betweenCycles();
    await send();
    await parked();
    await waitOut();
    await dropped();
    expect([did, await app.broker.command('LLEN', 'other')]).toEqual([['pay 0'], 1]);
  });

  test('and takes over if the message of the job is lost', async () => {
    await betweenCycles();
    await app.broker.command('DEL', 'other');
    await send();
    await parked();
    await waitOut();
    await until('the replacement', () => app.broker.command('RPOPLPUSH', 'other', 'celery'));
    await hasStatus('completed');
    expect([did, await notes(), drops()]).toEqual([['pay 0', 'pay 1'], [], 0]);
  });

  test('and runs after the job if the task is unique with after', async () => {
    await start(running, { unique: { by: [], onDuplicate: 'after', until: 'started' } });
    await send();
    await until('the run', () => did.length > 0);
    await send();
    await parked();
    isOpen = true;
    await until('the second run', () => did.length === 4);
    expect([did, drops()]).toEqual([['run', 'pay 0', 'run', 'pay 0'], 0]);
  });
});

describe('a message with the id and the arguments of a job runs at once', () => {
  const runs = async (count: number): Promise<void> => {
    await until(`${count} runs`, () => did.filter((line) => line === 'run').length === count);
    expect([await notes(), drops()]).toEqual([[], 0]);
  };

  test.each<[string, () => void]>([
    ['success', () => undefined],
    ['failure', () => expect('the payment').toBe('accepted')],
  ])('after its %s', async (_, end) => {
    await start(async () => {
      did.push('run');
      end();
    });
    for (let count = 1; count <= 5; count += 1) {
      await app.asyncResult(ID).forget();
      await (await send()).get().catch(() => undefined);
      await runs(count);
    }
  });

  test.each(['completed', 'cancelled'])('after its success, and can wait and be %s', async (end) => {
    await start(approved);
    await send();
    await manager.sendToJob(ID, 'go', true);
    await hasStatus('completed');
    await drained();
    await send();
    await waits();
    await (end === 'cancelled' ? manager.cancelJob(ID) : manager.sendToJob(ID, 'go', true));
    await drained();
    await hasStatus(end);
    expect(did).toHaveLength(end === 'cancelled' ? 1 : 2);
  });

  test.each<[string, (task: TaskContext) => Promise<unknown>]>([
    ['Ignore', async () => new Ignore()],
    ['a replacement that has ended', (task) => task.replace(app.signature('ping'))],
    ['a replacement without a result', (task) => task.replace(app.signature('ping').set({ ignoreResult: true }))],
  ])('after %s', async (_, end) => {
    await start(async (task) => {
      did.push('run');
      throw await end(task);
    });
    await send();
    await runs(1);
    await drained();
    await send();
    await runs(2);
  });

  test.each<[string, (to: string) => Promise<unknown>]>([
    ['chain', (to) => chain(app.signature('refund', { args: [0] }).set({ taskId: ID }), mail(to)).applyAsync()],
    ['callback', (to) => send({ link: mail(to) })],
    ['errback', (to) => send({ linkError: mail(to) })],
  ])('if it has another %s', async (kind, sendFor) => {
    await start(running);
    await sendFor('ann');
    await runs(1);
    await sendFor('bob');
    await runs(2);
    isOpen = true;
    if (kind !== 'errback') await until('both mails', () => did.includes('mail ann') && did.includes('mail bob'));
  });

  const mail = (to: string) => app.signature('mail', { args: [to] });

  test('if the job has sent it', async () => {
    await start(async () => {
      if (did.push('run') === 1) await send();
      await until('the test to go on', () => isOpen);
    });
    await send();
    await runs(2);
    isOpen = true;
  });

  test('if it is the requeued dead letter of the job', async () => {
    await start(() => Promise.reject(new Error(`declined ${did.push('run')}`)), { deadLetterQueue: 'failed' });
    await send();
    await until('the requeue', async () => (await app.deadLetters.requeue([ID])).length === 1);
    await runs(2);
  });

  test.each(['the same', 'another'])('if it is redelivered with %s tag', async (tag) => {
    const worker = await start(running);
    await send();
    await runs(1);
    await worker.stop('cold');
    const message = JSON.parse((await app.broker.command('LPOP', 'celery')) as string) as {
      properties: { delivery_tag: string };
    };
    if (tag === 'another') message.properties.delivery_tag = randomUUID();
    await app.broker.command('LPUSH', 'celery', JSON.stringify(message));
    await startWorker();
    await runs(2);
    isOpen = true;
  });
});
