/** The values that a handler receives, by each way of calling it. */
import { beforeAll, expect, test } from '@jest/globals';
import { inspect } from 'node:util';
import {
  Celeriac,
  chain,
  chord,
  ConfigError,
  Decimal,
  group,
  JobManager,
  taskCatalog,
  taskClient,
  type AnySignature,
  type ResultBase,
  type Signature,
  type SignatureLike,
} from '../../../src/index.ts';
import { runTask, startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until as waitUntil } from '../../support/until.ts';

const server = useRedis();
const app = new Celeriac('worker', { acceptContent: ['json', 'pickle'] });
const resize = app.task('resize', (_path: unknown, width: number | undefined = 800) => width);
const show = app.task('show', (value: unknown) => inspect(value));
const again = app.task('again', { bind: true }, (task, width: number | undefined = 800) => {
  if (task.request.retries === 0) throw task.retry({ args: [undefined], countdown: 0 });
  return width;
});
const purge = app.task('purge', (table: unknown, keepDays = 30, until = String(table), isVerbose = false) => [
  keepDays,
  until,
  isVerbose,
]);
const purgeAgain = app.task('purgeAgain', { bind: true }, (task, table: string, until = table, isVerbose = false) => {
  if (task.request.retries === 0) throw task.retry({ args: [table, undefined, true], countdown: 0 });
  return [30, until, isVerbose];
});
const NEXT = {
  kwargs: { kwargs: { page: 1 } },
  headers: { headers: { tenant: 'a' } },
  nothing: {},
  null: { args: ['null', null, true] },
};
const sync = app.task(
  'sync',
  { bind: true },
  (task, next: keyof typeof NEXT, since: string | null = next, isDry = false, page = 0) => {
    if (task.request.retries === 0) throw task.retry({ ...NEXT[next], countdown: 0 });
    return [since, isDry, page];
  },
);
const forward = app.task('forward', { bind: true }, (task, _table: string, _days = 1, _until = Date(), _all = false) =>
  task.replace(app.signature('purge', { args: task.request.args })),
);
const paused = app.task(
  'paused',
  { bind: true, job: true },
  async (task, table: string, until = table, isAll = false) => {
    await task.waitFor('go');
    return [until, isAll];
  },
);
const search = app.task('search', (text: string, limit?: number | null) => inspect([text, limit]));
const searchAgain = app.task('searchAgain', { bind: true, maxRetries: 4 }, (task, text: string, limit?: number) => {
  const { retries } = task.request;
  const changes = [{}, { headers: { tenant: 'a' } }, { kwargs: { text, limit: undefined } }, {}][retries];
  if (changes !== undefined) throw task.retry({ ...changes, countdown: 0 });
  return inspect([text, limit]);
});
const searchLater = app.task('searchLater', { bind: true, job: true }, async (task, text: string, limit?: number) => {
  await task.waitFor('go');
  return inspect([text, limit]);
});
const resumable = app.job('resumable', async (task, text: string, resume_from?: object) => {
  if (resume_from !== undefined) return [text, resume_from];
  await task.checkpoint.save({ page: 2 });
  throw new Error('down');
});
const parent = app.task('parent', { bind: true }, (task) => task.call('child', search.si('a')));
const cached = app.task('cached', { cache: { key: 'limit:{limit}', ttl: 60 } }, (limit?: null) => inspect(limit));
const makeValues = () => [
  new Map([['a', 1]]),
  5n,
  new URL('https://a.example'),
  Temporal.Instant.from('2027-01-09T10:00Z'),
];
const valuesTask = app.task('values', makeValues);
const letter = app.task('letter', () => 'a');
const catalog = taskCatalog({ resize, search, searchAgain, searchLater });
const client = () => taskClient<typeof catalog>(web);
let web: Celeriac;

beforeAll(async () => {
  const redisUrl = server.freshDb();
  autoClose(await startTestWorker(app, { redisUrl, loglevel: 'error' }));
  web = autoClose(new Celeriac('web', { brokerUrl: redisUrl, resultBackend: redisUrl }));
});

const get = async (sent: Promise<ResultBase>): Promise<unknown> => (await sent).get({ timeout: 30 });
const stored = (call: AnySignature): Signature => web.signature(JSON.parse(JSON.stringify(call)) as SignatureLike);

test.each<[string, () => Promise<ResultBase>, unknown]>([
  ['delay', () => resize.delay('a', undefined), 800],
  ['applyAsync', () => resize.applyAsync({ args: [undefined, undefined] }), 800],
  ['a first step', () => resize.s(undefined).applyAsync(), 800],
  ['a later step', () => chain(show.s(1), resize.s(undefined)).applyAsync(), 800],
  ['a group in a chain', () => chain(show.s(1), group(resize.s(undefined), resize.s(5))).applyAsync(), [800, 5]],
  ['the body of a chord', () => chord([show.s(1), show.s(2)], resize.s(undefined)).applyAsync(), 800],
  ['a stored chain', () => stored(chain(show.s(1), resize.s(undefined))).applyAsync(), 800],
  ['starmap', () => resize.starmap([['a', undefined]]).applyAsync(), [800]],
  ['a retry', () => again.delay(1), 800],
  ['a typed client', () => taskClient<typeof catalog>(web)('resize').delay('a', undefined), 800],
  ["a typed client's signature", () => taskClient<typeof catalog>(web)('resize').si('a', undefined).delay(), 800],
])('a trailing undefined gives the default with %s', async (_, send, expected) => {
  expect(await get(send())).toEqual(expected);
});

const GAPS = ['logs', undefined, undefined, true] as const;
const logs = app.task('logs', () => 'logs');

test.each<[string, () => Promise<ResultBase>]>([
  ['delay', () => purge.delay(...GAPS)],
  ['sendTask', () => app.sendTask('purge', { args: GAPS })],
  ['a signature', () => purge.s(...GAPS).delay()],
  ['a later step', () => chain(logs.s(), purge.s(undefined, undefined, true)).applyAsync()],
  ['a stored signature', () => stored(purge.s(...GAPS)).applyAsync()],
  ['a stored chain', () => stored(chain(logs.s(), purge.s(undefined, undefined, true))).applyAsync()],
  ['a retry', () => purgeAgain.applyAsync({ args: ['logs'], kwargs: { until: 'May', is_verbose: false } })],
  ['a job', async () => app.asyncResult(await autoClose(new JobManager(app)).createJob(purge, { args: [...GAPS] }))],
])('undefined in the middle gives the default with %s', async (_, send) => {
  expect(await get(send())).toEqual([30, 'logs', true]);
});

test.each<[keyof typeof NEXT, unknown[]]>([
  ['kwargs', ['kwargs', true, 1]],
  ['headers', ['headers', true, 0]],
  ['nothing', ['nothing', true, 0]],
  ['null', [null, true, 0]],
])('the arguments after an undefined stay in their places in a retry that passes %s', async (next, expected) => {
  expect(await get(sync.delay(next, undefined, true))).toEqual(expected);
});

test('request.args passes an undefined on, with the arguments after it', async () => {
  expect(await get(forward.delay('logs', 30, undefined, true))).toEqual([30, 'logs', true]);
});

test('undefined in the middle gives the default after a resume', async () => {
  const manager = autoClose(new JobManager(app));
  const id = await manager.createJob(paused, { args: ['logs', undefined, true] });
  await manager.pauseJob(id);
  await waitUntil('the pause', async () => (await manager.getJob(id)).status === 'paused');
  const resumed = await manager.resumeJob(id);
  await manager.sendToJob(resumed, 'go', 1);
  expect(await app.asyncResult(resumed).get({ timeout: 30 })).toEqual(['logs', true]);
});

test('undefined in the middle gives the default in runTask, and a literal one in starmap', async () => {
  expect((await runTask(purge, { args: [...GAPS] })).result).toEqual([30, 'logs', true]);
  expect(await get(purge.starmap([['logs', undefined, 'May']]).applyAsync())).toEqual([[30, 'May', false]]);
});

test('undefined gives the default also if the caller does not know the task', async () => {
  expect(await get(web.remote('resize').delay('a', undefined))).toBe(800);
  expect(await get(web.remote('purge').delay(...GAPS))).toEqual([30, 'logs', true]);
});

const NO_LIMIT = "[ 'a', undefined ]";

test.each<[string, () => Promise<ResultBase>]>([
  ['delay', () => search.delay('a', undefined)],
  ['delay that omits it', () => search.delay('a')],
  ['si that omits it', () => chain(letter.s(), search.si('a')).delay()],
  ['a later step', () => chain(letter.s(), search.s(undefined)).delay()],
  ['a stored signature', () => stored(search.si('a')).delay()],
  ['a child call', () => parent.delay()],
  ['remote', () => web.remote('search').delay('a', undefined)],
  ['a typed client', () => client()('search').delay('a', undefined)],
  ["a typed client's later step", () => chain(web.signature('letter'), client()('search').s(undefined)).delay()],
  ['retries', () => searchAgain.delay('a')],
  ['retries that pass it by name', () => searchAgain.applyAsync({ kwargs: { text: 'a', limit: 5 } })],
  ["retries of a typed client's call", () => client()('searchAgain').delay('a', undefined)],
])('a parameter without a default gets undefined with %s', async (_, send) => {
  expect(await get(send())).toBe(NO_LIMIT);
});

test.each<[string, () => Promise<{ id: string }>]>([
  ['delay', () => searchLater.delay('a')],
  ['a typed client', () => client()('searchLater').delay('a', undefined)],
])('undefined from %s arrives after a resume', async (_, send) => {
  const manager = autoClose(new JobManager(app));
  const { id } = await send();
  await waitUntil('the job', () => manager.getJob(id).then(Boolean, () => false));
  await manager.pauseJob(id);
  await waitUntil('the pause', async () => (await manager.getJob(id)).status === 'paused');
  const resumed = await manager.resumeJob(id);
  await manager.sendToJob(resumed, 'go', 1);
  expect(await app.asyncResult(resumed).get({ timeout: 30 })).toBe(NO_LIMIT);
});

test('a resumed job gets its checkpoint in a parameter that its sender has omitted', async () => {
  const first = await resumable.delay('a');
  await expect(first.get({ timeout: 30 })).rejects.toThrow('down');
  const manager = autoClose(new JobManager(app));
  await waitUntil('the failure', async () => (await manager.getJob(first.id)).status === 'failed');
  expect(await app.asyncResult(await manager.resumeJob(first.id)).get({ timeout: 30 })).toEqual(['a', { page: 2 }]);
});

test('a keyword argument that is undefined arrives as undefined', async () => {
  const kwargs = { text: 'a', limit: undefined };
  const eager = autoClose(new Celeriac('eager', { taskAlwaysEager: true }));
  const searchEagerly = eager.task('search', (text: string, limit?: number) => inspect([text, limit]));
  const stored = JSON.parse(JSON.stringify(web.signature('search', { kwargs }))) as SignatureLike;
  const results = await Promise.all([
    get(search.applyAsync({ kwargs })),
    get(web.sendTask('searchAgain', { kwargs })),
    get(web.signature(stored).delay()),
    get(chain(letter.s(), app.signature('search', { kwargs: { limit: undefined } })).delay()),
    get(searchEagerly.applyAsync({ kwargs })),
    runTask(search, { kwargs }).then(({ result }) => result),
  ]);
  expect(results).toEqual(results.map(() => "[ 'a', undefined ]"));
});

test('a periodic task keeps its undefined in the JSON of its entry', () => {
  const name = web.addPeriodicTask(30, search.si('a'));
  expect(web.periodicTasks.entries.get(name)?.options).toEqual({ headers: { celeriac_omitted: [-1] } });
});

test('null stays null, also in a cache, and so does undefined in an array or starmap', async () => {
  expect(await get(search.delay('a', null))).toBe("[ 'a', null ]");
  expect([await get(cached.delay(null)), await get(cached.delay())]).toEqual(['null', 'undefined']);
  expect(await get(show.delay([undefined]))).toBe('[ null ]');
  expect(await get(search.starmap([['a', undefined]]).delay())).toEqual(["[ 'a', null ]"]);
});

test('an argument is missing if its sender neither passes it nor knows its parameter', async () => {
  for (const call of [web.remote('search').s('a'), client()('search').si('a'), search.s('a')])
    await expect(get(call.delay())).rejects.toThrow("missing 1 required positional argument: 'limit'");
});

test('a result is the same from a worker, from runTask and in eager mode', async () => {
  const expected = [{ a: 1 }, 5, 'https://a.example/', '2027-01-09T10:00:00Z'];
  const eager = autoClose(new Celeriac('eager', { taskAlwaysEager: true }));
  const showEagerly = eager.task('show', (...given: unknown[]) => inspect(given));
  expect(await get(valuesTask.delay())).toEqual(expected);
  expect((await runTask(valuesTask)).result).toEqual(expected);
  expect(await get(eager.task('values', makeValues).delay())).toEqual(expected);
  expect(await get(group(showEagerly.si(5n, undefined)).delay())).toEqual(['[ 5, undefined ]']);
  expect(await get(eager.task('nothing', () => {}).delay())).toBeNull();
  await expect(get(eager.task('set', () => new Set()).delay())).rejects.toThrow('a Set is not serializable');
});

test('a handler sees the same values in a worker, in runTask and after its signature was stored', async () => {
  const values = [
    new Date(0),
    new Decimal('1.10'),
    Buffer.from([255]),
    5n,
    2n ** 70n,
    NaN,
    new Map([['a', 1]]),
    undefined,
  ];
  const seen = await get(show.delay(values));
  expect(seen).toContain("Decimal('1.10')");
  expect((await runTask(show, { args: [values] })).result).toBe(seen);
  expect(await get(stored(show.s(values)).applyAsync())).toBe(seen);
  expect(await get(stored(chain(show.s(1), show.si(values))).applyAsync())).toBe(seen);
  const pickled = show.s(values.slice(0, 3)).set({ serializer: 'pickle' });
  expect(await get(stored(pickled).applyAsync())).toBe(await get(pickled.applyAsync()));
});

test('a stored canvas keeps the ids that freeze() gave it', async () => {
  for (const call of [show.s(1), chain(show.s(1), show.si(1)), chord([show.s(2), show.s(3)], show.si(1))]) {
    const result = call.freeze();
    await stored(call).applyAsync();
    expect(await result.get({ timeout: 30 })).toBe('1');
  }
});

test('a stored signature has its ETA as text, and keeps a type that the reader has not registered', () => {
  const money = { __type__: 'money', __value__: 5 };
  expect(stored(show.s(money).set({ eta: new Date(0) }))).toMatchObject({
    args: [money],
    options: { eta: '1970-01-01T00:00:00.000Z' },
  });
});

test('a catalog rejects a key that is not the name of its task', () => {
  expect(() => taskCatalog({ scale: resize })).toThrow(ConfigError);
});
