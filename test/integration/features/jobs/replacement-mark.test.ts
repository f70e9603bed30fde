/** A job's replacement leaves a mark, by which its old message is dropped. The mark suppresses no other send. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Broadcast, Celeriac, chain, chord, currentTask, group, JobManager, signals } from '../../../../src/index.ts';
import type { Signature, TaskContext } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { named, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { startServer } from '../../../support/redis.ts';
import { endLeases } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { checkTwice } from '../../../support/upkeep.ts';
import { testWorker } from '../../../support/worker.ts';

type Handler = (task: TaskContext) => Promise<unknown>;

const server = useRedis();
const ID = 'order-42';
/** A worker that is cut off during a blocking pop stops only once that has timed out. With no room, it has none. */
const ONE_SLOT = { concurrency: 1, prefetchMultiplier: 1 };
let url: string;
let client: Celeriac;
let manager: JobManager;
let did: string[];
let log: string[];

function openClient(at: string): void {
  url = at;
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  client.configure({ logger: keepingLogger() });
  manager = autoClose(new JobManager(client));
}

beforeEach(() => {
  openClient(server.freshDb());
  [did, log] = [[], []];
});

/** The job `order` pays in a step, and then runs `handler`. */
async function start(handler: Handler, options = {}, settings = {}, slots = {}) {
  const urls = { brokerUrl: url, resultBackend: url };
  const app = autoClose(new Celeriac('shop', { ...urls, celeriacRecoveryInterval: 0.1, ...settings }));
  app.configure({ logger: keepingLogger(log) });
  app.task('order', { job: true, defaultRetryDelay: 0, ...options }, async () => {
    const task = currentTask();
    await task.step('pay', () => void did.push('pay'));
    return handler(task);
  });
  app.task('note', (what: string) => (did.push(what), what));
  const worker = testWorker(app, { nodename: `${randomUUID()}@h`, ...slots });
  await worker.start();
  return worker;
}

/** Runs the job on a worker that is cut off for good once `task.replace` has ended, and lets another one recover it. */
async function dieAfterReplacing(replacement: () => Signature, options = {}, call = {}): Promise<void> {
  const [proxy, sent] = [await Proxy.start(url), Promise.withResolvers<undefined>()];
  const replaces: Handler = (task) => task.replace(replacement());
  const dies: Handler = (task) =>
    replaces(task).finally(() => {
      proxy.refuse(true);
      sent.resolve(undefined);
    });
  await start(dies, options, { brokerUrl: proxy.url, resultBackend: proxy.url }, ONE_SLOT);
  onCleanup(() => proxy.refuse(false));
  await send(call);
  await sent.promise;
  await takeOver(replaces, options);
}

async function takeOver(handler: Handler, options = {}): Promise<void> {
  // The dead worker has named the broker after the proxy's address, and others check only the jobs of their own broker.
  const [brokerId] = String(await client.broker.command('HGET', keys.record(ID), 'broker')).split('-');
  await client.broker.command('SET', new BrokerKeys().brokerId, brokerId as string);
  await endLeases(client.broker);
  const worker = await start(handler, options);
  await until('the old message to be dropped', () => log.some((line) => line.includes('is delivered again, but')));
  await drained();
  // Its own checks of jobs would interfere with those of a test.
  await worker.stop();
}

const send = (options = {}) => client.sendTask('order', { taskId: ID, ...options });
const note = (what: unknown, options = {}) =>
  client.signature('note', { args: [what] }).set({ immutable: true, ...options });
const later = (what: string) => note(what, { queue: 'later' });
const count = (what: string): number => did.filter((each) => each === what).length;
const happens = (what: string, times = 1) => until(`${what}, ${times} times`, () => count(what) === times);
const COUNT_PLACES = "return redis.call('EXISTS', 'celery', 'unacked') + #redis.call('KEYS', 'celeriac:inbox:*')";
const drained = () => until('no message', async () => (await client.broker.command('EVAL', COUNT_PLACES, 0)) === 0);
const marks = async () => (await client.broker.command('KEYS', 'celeriac:sent:retry:*')) as string[];
const noMarkIsLeft = () => until('the marks to be deleted', async () => (await marks()).length === 0);
const ignoringErrors = (sending: Promise<never>) => sending.catch(() => undefined);

const SHAPES: [string, (part: (what: string) => Signature) => Signature][] = [
  ['a task', (part) => part('ship')],
  ['a chain', (part) => chain(part('pack'), part('ship'))],
  ['a group', (part) => group(part('pack'), part('ship'))],
  ['a chord', (part) => chord([part('pack'), part('label')], part('ship'))],
];

describe.each(SHAPES)('a job that replaces itself with %s', (_, shape) => {
  test('leaves no mark after the ack', async () => {
    await start((task) => task.replace(shape(note)));
    await (await send()).get();
    await noMarkIsLeft();
    expect([count('pay'), count('ship')]).toEqual([1, 1]);
  });

  test('does not start over if its worker dies before the ack', async () => {
    await dieAfterReplacing(() => shape(later));
    expect(did).toEqual(['pay']);
    await noMarkIsLeft();
  });

  test('sends a second replacement if it catches the Ignore of the first', async () => {
    await start(async (task) => {
      await ignoringErrors(task.replace(shape(later)));
      return task.replace(note('second'));
    });
    await send();
    await happens('second');
    await noMarkIsLeft();
  });
});

describe('a job does not start over', () => {
  test('if a cold stop makes its cleanup throw', async () => {
    const [sent, ended] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    const cleanUp = async ({ signal }: TaskContext): Promise<void> => {
      sent.resolve(undefined);
      await once(signal, 'abort');
      setImmediate(() => ended.resolve(undefined));
      signal.throwIfAborted();
    };
    const replaces: Handler = (task) => task.replace(later('ship')).finally(() => cleanUp(task));
    const worker = await start(replaces);
    await send();
    await sent.promise;
    await Promise.all([worker.stop('cold'), ended.promise]);
    await takeOver(replaces);
    expect(did).toEqual(['pay']);
  });

  test('if it is one only by its message', async () => {
    await dieAfterReplacing(() => later('ship'), { job: false }, { headers: { metadata: {} } });
    expect(did).toEqual(['pay']);
  });

  test('inside a chain, if it has replaced itself with its own task', async () => {
    const again = () => client.signature('order').set({ queue: 'later' });
    await dieAfterReplacing(again, {}, { chain: [later('mail').toJSON()] });
    expect([did, await client.broker.command('LLEN', 'later')]).toEqual([['pay'], 1]);
  });

  test.each(['note', 'order'])('if its exchange also routes to a former queue, and %s replaces it', async (name) => {
    const { separator } = new BrokerKeys();
    const bindings = ['celery', 'former'].map((queue) => ['placed', '', queue].join(separator));
    await client.broker.command('SADD', new BrokerKeys().binding('events'), ...bindings);
    const replacement = () => client.signature(name).set({ queue: 'later' });
    await dieAfterReplacing(replacement, {}, { exchange: 'events', routingKey: 'placed' });
    expect([did, await client.broker.command('LLEN', 'later')]).toEqual([['pay'], 1]);
    await noMarkIsLeft();
  });

  test('if the hook onReplace gives its replacement another id', async () => {
    const onReplace = (_task: unknown, replacement: Signature) => replacement.set({ taskId: 'shipment-42' });
    await dieAfterReplacing(() => later('ship'), { onReplace });
    expect(did).toEqual(['pay']);
  });
});

test('a job that goes on in a slow canvas does not fail as lost after its worker has died', async () => {
  await dieAfterReplacing(() => chain(later('pack'), later('ship')));
  await checkTwice(client, 48);
  expect((await manager.getJob(ID)).status).not.toBe('failed');
});

test('a job whose retry is purged fails as lost, also if its old message was recovered and dropped', async () => {
  const proxy = await Proxy.start(url);
  const retries: Handler = (task) => Promise.reject(task.retry({ queue: 'later' }));
  await start(retries, {}, { brokerUrl: proxy.url, resultBackend: proxy.url });
  onCleanup(() => proxy.refuse(false));
  const sending = proxy.hold('reply', (command) => command.includes('later') && command.join().includes('sent:retry:'));
  await send();
  await sending;
  proxy.refuse(true);
  await takeOver(retries);
  expect(await client.broker.command('HGET', keys.record(ID), 'ignored')).toBeNull();
  await client.broker.command('DEL', 'later');
  await checkTwice(client, 48);
  expect((await manager.getJob(ID)).status).toBe('failed');
});

test('a job sends no replacement and leaves no mark if a terminate ends it while it records that send', async () => {
  const [proxy, ended] = [await Proxy.start(url), Promise.withResolvers<undefined>()];
  const replaces: Handler = (task) => task.replace(later('ship')).finally(() => ended.resolve(undefined));
  await start(replaces, {}, { resultBackend: proxy.url, celeriacTerminateGrace: 0 });
  const recording = proxy.hold('reply', (command) => command.includes('replacing'));
  await send();
  const held = await recording;
  await client.control.revoke(ID, { terminate: true });
  await until('the terminate', () => log.some((line) => line.includes('its outcome is ignored')));
  held.pass();
  await ended.promise;
  await drained();
  expect(await client.broker.command('LLEN', 'later')).toBe(0);
  expect(await client.broker.command('KEYS', '*sent:retry:*')).toEqual([]);
});

describe('the mark suppresses no', () => {
  test('second replacement that is sent at the same time', async () => {
    await start((task) => Promise.all(['one', 'two'].map((what) => task.replace(note(what)))));
    await send();
    await Promise.all([happens('one'), happens('two')]);
  });

  test('retry after a canvas was sent in part, even if Redis refuses at first to delete the mark', async () => {
    const proxy = await Proxy.start(url);
    let refusals = 0;
    proxy.fail((command) => named('DEL')(command) && command.join().includes('sent:retry:') && (refusals += 1) < 3);
    await client.broker.command('SET', 'taken', 'no list');
    const replaces: Handler = (task) =>
      task.replace(chord([note('pack', task.request.retries ? {} : { queue: 'taken' }), note('label')], note('ship')));
    await start(replaces, { autoretryFor: [Error] }, { brokerUrl: proxy.url });
    expect(await (await send()).get()).toBe('ship');
    expect(refusals).toBeGreaterThanOrEqual(3);
  });

  test('replacement by a requeued dead letter, whose first one could not be sent', async () => {
    await client.broker.command('SET', 'taken', 'no list');
    const failsOnce: Handler = async (task) => {
      if (did.push('run') > 2) return task.replace(note('ship'));
      return task.replace(note('ship', { queue: 'taken' }));
    };
    await start(failsOnce, { deadLetterQueue: 'failed' });
    await send();
    await until('the dead letter', async () => (await client.deadLetters.list()).length === 1);
    await client.deadLetters.requeue((await client.deadLetters.list()).map(({ id }) => id));
    await happens('ship');
  });

  test("worker's replacement of a broadcast", async () => {
    const settings = { taskQueues: ['celery', new Broadcast('everybody')] };
    const [first, second] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    // The first worker has not acknowledged its message when the second one sends.
    await start(
      (task) => task.replace(later('one')).finally(() => (first.resolve(undefined), second.promise)),
      {},
      settings,
    );
    await start((task) => first.promise.then(() => task.replace(later('two'))), {}, settings);
    onCleanup(() => second.resolve(undefined));
    const sender = autoClose(new Celeriac('sender', { brokerUrl: url, ...settings }));
    await sender.sendTask('order', { queue: 'everybody' });
    await until('both replacements', async () => (await client.broker.command('LLEN', 'later')) === 2);
  });
});

describe.each([
  ['another task', () => note('ship')],
  ['its own task', () => client.signature('order')],
])('a job is replaced with %s, and a further task is sent, if the headers are copied by', (_, replacement) => {
  const replacesOnce: Handler = async (task) =>
    task.request.replacedTaskNesting > 0 ? (did.push('ship'), 'ship') : task.replace(replacement());
  const audit = (headers: Record<string, unknown>) => client.sendTask('note', { args: ['audit'], headers });

  test('the hook onReplace', async () => {
    const onReplace = (_task: unknown, { options }: Signature) => audit({ ...(options['headers'] as object) });
    await start(replacesOnce, { onReplace });
    await send();
    await Promise.all([happens('ship'), happens('audit')]);
  });

  test.each(['beforeTaskPublish', 'afterTaskPublish'] as const)('a receiver of %s', async (signal) => {
    const receiver = async ({ headers }: { headers: Record<string, unknown> }): Promise<void> => {
      const { id, task: _name, ...others } = headers;
      if (id === ID && headers['replaced_task_nesting'] === 1) await audit(others);
    };
    onCleanup(signals[signal].connect(receiver));
    await start(replacesOnce);
    await send();
    await Promise.all([happens('ship'), happens('audit')]);
  });
});

test.each(SHAPES)('a job replaces itself with %s although the ACL forbids marks', async (_, shape) => {
  const own = await startServer();
  const patterns = ['~[^c]*', '~checkpoint:*', '~celery', '~celery[^a]*', '~celeriac:[^s]*', '~celeriac:s[^e]*'];
  await testPort(own.url).command('ACL', 'SETUSER', 'default', 'resetkeys', ...patterns);
  openClient(own.url);
  await start((task) => task.replace(shape(note)));
  await (await send()).get();
  expect([count('pay'), count('ship')]).toEqual([1, 1]);
  await expect(client.broker.command('GET', 'celeriac:sent:retry:')).rejects.toThrow('NOPERM');
});

test.each(['retryOnWorkerLost', 'rejectOnWorkerLost'])(
  'a job with %s does not start over if only its process in pool prefork dies',
  async (option) => {
    const app = join(import.meta.dirname, '../../../fixtures/apps/replacing-job.mjs');
    await startWorker({ broker: url }, { app, args: ['-P', 'prefork', '-c', '1'] });
    await client.sendTask(option, { taskId: ID });
    await until('the replacement', () => client.broker.command('LLEN', 'later'));
    await drained();
    expect([await client.broker.command('GET', 'paid'), await client.broker.command('LLEN', 'later')]).toEqual([
      '1',
      1,
    ]);
  },
);
