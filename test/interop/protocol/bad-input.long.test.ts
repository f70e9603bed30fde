/**
 * Each invalid message is logged once with its reason, gets a stored result if Celery stores one, and is quarantined.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { sentences } from '../../../src/log.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { BAD_MESSAGES_MAX_BYTES, badMessages, message, oddMessages } from '../../support/bad-messages.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { SHORT_GRACE, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';

const PROBLEM = /^\[[^\]]*: (WARNING|ERROR|CRITICAL)\/[^\]]*\]/;
const problemsIn = (output: string) => withoutStalls(output.split('\n')).filter((line) => PROBLEM.test(line));

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let worker: RunningWorker;

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  worker = await startWorker(
    { broker: url },
    { settings: { celeriac_max_message_bytes: BAD_MESSAGES_MAX_BYTES }, env: SHORT_GRACE },
  );
});

interface Quarantined {
  readonly message: Buffer;
  readonly reason: string;
  readonly queue: string;
}

async function quarantined(): Promise<Quarantined[]> {
  const stream = (await redis.commandBuffers('XRANGE', 'celeriac:quarantine', '-', '+')) as [Buffer, Buffer[]][];
  return stream.map(([, pairs]) => {
    const fields = new Map(pairs.map((name, i) => [name.toString(), pairs[i + 1] as Buffer]));
    const text = (name: string): string => fields.get(name)?.toString() ?? '';
    return { message: fields.get('message') as Buffer, reason: text('reason'), queue: text('queue') };
  });
}

async function stillWorks(): Promise<void> {
  const good = await client.sendTask('tasks.pollution');
  expect(await good.get({ timeout: 60 })).toEqual([null, []]);
}

/** Waits until no message is queued or unacknowledged. */
async function nothingHeld(): Promise<void> {
  await until(
    'nothing is held',
    async () => (await redis.command('EXISTS', 'unacked', 'unacked_index', 'celery')) === 0,
  );
}

interface Answer {
  readonly status: string;
  readonly result: unknown;
}

async function answerOf(port: RedisPort, id: string): Promise<Answer> {
  let text: string | null = null;
  await until(`an answer for ${id}`, async () => {
    text = (await port.command('GET', `celery-task-meta-${id}`)) as string | null;
    return text !== null;
  });
  const status = (JSON.parse((text as unknown as string).replaceAll(/NaN|-?Infinity/g, '0')) as Answer).status;
  // Return the raw text, so that long numbers, NaN and keys such as __proto__ are compared exactly.
  return { status, result: /"result": (.*), "traceback"/.exec(text as unknown as string)?.[1] };
}

describe('invalid messages', () => {
  test.each(badMessages())(
    'the worker quarantines a message and logs the reason once: $what',
    async ({ raw, reason, answered }) => {
      await redis.command('DEL', 'celeriac:quarantine');
      const from = worker.output().length;
      await redis.command('LPUSH', 'celery', raw);
      await until('it is in the quarantine', async () => (await quarantined()).length > 0);
      await stillWorks();
      await nothingHeld();
      const kept = await quarantined();
      expect(kept.map(({ message: bytes }) => bytes.equals(Buffer.from(raw as string)))).toEqual([true]);
      expect(kept[0]?.queue).toBe('celery');
      const problems = problemsIn(worker.output().slice(from));
      expect(problems).toEqual([expect.stringMatching(reason)]);
      if (answered !== undefined) expect((await answerOf(redis, answered)).status).toBe('FAILURE');
      // Ignore the results of the valid tasks, whose ids are UUIDs.
      const metas = ((await redis.command('KEYS', 'celery-task-meta-*')) as string[]).filter((key) => key.length < 50);
      expect(metas).toEqual(answered === undefined ? [] : [`celery-task-meta-${answered}`]);
      if (answered !== undefined) await redis.command('DEL', `celery-task-meta-${answered}`);
    },
  );

  test('a message with null headers and no task is logged as unknown, and quarantined with empty headers', async () => {
    await redis.command('DEL', 'celeriac:quarantine');
    const from = worker.output().length;
    await redis.command('LPUSH', 'celery', message('null', { envelope: { headers: null } }));
    await until('it is in the quarantine', async () => (await quarantined()).length > 0);
    await stillWorks();
    expect(JSON.parse((await quarantined())[0]?.message.toString() ?? '')).toMatchObject({ headers: {} });
    const problems = problemsIn(worker.output().slice(from));
    expect(problems).toEqual([expect.stringContaining(sentences.unknownMessage.split('\n')[0] as string)]);
  });
});

describe('compared with a Python worker', () => {
  let other: string;
  let otherRedis: RedisPort;

  beforeAll(async () => {
    other = server.freshDb();
    otherRedis = testPort(other);
    await startPythonWorker({ broker: other });
  });

  const answered = badMessages().filter((bad) => bad.answered !== undefined && !bad.differsFromCelery);
  const cases = [
    ...answered.map(({ what, raw, answered: id }) => ({ what, raw: raw as string, id: id as string })),
    ...oddMessages(),
  ];
  test.each(cases)('celeriac stores the same result as Celery: $what', async ({ id, raw }) => {
    for (const port of [redis, otherRedis]) await port.command('LPUSH', 'celery', raw);
    const [ours, theirs] = [await answerOf(redis, id), await answerOf(otherRedis, id)];
    const plain = (answer: Answer): Answer => ({
      ...answer,
      result: String(answer.result).replaceAll('interop_app.', ''),
    });
    expect(plain(ours)).toEqual(plain(theirs));
    await nothingHeld();
  });
});

describe('a body of 64 MB', () => {
  const body = `[["${'x'.repeat(64 * 1024 * 1024)}"], {}, {}]`;

  test('the task runs if its message is within the size limit', async () => {
    const large = await startWorker({ broker: url }, { args: ['-n', 'large@%h', '-Q', 'large'] });
    await redis.command('LPUSH', 'large', message('m1', { bodyText: body, headers: { task: 'tasks.size' } }));
    expect(await client.asyncResult('m1').get({ timeout: 60 })).toBe(64 * 1024 * 1024);
    expect(await large.stop()).toBe(0);
    await nothingHeld();
  });

  test('a message over celeriac_max_message_bytes is quarantined, and the next task still runs', async () => {
    await redis.command('DEL', 'celeriac:quarantine');
    const settings = { celeriac_max_message_bytes: 1_000_000 };
    const small = await startWorker({ broker: url }, { args: ['-n', 'small@%h', '-Q', 'small'], settings });
    const raw = message('m2', { bodyText: body, headers: { task: 'tasks.size' } });
    await redis.command('LPUSH', 'small', raw, message('m3'));
    expect(await client.asyncResult('m3').get({ timeout: 60 })).toBe(4);
    await until('it is in the quarantine', async () => (await redis.command('XLEN', 'celeriac:quarantine')) === 1);
    const [kept] = await quarantined();
    expect(kept?.message.equals(Buffer.from(raw))).toBe(true);
    expect(kept?.reason).toMatch(/over celeriac_max_message_bytes \(1000000\)/);
    expect(await small.stop()).toBe(0);
    expect(small.output().match(/over celeriac_max_message_bytes/g)).toHaveLength(1);
    await redis.command('DEL', 'celeriac:quarantine');
  });
});

test("malformed messages held by a dead worker do not break a Python worker's restore of unacked messages", async () => {
  const broker = server.freshDb();
  const own = testPort(broker);
  const proxy = await Proxy.start(broker);
  await own.command('LPUSH', 'celery', '{"body": ', message('hidden', { envelope: { headers: [] } }));
  await own.command('SCRIPT', 'LOAD', TAKE.lua);
  const taken = proxy.hold('reply', calls(TAKE));
  const victim = await startWorker({ broker: proxy.url }, { args: ['-c', '5'], awaitReady: false });
  await taken;
  await victim.kill();
  const takenAt = Date.now();
  // Python restores the newest entries first, so it reaches this one only if nothing else stops its sweep.
  await own.command('HSET', 'unacked', 'old', `[${message('swept')}, "", "celery"]`);
  await own.command('ZADD', 'unacked_index', 1, 'old');
  await until('the visibility timeout has passed', () => Date.now() > takenAt + 1000);
  // The killed worker may have been in its first sweep, whose mutex would last five minutes.
  await own.command('DEL', 'unacked_mutex');
  const settings = { broker_transport_options: { visibility_timeout: 1 } };
  const python = await startPythonWorker({ broker }, { settings });
  expect(await answerOf(own, 'swept')).toEqual({ status: 'SUCCESS', result: '4' });
  expect(await python.stop()).toBe(0);
  expect(python.output()).not.toContain('Traceback');
  expect(await own.command('HLEN', 'unacked')).toBe(2);
});

describe('Redis keys of the wrong type', () => {
  test('a queue key of the wrong type is logged once, blocks no other queue, and the queue recovers when it is deleted', async () => {
    await redis.command('SET', 'blocked', 'x');
    const own = await startWorker({ broker: url }, { args: ['-n', 'blocked@%h', '-Q', 'blocked,free'] });
    await redis.command('LPUSH', 'free', message('t1'));
    expect(await client.asyncResult('t1').get({ timeout: 60 })).toBe(4);
    await redis.command('DEL', 'blocked');
    await redis.command('LPUSH', 'blocked', message('t2'));
    expect(await client.asyncResult('t2').get({ timeout: 60 })).toBe(4);
    expect(await own.stop()).toBe(0);
    const told = problemsIn(own.output());
    expect(told).toEqual([expect.stringMatching(/The key "blocked" of a queue is not a list/)]);
  });

  test.each(['unacked', 'unacked_index'])(
    'if the key %s has the wrong type, the worker logs that once and retries until the key is deleted',
    async (key) => {
      const own = await startWorker({ broker: url }, { args: ['-n', 'own@%h', '-Q', 'own', '-l', 'debug'] });
      await redis.command('DEL', key);
      await redis.command('SET', key, 'x');
      await redis.command('LPUSH', 'own', message(`t-${key}`));
      await until('it is told', () => /WRONGTYPE.*used for something else/.test(own.output()));
      await until('further attempts', () => own.output().split('WRONGTYPE').length > 4);
      // The message is still in its queue, or in the idle worker's inbox.
      const lists = ['own', ...((await redis.command('KEYS', 'celeriac:inbox:*:own')) as string[])];
      const lengths = (await redis.pipeline(lists.map((list) => ['LLEN', list]))) as number[];
      expect(lengths.reduce((sum, length) => sum + length, 0)).toBe(1);
      // The error is logged once, regardless of the number of attempts.
      const told = own
        .output()
        .split('\n')
        .filter((line) => PROBLEM.test(line) && line.includes('WRONGTYPE'));
      expect(told).toHaveLength(1);
      await redis.command('DEL', key);
      expect(await client.asyncResult(`t-${key}`).get({ timeout: 60 })).toBe(4);
      expect(await own.stop()).toBe(0);
    },
  );
});
