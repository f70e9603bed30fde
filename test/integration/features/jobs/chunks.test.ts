/** The jobs of one tick share a call of each script, and none of them can harm another. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { aclRule } from '../../../../src/broker/base/error-hints.ts';
import { JobStore } from '../../../../src/features/jobs/store/access/store.ts';
import { END, REGISTER, SET_RUN_FIELDS, START } from '../../../../src/features/jobs/store/access/transition-scripts.ts';
import { JobKeys } from '../../../../src/features/jobs/store/format/keys.ts';
import type { MessageRecord } from '../../../../src/features/jobs/store/format/record.ts';
import { parseRedisTarget } from '../../../../src/redis/address/url.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { wrapPort } from '../../../../src/redis/base/wrap-port.ts';
import { openRedis } from '../../../../src/redis/connection/connection.ts';
import { waitingForReplicas } from '../../../../src/redis/connection/replicas.ts';
import { Credit } from '../../../../src/redis/memory/credit.ts';
import { withOverdraft } from '../../../../src/redis/memory/overdraft.ts';
import { testPort } from '../../../support/channel.ts';
import { TestCluster } from '../../../support/cluster.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';

const PREFIX = '{shop}:';
const IDS = ['a', 'b', 'c'];
const RUNNER = { instance: 'one', worker: 'w', acksLate: true };
const ENDING = { status: 'completed', startedAt: null, completedAt: '2027-01-01T00:00:00+00:00' } as const;
const keys = new JobKeys({ prefix: PREFIX });
const server = useRedis();

const messageOf = (id: string, args: unknown[] = []) =>
  ({ task: 'work', args, kwargs: {}, headers: { metadata: { user_id: `user of ${id}` } } }) as unknown as MessageRecord;

/** Returns a store, and the names of the scripts that it calls. */
function storeOn(redis: RedisPort): { store: JobStore; sent: string[] } {
  const sent: string[] = [];
  const noting =
    (method: 'run' | 'runBuffers'): RedisPort['run'] =>
    (script, ...call) => {
      sent.push(script.name);
      return redis[method](script, ...call);
    };
  const port = wrapPort(redis, {
    run: noting('run'),
    runBuffers: noting('runBuffers'),
    command: (...command) => redis.command(...command),
    pipeline: (commands) => redis.pipeline(commands),
    transaction: (commands) => redis.transaction(commands),
  });
  return { store: new JobStore(port, keys), sent };
}

const register = ({ transitions }: JobStore, id: string, args?: unknown[]) =>
  transitions.registerIfNew(id, { message: messageOf(id, args), isComplete: true, etaMs: null });

/** Leads a job from its arrival to its end. Returns `completed`, or the code of Redis' error. */
async function live(store: JobStore, id: string): Promise<string> {
  try {
    const { known } = await register(store, id);
    const start = await store.transitions.start(id, known, messageOf(id), () => RUNNER);
    await store.setRunFields(id, '', { endMark: 'finished' }, true);
    await store.transitions.end(id, ENDING, start.known);
    return 'completed';
  } catch (error) {
    return (error as { reply: string }).reply;
  }
}

const liveAll = (store: JobStore, ids = IDS) => Promise.all(ids.map((id) => live(store, id)));
const members = (redis: RedisPort, set: string) => redis.command('ZRANGE', set, 0, -1) as Promise<string[]>;
const withStatus = async (redis: RedisPort, status: string) =>
  (await members(redis, keys.index('status', status))).toSorted();
const EACH_SCRIPT = [REGISTER, START, SET_RUN_FIELDS, END].map(({ name }) => name);

test('jobs that live side by side share one call of each script, and each gets its own data', async () => {
  const redis = testPort(server.freshDb());
  const { store, sent } = storeOn(redis);
  const ids = ['a', 'größe', '注文😀'];
  await liveAll(store, ids);
  expect(sent).toEqual(EACH_SCRIPT);
  expect(await withStatus(redis, 'completed')).toEqual(ids);
  expect(await redis.command('EXISTS', keys.index('kept'), keys.index('status', 'running'))).toBe(0);
  for (const id of ids) {
    const { meta, record } = await store.readOne(id);
    expect([meta?.user_id, meta?.status, record?.hasEnded]).toEqual([`user of ${id}`, 'completed', true]);
    expect(await members(redis, keys.index('user', `user of ${id}`))).toEqual([id]);
    expect(await redis.command('TTL', keys.record(id))).toBeGreaterThan(0);
  }
});

test('a start gives each job of a chunk its own answer, and keeps only the started ones', async () => {
  const redis = testPort(server.freshDb());
  const { store } = storeOn(redis);
  const ids = ['plain', 'paused', 'with steps', 'cancelled', 'resumed'];
  const jobs = await Promise.all(ids.map(async (id) => ({ id, known: (await register(store, id)).known })));
  await redis.command('SET', keys.pause('paused'), '1');
  await redis.pipeline([
    ['HSET', keys.results('with steps'), 'field', '1'],
    ['EXPIRE', keys.results('with steps'), 60],
    ['SET', keys.meta('cancelled'), '{"status": "cancelled"}'],
    ['HSET', keys.record('resumed'), 'resumed_as', 'next'],
  ]);
  const starts = await Promise.all(
    jobs.map(({ id, known }) => store.transitions.start(id, known, messageOf(id), () => RUNNER)),
  );
  const answers = starts.map(({ result, isBlank }) => (isBlank === true ? 'blank' : result));
  expect(answers).toEqual(['blank', 'paused', 'started', 'cancelled', 'resumed']);
  expect(await withStatus(redis, 'running')).toEqual(['plain', 'with steps']);
  expect(await members(redis, keys.index('kept'))).toEqual(['plain', 'with steps']);
  expect(await redis.command('TTL', keys.results('with steps'))).toBe(-1);
});

test.each([
  ['meta', keys.meta('b')],
  ['record', keys.record('b')],
  ["user's index", keys.index('user', 'user of b')],
])("another program's key in place of a job's %s costs only that job, and stays", async (_what, key) => {
  const redis = testPort(server.freshDb());
  await redis.command('RPUSH', key, 'theirs');
  expect(await liveAll(storeOn(redis).store)).toEqual(['completed', 'WRONGTYPE', 'completed']);
  expect(await withStatus(redis, 'completed')).toEqual(['a', 'c']);
  expect(await redis.command('LRANGE', key, 0, -1)).toEqual(['theirs']);
});

test('two calls for one job see each other, so a copy is not registered twice', async () => {
  const { store } = storeOn(testPort(server.freshDb()));
  const [first, , second] = await Promise.all(['a', 'b', 'a'].map((id) => register(store, id)));
  expect([first?.stored, second?.stored?.meta?.status]).toEqual([null, 'pending']);
});

test("a job's call does not overtake its earlier one to join a chunk", async () => {
  const { store, sent } = storeOn(testPort(server.freshDb()));
  const mark = (id: string) => store.setRunFields(id, '', { endMark: 'finished' }, true);
  const end = (id: string) => store.transitions.end(id, ENDING);
  await Promise.all([end('a'), mark('b'), end('b'), mark('c'), end('c')]);
  expect(sent).toEqual([END.name, SET_RUN_FIELDS.name, END.name]);
});

test('a call ends only one job with a large journal, and the next call the others', async () => {
  const redis = testPort(server.freshDb());
  const { store, sent } = storeOn(redis);
  const fields = Array.from({ length: 6000 }, (_, n) => [`item ${n}`, '1']).flat();
  for (const id of ['a', 'b']) await redis.command('HSET', keys.results(id), ...fields);
  await Promise.all(IDS.map((id) => store.transitions.end(id, ENDING)));
  expect(sent).toEqual([END.name, END.name, END.name]);
  expect(await withStatus(redis, 'completed')).toEqual(IDS);
  expect(await redis.command('EXISTS', keys.results('a'), keys.results('b'))).toBe(0);
});

test('a thousand jobs take several calls, and all end', async () => {
  const redis = testPort(server.freshDb());
  const ids = Array.from({ length: 1000 }, (_, n) => `job ${n}`);
  expect(new Set(await liveAll(storeOn(redis).store, ids))).toEqual(new Set(['completed']));
  expect(await withStatus(redis, 'completed')).toEqual(ids.toSorted());
});

test.each([REGISTER, START, SET_RUN_FIELDS, END])('all jobs end if the reply to $name is lost', async (script) => {
  const url = server.freshDb();
  const [redis, proxy] = [testPort(url), await Proxy.start(url)];
  await redis.command('SCRIPT', 'LOAD', script.lua);
  const lost = proxy.lose('reply', calls(script));
  expect(await liveAll(storeOn(testPort(proxy.url)).store)).toEqual(IDS.map(() => 'completed'));
  await lost;
  expect([await withStatus(redis, 'completed'), await members(redis, keys.index('kept'))]).toEqual([IDS, []]);
});

describe('on a cluster with a replica', () => {
  let cluster: TestCluster;

  beforeAll(async () => {
    cluster = await TestCluster.start(1, 1);
  });

  async function portAs(user: string, rule: readonly string[]): Promise<RedisPort> {
    const primary = await cluster.owner(PREFIX);
    await primary.call('FLUSHALL');
    await primary.call('ACL', 'SETUSER', user, 'on', '>secret', ...rule);
    const url = `redis://${user}:secret@127.0.0.1:${primary.port}/0`;
    return autoClose(openRedis(parseRedisTarget(url, { transportOptions: { global_keyprefix: PREFIX } })));
  }

  const documentedRule = aclRule(new BrokerKeys({ globalKeyprefix: PREFIX })).split(' ');

  test('jobs share their calls under the documented ACL, and wait for the replica', async () => {
    const redis = await portAs('worker', documentedRule);
    const { store, sent } = storeOn(waitingForReplicas(redis, { replicas: 1, timeoutMs: 20_000 }));
    await liveAll(store);
    expect([sent, await withStatus(redis, 'completed')]).toEqual([EACH_SCRIPT, IDS]);
  });

  test("an ACL that denies one job's keys costs only that job", async () => {
    const redis = await portAs('narrow', [...documentedRule, 'resetkeys', `~${PREFIX}*[^!]`]);
    expect(await liveAll(storeOn(redis).store, ['a', 'b!', 'c'])).toEqual(['completed', 'NOPERM', 'completed']);
  });

  test('a full Redis refuses a chunk without a trace, and takes the jobs for which there is credit', async () => {
    const redis = await portAs('admin', ['~*', '+@all', '-info']);
    await redis.command('CONFIG', 'SET', 'maxmemory', 1);
    onCleanup(() => redis.command('CONFIG', 'SET', 'maxmemory', 0));
    expect(await liveAll(storeOn(redis).store)).toEqual(['OOM', 'OOM', 'OOM']);
    expect(await redis.command('DBSIZE')).toBe(0);

    const credit = Object.assign(new Credit(), { spend: (_kind: string, bytes: number) => bytes < 1000 });
    const { store } = storeOn(withOverdraft(redis, { credit, kind: 'state' }));
    const large = ['x'.repeat(1500)];
    await Promise.allSettled([register(store, 'a'), register(store, 'b', large), register(store, 'c')]);
    expect(await withStatus(redis, 'pending')).toEqual(['a', 'c']);
  });
});
