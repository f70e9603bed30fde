/** What a worker does about the commands and the peers that it has missed while it was disconnected. */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { STANDARD_KEYS as keys } from '../../../src/features/jobs/store/format/keys.ts';
import { RedisLink } from '../../../src/redis/connection/link.ts';
import { ForeignTasks } from '../../../src/worker/peers/foreign-tasks.ts';
import { TaskDiscovery } from '../../../src/worker/peers/task-discovery.ts';
import { testPort } from '../../support/channel.ts';
import { TestCluster } from '../../support/cluster.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { STAGES_APP } from '../../support/job-stages.ts';
import { startWorker } from '../../support/processes.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { ask, startSentinel, startServer } from '../../support/redis.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../support/worker.ts';

const server = useRedis();

/** Keeps the worker's subscriber from connecting again until `action` has ended. Its other connections stay. */
async function whileDeaf(proxy: Proxy, url: string, action: () => Promise<unknown>): Promise<void> {
  const subscribing = proxy.hold('command', named('SUBSCRIBE'));
  await testPort(url).command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  const held = await subscribing;
  await action();
  held.pass();
}

describe.each(['async', 'prefork'])('in pool %s, after a reconnect of the subscriber', (pool) => {
  let url: string;
  let proxy: Proxy;
  let shop: ReturnType<typeof openShop>;
  let output: () => string;
  beforeAll(async () => {
    url = server.freshDb();
    [proxy, shop] = [await Proxy.start(url), openShop(url)];
    const worker = await startWorker({ broker: proxy.url }, { app: STAGES_APP, args: ['-P', pool, '-c', '1'] });
    output = () => worker.output();
  });
  const redis = (name: string, ...args: (string | number)[]) => shop.app.broker.command(name, ...args);

  /** The job holds at its third row, without a pause point. */
  async function holdingJob(): Promise<string> {
    const id = randomUUID();
    const link = shop.app.signature('follow', { args: [id], immutable: true });
    await shop.app.sendTask('import', { args: [id, 'hold'], taskId: id, link });
    await until('the job to hold', () => redis('EXISTS', `visits:${id}`));
    return id;
  }

  async function expectTerminated(id: string, name = id): Promise<void> {
    await until('the job to end', () => redis('HEXISTS', keys.record(id), 'ended'));
    expect(await shop.jobs.getJob(id)).toMatchObject({ status: 'cancelled', state: 'REVOKED' });
    expect(await redis('LRANGE', `rows:${name}`, 0, -1)).toEqual(['0', '1']);
  }

  test('a job that was cancelled meanwhile is terminated', async () => {
    const id = await holdingJob();
    await whileDeaf(proxy, url, () => shop.jobs.cancelJob(id));
    await expectTerminated(id);
  });

  test('a job that was terminated meanwhile is cancelled', async () => {
    const id = await holdingJob();
    await whileDeaf(proxy, url, () => shop.app.control.terminate(id));
    await expectTerminated(id);
  });

  test('a resumed job that was cancelled by its first id is terminated', async () => {
    const id = randomUUID();
    await redis('SET', keys.pause(id), 1);
    await shop.app.sendTask('import', { args: [id, 'hold'], taskId: id });
    await until('the pause', async () => String(await redis('GET', keys.meta(id))).includes('paused_at'));
    const next = await shop.jobs.resumeJob(id);
    await until('the job to hold', () => redis('EXISTS', `visits:${id}`));
    await whileDeaf(proxy, url, () => shop.jobs.cancelJob(id));
    await expectTerminated(next, id);
    await shop.reaches(id, 'cancelled');
  });

  test('a job that an older Python manager has paused by a revoke is not terminated', async () => {
    const id = await holdingJob();
    await whileDeaf(proxy, url, async () => {
      await shop.app.control.revoke(id);
      await redis('SET', keys.legacyMeta(id), JSON.stringify({ paused: true }));
    });
    await until('the check', () => output().includes(`[${id}] is revoked, but still runs`));
    await redis('SET', `go:${id}`, 1);
    await until('the third row', async () => Number(await redis('LLEN', `rows:${id}`)) >= 3);
    expect(output()).not.toContain(`Terminating ${id}`);
  });
});

describe('a plain task, after a reconnect of the subscriber', () => {
  let url: string;
  let proxy: Proxy;
  let app: ReturnType<typeof openShop>['app'];
  let output: () => string;
  beforeAll(async () => {
    url = server.freshDb();
    [proxy, { app }] = [await Proxy.start(url), openShop(url)];
    const args = ['-P', 'prefork', '-c', '1', '-n', 'deaf@test'];
    const worker = await startWorker({ broker: proxy.url }, { args, settings: QUICK_DISCOVERY });
    output = () => worker.output();
  });

  async function send(taskId = randomUUID()) {
    const gate = closedGate();
    const signature = app.signature('tasks.gated', { args: [gate.path], taskId }).stamp({ order: taskId });
    const result = await signature.applyAsync();
    return { id: taskId, gate, result, begun: () => until('the task to start', () => gate.hasBegun()) };
  }

  async function expectTerminated({ result }: Awaited<ReturnType<typeof send>>): Promise<void> {
    await until('the task to end', () => result.ready());
    await expect(result.get()).rejects.toThrow('terminated');
  }

  /** The worker warns of a plain revoke once it has applied the terminates. */
  async function expectSpared({ id, gate, result }: Awaited<ReturnType<typeof send>>, miss: () => Promise<unknown>) {
    await whileDeaf(proxy, url, () => miss().then(() => result.revoke()));
    await until('the check', () => output().includes(`[${id}] is revoked, but still runs`));
    gate.open();
    await until('the task to finish', async () => (await result.state()) === 'SUCCESS');
  }

  test.each<[string, (id: string) => Promise<unknown>]>([
    ['id', (id) => app.control.terminate(['other', id])],
    ['stamp', (id) => app.control.revokeByStampedHeaders({ order: ['other', id] }, { terminate: true })],
    ['destination', (id) => app.control.terminate(id, { destination: ['deaf@test'] })],
    ['pattern', (id) => app.control.broadcast('terminate', { task_id: id, signal: 'TERM' }, { pattern: 'deaf@*' })],
  ])('is stopped by a missed terminate by %s', async (_kind, terminate) => {
    const task = await send();
    await task.begun();
    await whileDeaf(proxy, url, () => terminate(task.id));
    await expectTerminated(task);
  });

  test('gets the signal of the missed terminate', async () => {
    const task = await send();
    await task.begun();
    await whileDeaf(proxy, url, () => app.control.terminate(task.id, { signal: 'SIGKILL' }));
    await expectTerminated(task);
    await until('the log line', () => output().includes(`Terminating ${task.id} (9)`));
  });

  test('is stopped if it was prefetched at the terminate, and has started since', async () => {
    const first = await send();
    await first.begun();
    const task = await send();
    await until('the prefetch', async () => JSON.stringify(await app.control.inspect().reserved()).includes(task.id));
    await whileDeaf(proxy, url, async () => {
      await app.control.terminate(task.id, { destination: ['deaf@test'] });
      first.gate.open();
      await task.begun();
    });
    await expectTerminated(task);
  });

  test('is stopped by a terminate that was not stored by its sender, if another worker has heard it', async () => {
    const python = openShop(url, { celeriac_revoked_store: false }).app;
    const task = await send();
    await task.begun();
    await whileDeaf(proxy, url, async () => {
      await startWorker({ broker: url }, { args: ['-Q', 'elsewhere', '-n', 'other@test'] });
      await python.control.terminate(task.id, { destination: ['deaf@test'] });
      await until('the other worker to store it', async () =>
        String(await app.broker.command('ZRANGE', 'celeriac:terminates', 0, -1)).includes(task.id),
      );
    });
    await expectTerminated(task);
  });

  test('goes on if the terminate was for other workers, or was refused', async () => {
    const task = await send();
    await task.begun();
    await expectSpared(task, async () => {
      await app.control.terminate(task.id, { destination: ['other@test'] });
      await app.control.terminate(task.id, { pattern: 'other@*' });
      await app.control.revokeByStampedHeaders({ tenant: task.id }, { terminate: true });
      await openShop(url, { control_exchange: 'other' }).app.control.terminate(task.id);
      await expect(app.control.terminate(task.id, { timeout: -1 })).rejects.toThrow(TypeError);
      await app.broker.command('ZADD', 'celeriac:terminates', Date.now() / 1000, 'no JSON');
    });
  });

  test('goes on if it is a later run under a terminated id', async () => {
    const [id, blocker] = [randomUUID(), await send()];
    await blocker.begun();
    let task!: Awaited<ReturnType<typeof send>>;
    await whileDeaf(proxy, url, async () => {
      await app.control.terminate(id, { destination: ['deaf@test'] });
      task = await send(id);
      blocker.gate.open();
      await task.begun();
    });
    await expectSpared(task, () => Promise.resolve());
  });
});

test('a task that a starting worker runs before it has subscribed is stopped by a terminate of that time', async () => {
  const url = server.freshDb();
  const [proxy, { app }, gate] = [await Proxy.start(url), openShop(url), closedGate()];
  const subscribing = proxy.hold('command', (words) => named('SUBSCRIBE')(words) && words.join().includes('pidbox'));
  const result = await app.sendTask('tasks.gated', { args: [gate.path] });
  const starting = startWorker({ broker: proxy.url });
  const held = await subscribing;
  await until('the task to start', () => gate.hasBegun());
  await result.revoke({ terminate: true });
  held.pass();
  await starting;
  await expect(result.get({ timeout: 60 })).rejects.toThrow('terminated');
});

test('stored terminates expire and are capped, like revokes', async () => {
  const { app } = openShop(server.freshDb(), { worker_revokes_max: 2 });
  const stored = async () => (await app.broker.command('ZRANGE', 'celeriac:terminates', 0, -1)) as string[];
  await app.broker.command('ZADD', 'celeriac:terminates', Date.now() / 1000 - 10_802, 'expired');
  await app.control.terminate('first');
  expect(await stored()).toEqual([expect.stringContaining('first')]);
  await app.control.terminate(['second', 'third']);
  expect(await stored()).toEqual([expect.stringContaining('second'), expect.stringContaining('third')]);
  expect(await app.broker.command('ZSCORE', 'celeriac:expiry', 'celeriac:terminates')).not.toBeNull();
});

test('a plain task whose revoke was missed finishes, with one warning', async () => {
  const url = server.freshDb();
  const [proxy, { app }, gate] = [await Proxy.start(url), openShop(url), closedGate()];
  const worker = await startWorker({ broker: proxy.url });
  const warnings = () => worker.output().match(/WARN.*is revoked, but still runs/gu) ?? [];
  const result = await app.sendTask('tasks.gated', { args: [gate.path] });
  await until('the task to start', () => gate.hasBegun());
  await whileDeaf(proxy, url, () => result.revoke());
  await until('the warning', () => warnings().length > 0);
  await whileDeaf(proxy, url, () => Promise.resolve());
  await until('a reply', async () => (await app.control.ping({ limit: 1 })).length > 0);
  gate.open();
  await until('the task to finish', async () => (await result.state()) === 'SUCCESS');
  expect(warnings()).toHaveLength(1);
});

test.each(['a wrong password', 'failing credentials'])(
  'with %s, the subscriber retries often, and logs nothing for each attempt',
  async (fault) => {
    const url = server.freshDb();
    const redis = testPort(url);
    await redis.command('ACL', 'SETUSER', 'worker', 'reset', 'on', '>right', '~*', '&*', '+@all');
    onCleanup(() => redis.command('ACL', 'DELUSER', 'worker'));
    let attempts: number | null = null;
    const credentials = () => {
      if (attempts === null) return { username: 'worker', password: 'right' };
      attempts += 1;
      if (fault === 'failing credentials') throw new Error(`request ${attempts} has failed`);
      return { username: 'worker', password: 'wrong' };
    };
    const { app, lines, start } = openShop(url, { celeriac_broker_credentials: credentials });
    await start();
    await until('a reply', async () => (await openShop(url).app.control.ping({ limit: 1 })).length > 0);
    const before = lines.length;
    attempts = 0;
    await redis.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
    // With Celery's delays, these attempts would take three minutes.
    await until('many attempts', () => Number(attempts) >= 13);
    expect(withoutStalls(lines.slice(before)).filter((line) => !line.startsWith('DEBUG')).length).toBeLessThanOrEqual(
      2,
    );
    attempts = null;
    await until('a reply', async () => (await app.control.ping({ limit: 1 })).length > 0);
  },
);

const HASH_TAG = { global_keyprefix: '{celery}:' };
const independent = async () => (await Promise.all([startServer([]), startServer([])])).map(({ url }) => url);

/** Each returns the URLs of the broker, and those of its servers with data. */
const BROKERS = {
  'independent servers': () => independent().then((urls) => [urls, urls, {}]),
  'independent servers with a hash tag': () => independent().then((urls) => [urls, urls, HASH_TAG]),
  'nodes of a cluster': async () => {
    const urls = (await TestCluster.start(2, 0)).nodes.map(({ url }) => url);
    return [urls, urls, HASH_TAG];
  },
  Sentinels: async () => {
    const { port, url } = await startServer([]);
    const sentinels = await Promise.all([1, 2].map(() => startSentinel([`sentinel monitor main 127.0.0.1 ${port} 2`])));
    return [sentinels.map((each) => `sentinel://127.0.0.1:${each.port}/0`), [url], { master_name: 'main' }];
  },
} satisfies Record<string, () => Promise<[broker: string[], servers: string[], options: object]>>;

test.each(Object.keys(BROKERS) as (keyof typeof BROKERS)[])(
  'with URLs of two %s, the subscriber backs off in steps of 100 ms',
  async (kind) => {
    const [urls, servers, options] = await BROKERS[kind]();
    let isFailing = false;
    const { start } = openShop(urls.join(';'), {
      resultBackend: undefined,
      broker_transport_options: options,
      celeriac_broker_credentials: () =>
        isFailing ? Promise.reject(new Error('no token')) : { username: 'default', password: 'any' },
    });
    const connects = jest.spyOn(RedisLink.prototype, 'connect');
    onCleanup(() => jest.restoreAllMocks());
    await start();
    // Only the subscriber's delays count. A connection that the worker opens later fails too, with Celery's delays.
    const subscriber = (connects.mock.contexts as RedisLink[]).find(({ client }) => client.condition?.subscriber);
    const delays: number[] = [];
    subscriber?.on('retrying', (delayMs) => delays.push(delayMs));
    onCleanup(() => (isFailing = false));
    isFailing = true;
    for (const url of servers)
      await ask(Number(new URL(url).port), '127.0.0.1', [['CLIENT', 'KILL', 'TYPE', 'pubsub']]);
    // The first delay is only jitter, of up to 50 ms. To the next one, the jitter adds up to a quarter.
    const step = () => delays.find((ms) => ms > 50);
    await until('the second delay', step);
    expect(Math.floor(Number(step()) / 100)).toBe(1);
  },
);

test("after Redis has restarted empty, a worker that reconnects first leaves a peer's task for that peer", async () => {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const [first, peer] = [openShop(proxy.url), openShop(url)];
  const graces = jest.spyOn(ForeignTasks.prototype, 'startGrace');
  const queries = jest.spyOn(TaskDiscovery.prototype, 'discover');
  onCleanup(() => jest.restoreAllMocks());
  await first.start();
  expect(graces.mock.calls).toEqual([[15]]);
  // This ends the grace period of the start.
  (graces.mock.contexts[0] as ForeignTasks).startGrace(0);
  await expect(resultOf(peer.app.sendTask('theirs'))).rejects.toThrow('theirs');

  proxy.refuse(true);
  await testPort(url).command('FLUSHDB');
  proxy.refuse(false);
  await until('the reconnect', () => graces.mock.calls.length === 4);
  expect(graces.mock.calls.slice(2)).toEqual([[Infinity], [45]]);
  const before = queries.mock.calls.length;
  const result = await peer.app.sendTask('theirs');
  await until('two queries for the task', () => queries.mock.calls.length >= before + 2);
  peer.app.task('theirs', () => 'done');
  await testWorker(peer.app, { nodename: 'peer@h' }).start();
  expect(await result.get({ timeout: 60 })).toBe('done');
});
