/** Snoozed and rescheduled tasks with the other features, on two workers. A reschedule ends each long snooze. */
import { beforeAll, expect, test } from '@jest/globals';
import { REQUEUE } from '../../../../src/broker/holding/scripts.ts';
import { LONG_EXPIRED } from '../../../../src/broker/places/reschedule.ts';
import { Celeriac, chord, JobManager, type SendOptions, type TaskContext } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keyOf, startJobApi } from '../../../support/job-api.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const redis = useRedis();
const lines: string[] = [];
const runs: { id: string; key: string; atMs: number }[] = [];
let url: string;
let app: Celeriac;
let steps = 0;

const runsOf = (key: string): string[] => runs.filter((run) => run.key === key).map(({ id }) => id);

/** Snoozes once for each number in `naps`, and then returns the retry count. */
function nap(task: TaskContext, key: string, naps: number[] = [], postponeLimit = false): number {
  const { id, retries } = task.request;
  const seconds = naps[runs.filter((run) => run.id === id).length];
  runs.push({ id, key, atMs: Date.now() });
  if (seconds !== undefined) throw task.snooze(seconds, { postponeLimit });
  return retries;
}

function createApp(): Celeriac {
  const own = new Celeriac('shop', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true });
  own.configure({ logger: keepingLogger(lines) });
  own.task('plain', { bind: true, maxRetries: 0 }, nap);
  own.task('unique', { bind: true, unique: { by: 'key' } }, nap);
  own.task('untilStarted', { bind: true, unique: { by: 'key', until: 'started' } }, nap);
  own.task('ordered', { bind: true, limits: { concurrency: 1, by: 'key', keepOrder: true } }, nap);
  own.task('rated', { bind: true, limits: { rate: '1000/s', by: 'key' } }, nap);
  own.task(
    'lifted',
    { bind: true, limits: { rate: '1000/s', by: 'shop' } },
    (task, shop: string, naps: number[] = []) => nap(task, shop, naps, true),
  );
  own.task('echo', (value: unknown) => value);
  own.task('job', { bind: true, job: true }, async (task, key: string, naps: number[]) => {
    await task.step('count', () => (steps += 1));
    return nap(task, key, naps);
  });
  return own;
}

beforeAll(async () => {
  url = redis.freshDb();
  app = autoClose(createApp());
  await Promise.all(['a@h', 'b@h'].map((nodename) => testWorker(createApp(), { nodename }).start()));
});

const send = async (name: string, args: unknown[], options: SendOptions = {}) =>
  (await app.sendTask(name, { args, ...options })).id;
const result = (id: string) => app.asyncResult(id).get({ timeout: 60 });
const entryOf = async (id: string) =>
  ((await app.broker.command('HVALS', 'unacked')) as string[]).find((entry) => entry.includes(id)) ?? '';
const move = (id: string, countdown: number) => app.control.reschedule(id, { countdown, queue: 'celery' });

async function waiting(sending: Promise<string>, set = 'celeriac:parked:celery'): Promise<string> {
  const id = await sending;
  await until(`${id} to be in ${set}`, async () => {
    const [, tag = ''] = /"delivery_tag": ?"([^"]+)"/u.exec(await entryOf(id)) ?? [];
    return (await app.broker.command('ZSCORE', set, tag)) !== null;
  });
  return id;
}
const limited = (sending: Promise<string>) => waiting(sending, 'celeriac:waiting:celery');

test("a chord's parts snooze more often than maxRetries allows", async () => {
  const parts = [[0, 0.01], [-1]].map((naps) => app.signature('plain', { args: ['chord', naps] }));
  const body = await chord(parts, app.signature('echo')).applyAsync();
  expect(await body.get({ timeout: 60 })).toEqual([0, 0]);
  expect(runsOf('chord')).toHaveLength(5);
});

test('a snoozed and rescheduled task keeps its unique key', async () => {
  const id = await waiting(send('unique', ['u', [600]]));
  await move(id, 900);
  await expect(result(await send('unique', ['u']))).rejects.toThrow('duplicate');
  await move(id, 0);
  expect(await result(id)).toBe(0);
  expect(runsOf('u')).toEqual([id, id]);
});

test('a snooze is no duplicate of its own run, which has released the unique key', async () => {
  expect(await result(await send('untilStarted', ['s', [0]]))).toBe(0);
});

test('a snoozed and rescheduled task keeps its turn under keepOrder', async () => {
  const first = await waiting(send('ordered', ['o', [600]]));
  const second = await limited(send('ordered', ['o']));
  await expect(move(second, 5)).rejects.toThrow('it waits for a limit');
  await move(first, 0.05);
  await result(second);
  expect(runsOf('o')).toEqual([first, first, second]);
});

test('rescheduled tasks take their turns under keepOrder at their new times', async () => {
  const head = await waiting(send('ordered', ['p', [600]]));
  const a = await waiting(send('ordered', ['p'], { countdown: 700 }));
  const b = await waiting(send('ordered', ['p'], { countdown: 800 }));
  const report = await move(b, 0.001);
  await until('its time', () => Date.now() > Number(report?.eta));
  const c = await limited(send('ordered', ['p']));
  await move(a, 0.001);
  await move(head, 0);
  await Promise.all([a, b, c].map(result));
  expect(runsOf('p')).toEqual([head, head, b, c, a]);
  expect(await app.broker.command('KEYS', 'celeriac:unsorted*')).toEqual([]);
});

test('postponeLimit holds back only the tasks of its key, and a plain snooze none', async () => {
  await waiting(send('rated', ['open', [600]]));
  const id = await waiting(send('rated', ['closed', [600], true]));
  await Promise.all([1, 2, 3].map(() => limited(send('rated', ['closed']))));
  await result(await send('rated', ['open']));
  expect(runsOf('closed')).toEqual([id]);
});

test('a postponed limit opens when the snooze is over', async () => {
  const first = await send('rated', ['short', [0.5], true]);
  await until('the snooze', () => lines.some((line) => line.includes(first) && line.includes('(snoozed)')));
  await Promise.all([first, await send('rated', ['short'])].map(result));
  const [before = 0, after = 0] = runs.filter(({ key }) => key === 'short').map(({ atMs }) => atMs);
  expect(after - before).toBeGreaterThanOrEqual(495);
});

test('why and inspect limits show the end of a postponement, and a reset lifts it for every key', async () => {
  const statsOf = async () => {
    const [reply] = (await app.control.broadcast('limits', {}, { destination: ['a@h'], reply: true, timeout: 60 })) as [
      { 'a@h': { lifted: unknown } },
    ];
    return reply['a@h'].lifted;
  };
  const limit = (what: string, value?: string) =>
    app.control.broadcast('limit', { name: 'lifted', what, value }, { reply: true, limit: 2, timeout: 60 });
  const before = Date.now();
  for (const key of ['busy', 'idle']) await waiting(send('lifted', [key, [600]]));
  const ids = [await limited(send('lifted', ['busy']))];

  const { waitsFor, summary, advice } = await app.why(String(ids[0]), { timeout: 10 });
  const end = waitsFor?.kind === 'limit' ? waitsFor.postponedUntil : undefined;
  expect(Number(end) - 600_000).toBeGreaterThanOrEqual(before);
  expect(Number(end) - 600_000).toBeLessThanOrEqual(Date.now());
  expect(summary).toContain(`of key "busy" (rate 1000/s, postponed by a snooze until ${end?.toISOString()})`);
  expect(advice).toContain('celeriac control limit lifted reset');
  const ends = { busy: end?.toISOString(), idle: expect.any(String) };
  expect(await statsOf()).toMatchObject({ postponed_until: ends });
  const api = await startJobApi(url);
  const shown = { key: 'busy', postponed_until: end?.toISOString() };
  expect((await api.ask(keyOf('root'), 'GET', `/tasks/${ids[0]}/why`)).body).toMatchObject({ waits_for: shown });
  // The API lists only the limits of workers that reply within a second.
  let limits = '';
  await until('a reply of a worker', async () => {
    limits = JSON.stringify((await api.ask(keyOf('root'), 'GET', '/cluster/limits')).body);
    return limits.includes('"lifted"');
  });
  expect(limits).toContain(`"waiting":1,"postponed_until":"${shown.postponed_until}"`);
  await limit('rate', '2000/s');
  expect(await statsOf()).toMatchObject({ postponed_until: { idle: expect.any(String) }, waiting: { busy: 1 } });

  await limit('reset');
  await Promise.all([...ids, await send('lifted', ['idle'])].map(result));
  expect(await statsOf()).not.toHaveProperty('postponed_until');
});

test('postponeLimit without a rate limit warns, and the task still snoozes', async () => {
  const id = await send('plain', ['none', [0], true]);
  expect(await result(id)).toBe(0);
  expect(lines).toContain(`WARNING Task plain[${id}] snoozes with postponeLimit, but no limits.rate applies to it`);
});

test('a rescheduled job shows its new time, and keeps its steps when it snoozes', async () => {
  const manager = new JobManager(app);
  const id = await waiting(manager.createJob('job', { args: ['j', [0]], countdown: 600 }));
  const year = 365 * 86_400;
  const report = await move(id, year);
  const job = await manager.getJob(id);
  expect([job.status, new Date(job.eta ?? 0)]).toEqual(['scheduled', report?.eta]);
  expect(await app.broker.command('TTL', `celeriac:job:${id}`)).toBeGreaterThan(year);
  await move(id, 0);
  expect([await result(id), steps, runsOf('j')]).toEqual([0, 1, [id, id]]);
});

test('concurrent reschedules change only the ETA, which stays equal to the due time', async () => {
  const id = await waiting(send('plain', ['$& é'], { countdown: 600, priority: 3, headers: { tenant: "$' ü" } }));
  const before = await entryOf(id);
  expect(await Promise.all([700, 800, 900].map((countdown) => move(id, countdown)))).not.toContain(null);
  const after = await entryOf(id);
  const [{ headers, properties }] = JSON.parse(after) as [
    { headers: { eta: string }; properties: { delivery_tag: string } },
  ];
  expect(after).not.toBe(before);
  expect(after).toBe(before.replace(/(?<="eta": ")[^"]+/u, headers.eta));
  for (const key of ['unacked_index', 'celeriac:parked:celery'])
    expect(Number(await app.broker.command('ZSCORE', key, properties.delivery_tag))).toBe(
      Date.parse(headers.eta) / 1000,
    );
});

test('monitors see each attempt once, and the new ETA of a rescheduled one', async () => {
  const events: Readonly<Record<string, unknown>>[] = [];
  await autoClose(app.events.receiver({ '*': (event) => void events.push(event) })).start();
  const id = await waiting(send('plain', ['events', [600]]));
  const report = await move(id, 0.05);
  const seen = (type: string) => events.filter((event) => event['uuid'] === id && event['type'] === `task-${type}`);
  await until('both outcomes', () => seen('retried').length + seen('succeeded').length === 2);
  expect(seen('received')).toHaveLength(2);
  expect(seen('started').map((event) => Date.parse(String(event['celeriac_eta'])))).toContain(Number(report?.eta));
});

test('reschedule refuses a result object in place of its id', async () => {
  await expect(app.control.reschedule(app.asyncResult('a') as never, { countdown: 1 })).rejects.toThrow('result.id');
});

test('a later debounced call replaces one that was rescheduled', async () => {
  const id = await send('echo', ['first'], { debounce: { key: 'k', wait: 600 } });
  await move(id, 900);
  await send('echo', ['second'], { debounce: { key: 'k', wait: 600 } });
  await move(id, 0);
  expect([await result(id), await entryOf(id)]).toEqual(['second', '']);
});

test("the API reschedules a task, and refuses an invalid time or one after the task's expiry", async () => {
  const api = await startJobApi(url);
  const id = await waiting(send('plain', ['api'], { countdown: 600, expires: new Date('2100-01-01') }));
  const post = (body: object, task = id) =>
    api.ask(keyOf('root'), 'POST', `/waiting/${task}/reschedule`, { ...body, queue: 'celery' });
  const eta = '2099-01-01T01:00:00+01:00';
  expect((await post({ eta })).body).toEqual({
    message: `Task ${id} is now scheduled for 2099-01-01T00:00:00.000Z in queue celery.`,
  });
  for (const body of [{}, { eta, countdown: 1 }, { eta: 'soon' }, { countdown: 1e15 }])
    expect((await post(body)).status).toBe(400);
  expect((await post({ eta: '2101-01-01T00:00:00Z' })).body).toMatchObject({
    detail: expect.stringContaining('expires'),
  });
  expect((await post({ eta }, 'unknown')).status).toBe(404);
});

test('a task keeps its new time if it is rescheduled while the last worker hands it back', async () => {
  const proxy = await Proxy.start(url);
  const own = new Celeriac('shop', { brokerUrl: proxy.url, taskDefaultQueue: 'lone' });
  own.configure({ logger: keepingLogger() });
  own.task('echo', (value: unknown) => value);
  const worker = testWorker(own);
  await worker.start();
  const id = await waiting(send('echo', [1], { queue: 'lone', countdown: 600 }), 'celeriac:parked:lone');
  const [requeue, stopped] = [proxy.hold('command', calls(REQUEUE)), worker.stop()];
  const held = await requeue;
  await app.control.reschedule(id, { eta: new Date('2099-01-01T00:00:00Z'), queue: 'lone' });
  held.pass();
  await stopped;
  expect(await app.broker.command('LRANGE', 'lone', 0, -1)).toEqual([expect.stringContaining('2099-01-01')]);
});

test('starting a task now keeps the expiry that a revoke writes at the same moment', async () => {
  const proxy = await Proxy.start(url);
  const operator = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: url }));
  const id = await waiting(send('plain', ['raced'], { countdown: 600 }));
  const [requeue, started] = [
    proxy.hold('command', calls(REQUEUE)),
    operator.control.startWaiting(id, { queue: 'celery' }),
  ];
  const held = await requeue;
  const entry = await entryOf(id);
  const [, tag = ''] = /"delivery_tag": "([^"]+)"/u.exec(entry) ?? [];
  await app.broker.command('HSET', 'unacked', tag, entry.replace('"expires": null', `"expires": "${LONG_EXPIRED}"`));
  held.pass();
  await started;
  await expect(result(id)).rejects.toThrow('expired');
  expect(runsOf('raced')).toEqual([]);
});
