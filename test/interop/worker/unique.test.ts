/** The `unique` option for tasks from Python and celeriac clients, even when workers are killed. */
import { beforeEach, expect, test } from '@jest/globals';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { seededRandom } from '../../support/random.ts';
import { linesOf, mostAtOnce } from '../../support/run-lines.ts';
import { endLeases } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'limits.mjs');
const keys = new BrokerKeys();
/** The results of two consecutive calls. Null means that the call is a duplicate. */
const KINDS = new Map([
  ['unique.skip', [1, null]],
  ['unique.join', [1, 1]],
  ['unique.after', [1, 2]],
  ['unique.started', [1, null]],
  ['unique.started_join', [1, 1]],
  ['unique.started_after', [1, 2]],
  ['unique.started_retry', [1, 1]],
]);
const server = useRedis();
let url: string;
let redis: RedisPort;
let log: string;
let client: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  log = join(tempFolder(), 'log');
  writeFileSync(log, '');
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  // Declare the tasks as unique on the client too.
  for (const task of KINDS.keys()) client.task(task, { unique: { by: 'key' } }, (_log: string, key: string) => key);
});

const start = (args: readonly string[] = ['-c', '10'], settings = {}): Promise<RunningWorker> =>
  startWorker({ broker: url }, { app: APP, args, settings });
/** A task that is given this path runs until the file exists. */
const gate = (): string => `${log}.gate`;
/** Keys of the runs that have begun, or ended. */
const lines = (wanted: '+' | '-'): string[] =>
  linesOf(log)
    .filter(({ sign }) => sign === wanted)
    .map(({ key }) => key);

test("with onDuplicate 'skip', a duplicate from Python is revoked and fails its chord, and a later call runs", async () => {
  await start();
  const told = await python(
    { broker: url },
    `
from celery import chord
from celery.result import allow_join_result
log, gate = ${JSON.stringify([log, gate()])}
send = lambda key, ms: app.send_task('unique.skip', args=[log, key, ms])
first = send('a', gate)
while not open(log).read(): time.sleep(0.01)
second = send('a', 0)
second.get(propagate=False)
other = send('b', 0).get()
part = lambda task, key: app.signature(task, args=[log, key])
body = chord([part('unique.skip', 'a'), part('limits.none', 'part')], app.signature('limits.none', args=[log]))()
body.get(propagate=False)
open(gate, 'w').close()
print(json.dumps([first.get(), second.state, str(second.result), other, body.state, send('a', 0).get()]))`,
  );
  expect(told).toEqual(['a', 'REVOKED', 'duplicate', 'b', 'FAILURE', 'a']);
  expect(lines('+').filter((key) => key === 'a')).toHaveLength(2);
}, 300_000);

test('a unique task holds its key from the time it is sent, before any worker receives it', async () => {
  const send = (task: string, write: number) => client.sendTask(task, { args: [log, task, 0, write] });
  const sent = new Map<string, Awaited<ReturnType<typeof send>>[]>();
  for (const task of KINDS.keys()) sent.set(task, [await send(task, 1), await send(task, 2)]);
  await start(['-c', '1', '--prefetch-multiplier', '1']);
  for (const [task, both] of sent) {
    const outcomes = await Promise.allSettled(both.map((each) => each.get({ timeout: 60 })));
    const values = outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : null));
    expect([task, values]).toEqual([task, KINDS.get(task)]);
  }
  expect(await (await send('unique.skip', 3)).get({ timeout: 60 })).toBe(3);
}, 300_000);

test("with until: 'started', a later call runs concurrently with the first, and an earlier duplicate can share its result", async () => {
  const send = (task: string, write: number) => client.sendTask(task, { args: [log, task, gate(), write] });
  const sent = [];
  for (const task of ['unique.started_after', 'unique.started_join'])
    sent.push(await send(task, 1), await send(task, 2));
  await start();
  await until('three run', () => lines('+').length === 3);
  sent.push(await send('unique.started_join', 3));
  await until('one more runs', () => lines('+').length === 4);
  writeFileSync(gate(), '');
  expect(await Promise.all(sent.map((each) => each.get({ timeout: 60 })))).toEqual([1, 2, 1, 1, 3]);
  expect(lines('+')).toHaveLength(4);
}, 300_000);

test("with onDuplicate 'join', duplicates get the first call's result and pass it to their chains and chords", async () => {
  await start();
  const told = await python(
    { broker: url },
    `
from celery import chain, chord
from redis import Redis
log, gate = ${JSON.stringify([log, gate()])}
join = lambda ms=0: app.signature('unique.join', args=[log, 'a', ms])
first = join(gate).delay()
while not open(log).read(): time.sleep(0.01)
next = chain(join(), app.signature('tasks.echo')).delay()
body = chord([join(), join()], app.signature('tasks.echo'))()
redis = Redis.from_url(os.environ['INTEROP_BROKER'])
while redis.hlen('${admissionKeys.waitingUnique(keys, 'unique.join:a')}') < 3: time.sleep(0.01)
open(gate, 'w').close()
print(json.dumps([first.get(), next.parent.get(), next.get(), body.get()]))`,
  );
  expect(told).toEqual(['a', 'a', 'a', ['a', 'a']]);
  expect(lines('+')).toEqual(['a']);
}, 300_000);

test("with onDuplicate 'after', only the newest duplicate runs once the first call has finished", async () => {
  await start();
  const send = (write: number, ms: number | string) =>
    client.sendTask('unique.after', { args: [log, 'doc', ms, write] });
  const first = await send(1, gate());
  await until('it runs', () => lines('+').length === 1);
  const [second, third, last] = [await send(2, 0), await send(3, 0), await send(4, 0)];
  // The older duplicates are rejected before the first call finishes.
  for (const older of [second, third]) await expect(older.get({ timeout: 60 })).rejects.toThrow('duplicate');
  writeFileSync(gate(), '');
  expect([await first.get({ timeout: 60 }), await last.get({ timeout: 60 })]).toEqual([1, 4]);
  expect(lines('+')).toHaveLength(2);
}, 300_000);

test('a unique task keeps its key while it waits for a retry', async () => {
  await start();
  const first = await client.sendTask('unique.retries', { args: [log, 'a', 0] });
  await until('it is to be retried', async () => (await first.state()) === 'RETRY');
  const second = await client.sendTask('unique.retries', { args: [log, 'a', 0] });
  await expect(second.get({ timeout: 60 })).rejects.toThrow('duplicate');
}, 300_000);

test('inspect shows which task holds a unique key, and a call without a valid key runs or fails as configured', async () => {
  const worker = await start();
  const first = await client.sendTask('unique.skip', { args: [log, 'shop:5', 60_000] });
  await until('it runs', () => lines('+').length === 1);
  const answers = await client.control.inspect({ timeout: 30, limit: 1 }).request('limits');
  expect(Object.values(answers ?? {})[0]).toMatchObject({ 'unique/unique.skip': { taken: { 'shop:5': first.id } } });
  const open = [null, null].map((key) => client.sendTask('unique.skip', { args: [log, key, 0] }));
  for (const sent of open) await (await sent).get({ timeout: 30 });
  expect(worker.output().split('runs without the key that makes it unique').length).toBe(2);
  await expect((await client.sendTask('unique.strict', { args: [log, null] })).get({ timeout: 30 })).rejects.toThrow(
    'the message has null in its argument key, by which it is unique',
  );
}, 300_000);

test("a dead worker's unique key is released, even if its task was already acknowledged", async () => {
  const worker = await start();
  await client.sendTask('unique.skip', { args: [log, 'a', 60_000] });
  await until('it runs', () => lines('+').length === 1);
  await worker.kill();
  await endLeases(redis);
  await start();
  const next = await client.sendTask('unique.skip', { args: [log, 'a', 0] });
  expect(await next.get({ timeout: 60 })).toBe('a');
}, 300_000);

test('when workers are killed at random, duplicates never overlap, every caller gets a result and no key leaks', async () => {
  const settings = { celeriac_lease_seconds: 4, celeriac_recovery_interval: 0.5 };
  const random = seededRandom(5);
  const workers = await Promise.all(['a', 'b', 'c'].map((name) => start(['-c', '4', '-n', `${name}@%h`], settings)));
  const told = python(
    { broker: url },
    `
sent = []
# The calls go on until the last kill, because duplicates that wait for a dead worker do not run.
while len(sent) < 60 or not os.path.exists(${JSON.stringify(gate())}):
    sent.append(app.send_task('unique.join_late', args=[${JSON.stringify(log)}, 'abc'[len(sent) % 3], 150]))
    time.sleep(0.04)
print(json.dumps([each.get(timeout=60) for each in sent]))`,
  );
  for (const worker of workers.slice(1)) {
    const enough = lines('+').length + 2 + random.below(5);
    await until('some have run', () => lines('+').length >= enough);
    await worker.kill();
    appendFileSync(log, `! ${worker.pid}\n`);
  }
  writeFileSync(gate(), '');
  const results = (await told) as string[];
  expect(results).toEqual(Array.from({ length: Math.max(results.length, 60) }, (_, i) => 'abc'[i % 3]));
  expect(mostAtOnce(linesOf(log))).toBe(1);
  await until('all keys are free', async () => (await redis.command('HLEN', admissionKeys.uniques(keys))) === 0);
}, 300_000);
