/** A send that celeriac repeats after a lost reply is applied once. */
import { beforeEach, expect, test } from '@jest/globals';
import { EntrySender } from '../../../src/beat/send.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, chain, chord, JobManager, schedule } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { named, Proxy, pushes, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;

async function use(database: string): Promise<void> {
  url = database;
  redis = testPort(url);
  proxy = await Proxy.start(url);
}

beforeEach(() => use(server.freshDb()));

const useOwnServer = async (): Promise<void> => use(`${(await startServer()).url}/0`);

function client(settings: Settings = {}): Celeriac {
  const app = autoClose(
    new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: url, brokerConnectionTimeout: 60, ...settings }),
  );
  app.configure({ logger: keepingLogger() });
  app.task('unique', { unique: { by: 'key' } }, (key: string) => key);
  return app;
}

async function idsIn(queue = 'celery'): Promise<string[]> {
  const texts = (await redis.command('LRANGE', queue, 0, -1)) as string[];
  return texts.map((text) => (JSON.parse(text) as { headers: { id: string } }).headers.id).toReversed();
}

async function sendMany(app: Celeriac, count: number): Promise<string[]> {
  return (await Promise.all(Array.from({ length: count }, () => app.sendTask('plain')))).map(({ id }) => id);
}

const marks = async (): Promise<string[]> => (await redis.command('KEYS', 'celeriac:sent:*')) as string[];
const anySend: Matcher = (command) => command.some((word) => word.startsWith('celeriac:sent:'));

test.each(['command', 'reply'] as const)(
  'several batches are queued once and in order after a lost Redis %s',
  async (instant) => {
    const [ids] = await Promise.all([sendMany(client(), 1100), proxy.lose(instant, pushes())]);
    expect(await idsIn()).toEqual(ids);
  },
);

test.each(['plain', 'unique'])(
  'if a batch of %s calls is resent after a lost reply, only the call that Redis refused fails, and the others are queued once',
  async (name) => {
    const app = client();
    const send = (queue: string): Promise<unknown> => app.sendTask(name, { args: ['key'], queue });
    for (const queue of ['celery', 'no-list']) await send(queue);
    await redis.command('SET', 'no-list', '');
    const [sent] = await Promise.all([
      Promise.allSettled(['celery', 'no-list', 'celery'].map(send)),
      proxy.lose('reply', anySend),
    ]);
    expect(sent).toMatchObject([{ status: 'fulfilled' }, { reason: { reply: 'WRONGTYPE' } }, { status: 'fulfilled' }]);
    expect(await idsIn()).toHaveLength(3);
  },
);

test('a debounced call that is resent after a lost reply is not stored again if it has run meanwhile', async () => {
  const holding = proxy.hold('reply', anySend);
  const sent = client().sendTask('plain', { debounce: { key: 'a', wait: 60 } });
  const held = await holding;
  expect(await redis.command('DEL', 'unacked', 'celeriac:debounce:plain:a')).toBe(2);
  held.cut();
  await sent;
  expect(await redis.command('HLEN', 'unacked')).toBe(0);
});

test('consecutive sends share one deduplication key, which stops a replayed send and is deleted when the app closes', async () => {
  const app = client();
  const holding = proxy.hold('reply', pushes());
  void holding.then((held) => held.pass());
  for (let i = 0; i < 20; i += 1) await app.sendTask('plain');
  await redis.command('EVALSHA', ...(await holding).command.slice(1));
  expect(await idsIn()).toHaveLength(20);
  const [mark = '', ...others] = await marks();
  expect(others).toEqual([]);
  expect(await redis.command('TTL', mark)).toBeGreaterThan(3000);
  await app.close();
  expect(await marks()).toEqual([]);
});

test("a retry, a chain's next task and a chord's body each run once, even if a lost connection repeats their sends", async () => {
  const app = client();
  const runs: string[] = [];
  const step = app.task('step', { bind: true }, (task, label: string) => {
    runs.push(label);
    if (label === 'a' && task.request.retries === 0) throw task.retry({ countdown: 0 });
  });
  const result = await chain(step.si('a'), chord([step.si('b'), step.si('c')], step.si('d'))).applyAsync();
  const losses = ['"retries": 1', "'b'", "'d'"].map((text) => proxy.lose('reply', pushes(text)));
  await testWorker(app, { concurrency: 1 }).start();
  await Promise.all([...losses, result.get({ timeout: 60 })]);
  // This call is queued behind any repeated send, because it uses the same connection.
  await (await step.delay('e')).get({ timeout: 60 });
  expect(runs).toEqual(['a', 'a', 'b', 'c', 'd', 'e']);
});

test('beat queues a run once in each bound queue if it tries again after an error', async () => {
  const bound = { exchange: 'all', exchange_type: 'topic', routing_key: '#' };
  const app = client({ taskPublishRetry: false, taskQueues: { a: bound, b: bound } });
  for (const queue of ['a', 'b']) await app.sendTask('plain', { queue });
  await redis.command('DEL', 'a', 'b');
  const sender = new EntrySender(app);
  const entry = {
    name: 'often',
    task: 'plain',
    schedule: schedule(1),
    args: [],
    kwargs: {},
    options: { exchange: 'all', routingKey: 'x' },
  };
  const run = sender.begin(0);
  const [isSent] = await Promise.all([sender.send(entry, run), proxy.lose('reply', pushes())]);
  expect([isSent, await sender.send(entry, run)]).toEqual([false, true]);
  expect(await idsIn('a')).toHaveLength(1);
  await sender.send(entry, sender.begin(0));
  expect(new Set(await idsIn('a')).size).toBe(2);
  expect(await idsIn('b')).toEqual(await idsIn('a'));
});

test('a job is queued once if another manager sends it while its creator waits for the reply', async () => {
  const holding = proxy.hold('reply', anySend);
  const created = autoClose(new JobManager(client())).createJob('unique', { args: ['key'], jobId: 'job' });
  const held = await holding;
  // This app does not know that the task is unique, so it uses another script.
  const other = autoClose(new JobManager(autoClose(new Celeriac('other', { brokerUrl: url, resultBackend: url }))));
  await until('the other manager to send the job', async () => {
    await (await other.parts()).sender.ensureSent('job');
    return (await redis.command('HGET', 'celeriac:job:job', 'sent')) === '1';
  });
  held.cut();
  await created;
  expect(await idsIn()).toEqual(['job']);
});

test('a send fails with OOM if Redis is out of memory, and leaves no message or deduplication key', async () => {
  await useOwnServer();
  const app = client();
  const ids = await sendMany(app, 1);
  await redis.command('DEL', ...(await marks()));
  await redis.command('CONFIG', 'SET', 'maxmemory', 1);
  await expect(app.sendTask('plain')).rejects.toMatchObject({ reply: 'OOM' });
  expect([await idsIn(), await marks()]).toEqual([ids, []]);
});

test.each(['~celery ~_kombu* +@all', '~* +@all -get -set'])(
  'a client whose ACL %s forbids deduplication keys still queues all its tasks in order',
  async (rules) => {
    await useOwnServer();
    await redis.command('ACL', 'SETUSER', 'narrow', 'on', '>secret', ...rules.split(' '));
    const app = client({ brokerUrl: url.replace('//', '//narrow:secret@') });
    const ids = [...(await sendMany(app, 400)), ...(await sendMany(app, 2))];
    expect([await idsIn(), await marks()]).toEqual([ids, []]);
  },
);

test('a client that has bound its queue keeps sending when scripts are forbidden', async () => {
  await useOwnServer();
  const app = client();
  const ids = await sendMany(app, 1);
  await redis.command('ACL', 'SETUSER', 'default', '-@scripting');
  ids.push(...(await sendMany(app, 2)), ...(await sendMany(app, 2)));
  expect(await idsIn()).toEqual(ids);
});

test('a send is queued once if its wait for replicas is interrupted or forbidden', async () => {
  await useOwnServer();
  const app = client({ celeriacWaitForReplicas: 1, celeriacWaitForReplicasTimeout: 0.01 });
  const lost = proxy.lose('reply', named('WAIT'));
  await expect(app.sendTask('plain')).rejects.toMatchObject({ reply: 'NOREPLICAS' });
  await lost;
  await redis.command('ACL', 'SETUSER', 'default', '-wait');
  await expect(app.sendTask('plain')).rejects.toMatchObject({ reply: 'NOPERM' });
  expect(await idsIn()).toHaveLength(2);
});
