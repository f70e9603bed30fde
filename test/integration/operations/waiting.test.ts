/** Paging through and searching the tasks that wait, while the queue changes. No worker runs. */
import { beforeEach, expect, test } from '@jest/globals';
import type { WaitingQuery } from '../../../src/operations/waiting/waiting-list.ts';
import { Celeriac } from '../../../src/index.ts';
import { PACES } from '../../../src/manager/command-budget.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let url: string;
let app: Celeriac;

beforeEach(() => {
  url = redis.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, celeriacSecretNames: ['iban'] }));
});

const range = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, i) => `t${from + i}`);
const send = async (ids: readonly string[], name = 'mail', more = {}): Promise<void> => {
  await app.sendTask(name, { taskId: ids[0] as string, ...more });
  await Promise.all(ids.slice(1).map((taskId) => app.sendTask(name, { taskId, ...more })));
};
const idsOf = async (query: WaitingQuery) => (await app.control.listWaiting(query)).tasks.map(({ id }) => id);
const pop = (count: number) => app.broker.command('RPOP', 'celery', count) as Promise<string[]>;
const park = async (key: string, wait: number): Promise<string> =>
  (await app.sendTask('later', { debounce: { key, wait } })).id;

test('listWaiting pages through scheduled tasks by ETA, then queued tasks by priority and age', async () => {
  await send(range(2, 5), 'mail', { priority: 9 });
  await send(range(0, 2));
  const [second, first] = [await park('a', 900), await park('b', 600)];
  const seen: unknown[] = [];
  let cursor: string | undefined;
  do {
    const page = await app.control.listWaiting({ limit: 1, cursor });
    expect(page).toMatchObject({ tasks: [{ queue: 'celery' }], stoppedEarly: false });
    seen.push(...page.tasks.map(({ id, state, ahead, canStart }) => [id, state, ahead, canStart]));
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
  expect(seen).toEqual([
    [first, 'scheduled', null, true],
    [second, 'scheduled', null, true],
    ...range(0, 5).map((id, ahead) => [id, 'queued', ahead, false]),
  ]);
  expect(await idsOf({ state: 'scheduled' })).toEqual([first, second]);
  await expect(app.control.listWaiting({ cursor: 'bm9uZQ' })).rejects.toThrow('the cursor is invalid');
});

test('listWaiting neither skips nor repeats a task if the queue changes between pages', async () => {
  await send(range(0, 2000));
  const { nextCursor } = await app.control.listWaiting({ limit: 1500 });
  const next = () => idsOf({ cursor: nextCursor as string, limit: 3 });
  const taken = await pop(1200);
  await send(['new']);
  expect(await next()).toEqual(range(1500, 1503));
  await app.broker.command('RPUSH', 'celery', ...taken.toReversed(), ...taken.slice(0, 5));
  expect(await next()).toEqual(range(1500, 1503));
  await pop(1605);
  expect(await next()).toEqual(range(1600, 1603));
});

test('a search of waiting tasks that times out sets stoppedEarly, and continues from its cursor', async () => {
  await send(range(0, 1200));
  await send(['wanted'], 'mail', { args: ['Zoë "Z" O\'Neil'], queue: 'other' });
  const pages = [];
  let cursor: string | undefined;
  do {
    pages.push(await app.control.listWaiting({ search: 'ZOË "z', timeout: 0, cursor }));
    cursor = pages.at(-1)?.nextCursor ?? undefined;
  } while (cursor !== undefined);
  expect(pages[0]).toMatchObject({ tasks: [], stoppedEarly: true });
  expect(pages.at(-1)).toMatchObject({ tasks: [{ id: 'wanted', queue: 'other' }], stoppedEarly: false });
  expect(pages.reduce((sum, { scanned }) => sum + scanned, 0)).toBe(1201);
  expect(await idsOf({ name: 'm[ab]i*', queue: 'other' })).toEqual(['wanted']);
});

test('listWaiting neither shows nor searches secret and hidden arguments', async () => {
  await send(['masked'], 'pay', { kwargs: { user: 'ann', password: 'hunter2', iban: 'DE89' } });
  await send(['custom'], 'pay', { args: ['4111'], argsrepr: '(<card>,)' });
  await send(['long'], 'pay', { args: [`${'x'.repeat(300_000)}tail`] });
  expect((await app.control.listWaiting()).tasks).toMatchObject([
    { kwargs: "{'user': 'ann', 'password': '********', 'iban': '********'}", isTruncated: false },
    { args: '(<card>,)', isTruncated: false },
    { id: 'long', isTruncated: true },
  ]);
  for (const search of ['hunter2', 'DE89', '4111']) expect(await idsOf({ search })).toEqual([]);
  expect(await idsOf({ search: 'ann' })).toEqual(['masked']);

  await app.close();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, celeriacHideArguments: true }));
  expect((await app.control.listWaiting({ limit: 1 })).tasks).toMatchObject([{ args: null, kwargs: null }]);
  expect(await idsOf({ search: 'ann' })).toEqual([]);
});

test('a sample of waiting tasks is drawn from the whole queue, and a short queue is counted exactly', async () => {
  await send(range(0, 3), 'old');
  await app.broker.command('LPUSH', 'celery', 'not a message');
  expect(await app.control.sampleQueue('celery')).toEqual({
    ...{ total: 4, sampled: 4, isSample: false },
    names: [
      { name: 'old', count: 3, share: 0.75 },
      { name: null, count: 1, share: 0.25 },
    ],
  });
  await pop(4);
  await send(range(0, 500), 'old');
  await send(range(0, 1500), 'new', { priority: 6 });
  expect(await app.control.sampleQueue('celery')).toMatchObject({
    ...{ total: 2000, sampled: 500, isSample: true },
    names: [
      { name: 'new', share: 0.75 },
      { name: 'old', share: 0.25 },
    ],
  });
});

test('listWaiting includes unreadable and abandoned messages, and can filter by them', async () => {
  await send(['old', 'recent', 'queued']);
  const now = Date.now() / 1000;
  for (const [at, raw] of (await pop(2)).entries()) {
    const message = JSON.parse(raw) as { properties: { delivery_tag: string } };
    const tag = message.properties.delivery_tag;
    await app.broker.command('HSET', 'unacked', tag, JSON.stringify([message, '', 'celery']));
    await app.broker.command('ZADD', 'unacked_index', at === 0 ? now - 7200 : now, tag);
  }
  await app.broker.command('LPUSH', 'celery', 'not a message');
  expect(await idsOf({})).toEqual(['old', 'recent', 'queued', null]);
  expect(await idsOf({ problem: 'abandoned' })).toEqual(['old']);
  expect((await app.control.listWaiting({ problem: 'unreadable' })).tasks).toMatchObject([
    { id: null, name: null, args: null, state: 'queued', ahead: 1 },
  ]);
});

test('listWaiting marks an expired task as expired, but not a revoked one', async () => {
  await send(['expired'], 'mail', { expires: new Date(Date.now() - 1000) });
  await send(['valid', 'revoked'], 'mail', { expires: 3600 });
  await app.control.revokeWaiting(['revoked']);
  expect((await app.control.listWaiting()).tasks.map(({ isExpired }) => isExpired)).toEqual([true, false, false]);
});

test('revoking changes only the expiry time of the selected messages', async () => {
  await send(range(0, 4), 'mail', { args: ['é'.repeat(100_000)] });
  const messages = async () => (await app.broker.command('LRANGE', 'celery', 0, -1)) as string[];
  const before = await messages();
  const { nextCursor } = await app.control.listWaiting({ limit: 3 });
  expect(await app.control.revokeWaiting(['t1', 't2', 'gone'])).toEqual({ found: ['t1', 't2'], notFound: ['gone'] });
  const expired = (raw: string): string => raw.replace('"expires": null', '"expires": "2000-01-01T00:00:00+00:00"');
  expect(await messages()).toEqual(before.map((raw, i) => (i === 1 || i === 2 ? expired(raw) : raw)));
  expect((await app.control.listWaiting()).tasks.map(({ isRevoked }) => isRevoked)).toEqual([false, true, true, false]);
  expect(await idsOf({ cursor: nextCursor as string })).toEqual(['t3']);
  await expect(app.control.revokeWaiting('t0' as never)).rejects.toThrow('needs an array of task ids');
});

test.each(['/history/revoke', '/waiting/revoke'])(
  'POST %s marks queued messages as expired, so that workers that start later discard them',
  async (path) => {
    await send(range(0, 600));
    await send(['elsewhere'], 'mail', { queue: 'unserved' });
    const api = await startJobApi(url);
    const ids = [...range(1, 600), 'elsewhere'];
    const { body } = await api.ask(keyOf('root'), 'POST', path, { ids });
    expect(body['message']).toBe('600 tasks revoked.');
    const unexpired = async (): Promise<string[]> => {
      const lists = await Promise.all(['celery', 'unserved'].map((key) => app.broker.command('LRANGE', key, 0, -1)));
      return (lists.flat() as string[]).filter((raw) => !raw.includes('"expires": "2000-'));
    };
    await until('the messages to expire', async () => (await unexpired()).length <= 1);
    expect(await unexpired()).toEqual([expect.stringContaining('"id": "t0"')]);
  },
);

test('concurrent startWaiting calls queue a task once, and a revoked task cannot be started', async () => {
  await send(['first']);
  const [id, revoked] = [await park('a', 600), await park('b', 600)];
  const reports = await Promise.all([1, 2, 3].map(() => app.control.startWaiting(id, { queue: 'celery' })));
  expect(reports.filter((report) => report !== null)).toEqual([{ queue: 'celery', isPaused: false }]);
  expect(await idsOf({ state: 'queued' })).toEqual([id, 'first']);
  await app.control.revoke(revoked);
  await expect(app.control.startWaiting(revoked)).rejects.toThrow('it was revoked');
});

test("a task that an admin sends goes to the queue in the task's options, unless another is given", async () => {
  const api = await startJobApi(url, {}, (own) => void own.task('resize', { queue: 'images' }, () => null));
  const bodies = [{ name: 'resize' }, { name: 'resize', queue: 'urgent' }];
  await Promise.all(bodies.map((body) => api.ask(keyOf('root'), 'POST', '/cluster/send-task', body)));
  const { body } = await api.ask(keyOf('vera'), 'GET', '/waiting');
  expect(body['tasks']).toMatchObject([{ queue: 'images' }, { queue: 'urgent' }]);
});

test('on a large database, /waiting reuses its scan and says so, and a search finds a new queue at once', async () => {
  const api = await startJobApi(url);
  const list = async (query = '') => (await api.ask(keyOf('vera'), 'GET', `/waiting${query}`)).body;
  await send(['old'], 'mail', { queue: 'first' });
  expect(await list()).toMatchObject({ tasks: [{ id: 'old' }], may_miss_new_queues: false });
  await app.broker.command('MSET', ...range(0, 5000).flatMap((key) => [key, '']));
  const pace = { ...PACES.requestedQueueScan };
  onCleanup(() => Object.assign(PACES.requestedQueueScan, pace));
  Object.assign(PACES.requestedQueueScan, { minPauseMs: 3_600_000 });
  await list();
  await send(['new'], 'sms', { queue: 'second' });
  expect(await list()).toMatchObject({ tasks: [{ id: 'old' }], may_miss_new_queues: true });
  for (const query of ['?search=new', '?name=sms', '?queue=second'])
    expect(await list(query)).toMatchObject({ tasks: [{ id: 'new' }], may_miss_new_queues: false });
  Object.assign(PACES.requestedQueueScan, { minPauseMs: 0, msPerCommand: 0 });
  expect(await list()).toMatchObject({ tasks: [{ id: 'old' }, { id: 'new' }] });
});
