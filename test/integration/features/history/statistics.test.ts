/** The storage of statistics and the sampling of queues, with a real Redis and without workers. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { createHash } from 'node:crypto';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { QueueSampler } from '../../../../src/features/history/statistics/queue-sampler.ts';
import { countRun, RUNS_BY_NAME, type Runs } from '../../../../src/features/history/statistics/runs.ts';
import { TableWriter } from '../../../../src/features/history/statistics/table-writer.ts';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';

const DAY_MS = 86_400_000;
const brokerKeys = new BrokerKeys();
const keys = new HistoryKeys(brokerKeys);
const server = useRedis();
let app: Celeriac;
/** One time for all runs of a test, so that they share their buckets even if an hour or a day ends meanwhile. */
let now: number;

beforeEach(() => {
  now = Date.now();
  app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
});

type Run = readonly [name: string, daysAgo: number, seconds: number | 'failed'];

/** Stores runs with a new writer, like a manager that has just taken over. */
async function store(runs: readonly Run[], bytes = 33_554_432): Promise<void> {
  const writer = new TableWriter<Runs>(app.broker, keys, RUNS_BY_NAME, bytes);
  for (const [name, daysAgo, seconds] of runs) {
    const atMs = now - daysAgo * DAY_MS;
    const outcome = seconds === 'failed' ? ({ kind: 'failed' } as const) : ({ kind: 'succeeded', seconds } as const);
    countRun(writer.row(atMs, name), { atMs, task: { name }, ...outcome });
  }
  for (const { key, value, ttlMs } of await writer.flush(Date.now()))
    await app.broker.command('SET', key, value, 'PX', ttlMs);
}

test('statistics compare the last 30 days with the 30 days before, and store nothing older', async () => {
  await store([
    ['report', 29.9, 8],
    ['report', 45, 2],
    ['mail', 45, 1],
    ['gone', 59.9, 1],
    ['forgotten', 62, 1],
  ]);
  await store([
    ['report', 0, 8],
    ['report', 0, 'failed'],
    ['mail', 3, 1],
    ['new', 0, 100],
  ]);
  const { rows, all, total } = await app.history.taskStatistics({ period: '30d', sort: 'trend' });
  expect([rows.map(({ name }) => name), total, all.count]).toEqual([['report', 'mail', 'new', 'gone'], 4, 5]);
  expect(rows[0]).toMatchObject({
    ...{ count: 3, failureRate: 1 / 3, p95: expect.closeTo(8, 0), wait: null },
    previous: { count: 1, p50: expect.closeTo(2, 0) },
  });
  expect(rows[0]?.series.count.filter(Boolean)).toEqual([1, 2]);
  expect(rows[0]?.series.p95).toHaveLength(31);
  expect((await app.history.taskStatistics({ period: '1h', search: 'REP' })).rows).toMatchObject([
    { name: 'report', count: 2, previous: null },
  ]);
  for (const key of (await app.broker.command('KEYS', '*:statistics:*')) as string[])
    expect(await app.broker.command('PTTL', key)).toBeLessThanOrEqual(61 * DAY_MS);
});

test('a query for one name has all figures of each step, also beside a query for another name', async () => {
  await store([
    ['mail', 3, 1],
    ['mail', 3, 1],
    ['mail', 3, 8],
    ['mail', 1, 'failed'],
    ['mail.bulk', 3, 100],
  ]);
  const [mail, bulk] = await Promise.all(
    ['mail', 'mail.bulk'].map((name) => app.history.taskStatistics({ period: '30d', name })),
  );
  expect(mail?.rows.map(({ steps }) => steps?.filter(({ count }) => count > 0))).toMatchObject([
    [
      { count: 3, p50: expect.closeTo(1, 0), p95: expect.closeTo(8, 0) },
      { failed: 1, p50: null },
    ],
  ]);
  expect(bulk?.rows[0]?.steps?.map(({ count }) => count)).toEqual(bulk?.rows[0]?.series.count);
});

test('statistics track 10,000 task names, and keep the busy and failing ones when space runs out', async () => {
  const nameOf = (at: number): string => `shop.${createHash('sha1').update(String(at)).digest('hex').slice(0, 8)}`;
  const runs = Array.from({ length: 10_000 }, (_, at): Run => [nameOf(at), 0, 1 + (at % 50)]);
  await store(runs);
  expect(await app.history.taskStatistics({ limit: 1 })).toMatchObject({ total: 10_000, overflow: 0 });

  await store([['rare', 0, 'failed'], ...Array.from({ length: 50 }, (): Run => ['busy', 0, 1])], 1_000_000);
  const { rows, total, overflow, all } = await app.history.taskStatistics({ limit: 10_000 });
  expect(rows[0]).toMatchObject({ name: 'busy', count: 50 });
  expect(rows).toContainEqual(expect.objectContaining({ name: 'rare', failed: 1 }));
  expect([all.count, total + 49 + overflow]).toEqual([10_051, 10_051]);
  expect(overflow).toBeGreaterThan(9000);
});

test('concurrent queries share their reads, and a later query sees what was stored since', async () => {
  await store([
    ['mail', 0, 1],
    ['report', 0, 8],
  ]);
  const reads = jest.spyOn(app.broker, 'commandBuffers');
  const query = () => app.history.taskStatistics({ period: '30d' });
  const { rows } = await query();
  const readsOfOne = reads.mock.calls.length;
  const [first, second] = await Promise.all([query(), query(), query()]);
  expect([readsOfOne > 0, reads.mock.calls.length, first.rows, second.rows]).toEqual([
    true,
    2 * readsOfOne,
    rows,
    rows,
  ]);
  expect(first.rows[0]?.series).not.toBe(second.rows[0]?.series);
  await store([['mail', 0, 1]]);
  expect((await query()).all.count).toBe(3);
});

test('statistics skip a corrupt time bucket and still count the others', async () => {
  await store([
    ['mail', 0, 1],
    ['mail', 5, 1],
  ]);
  await app.broker.command('SET', keys.bucket('names', DAY_MS, Math.floor(now / DAY_MS) - 5), 'not deflated');
  expect((await app.history.taskStatistics({ period: '30d' })).all.count).toBe(1);
});

test('the queue sampler counts arrivals at every priority, unless all sampled messages have left the queue', async () => {
  const sampler = new QueueSampler(app.broker, { keys: brokerKeys, prioritySteps: [0, 3, 6, 9] });
  const send = async (count: number, priority: number, text = ''): Promise<void> => {
    for (let at = 0; at < count; at += 1) await app.sendTask('mail', { queue: 'mails', priority, args: [text] });
  };
  const sample = async (listed = ['mails']) => (await sampler.sample(listed)).get('mails');
  await send(10, 0);
  await send(2, 9);
  expect(await sample()).toMatchObject({ depth: 12, sampledMs: 0, countedMs: 0 });
  await send(7, 0);
  await send(1, 9);
  await app.broker.command('RPOP', 'mails', 3);
  expect(await sample([])).toMatchObject({ depth: 17, change: 5, countedIn: 8, countedOut: 3 });
  await app.broker.command('RPOP', 'mails', 14);
  await send(1, 0, 'x'.repeat(300_000));
  expect(await sample()).toMatchObject({ depth: 4, change: -13, countedMs: 0 });
  await send(1, 0);
  expect(await sample()).toMatchObject({ depth: 5, countedMs: 0 });
  await app.broker.command('SET', 'other', 'not a list');
  expect((await sampler.sample(['other'])).get('other')).toMatchObject({ depth: 0 });
});

test.each([
  ['asc', ['bill', 'mail', 'report']],
  ['desc', ['report', 'mail', 'bill']],
] as const)('statistics can be sorted by name in the order %s', async (order, names) => {
  await store(['mail', 'report', 'mail', 'bill'].map((name) => [name, 0, 1]));
  const { rows } = await app.history.taskStatistics({ sort: 'name', order });
  expect(rows.map(({ name }) => name)).toEqual(names);
});
