import { beforeEach, describe, expect, test } from '@jest/globals';
import {
  checkSize,
  ResultWriter,
  type ResultWriterOptions,
  type Write,
} from '../../../src/backend/redis/result-writer.ts';
import { BackendError, BrokerConnectionError, RedisReplyError } from '../../../src/errors.ts';
import { FakeRedis } from './fake-redis.ts';
import { recordingLogger, type LogLine } from './recording-logger.ts';

let redis: FakeRedis;
let lines: LogLine[];

function writer(options: Partial<ResultWriterOptions> = {}): ResultWriter {
  return new ResultWriter({
    redis,
    logger: recordingLogger(lines),
    retry: { maxRetries: Infinity, pauseMs: () => 1, maxOutageMs: Infinity },
    statusOf: async (stored) => (JSON.parse(stored.toString()) as { status: string }).status,
    ...options,
  });
}

function write(id: string, state: string, text = ''): Write {
  return {
    key: id,
    value: Buffer.from(`{"status": "${state}", "result": "${text}"}`),
    expiresSeconds: 60,
    isReady: ['SUCCESS', 'FAILURE', 'REVOKED'].includes(state),
    isSuccess: state === 'SUCCESS',
    onlyIfWaiting: false,
    taskId: id,
    state,
  };
}

const stored = (id: string): string => redis.values.get(id)?.toString() ?? 'nothing';
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
/** Resolves once the first Redis call has started. */
const called = async (): Promise<void> => {
  while (redis.calls.length === 0) await turn();
};
const lost = (): Error => new BrokerConnectionError('connection lost');
const oom = (): Error => new RedisReplyError('OOM', 'OOM command not allowed');

beforeEach(() => {
  redis = new FakeRedis();
  lines = [];
});

describe('result write batching', () => {
  test('writes from the same tick are sent in one call, in order', async () => {
    const results = writer();
    await Promise.all([
      results.write(write('a', 'STARTED')),
      results.write(write('b', 'FAILURE')),
      results.write(write('a', 'SUCCESS')),
    ]);
    expect(redis.calls).toEqual([['a', 'b', 'a']]);
    expect(stored('a')).toContain('SUCCESS');
    expect(results.pending).toBe(0);
  });

  test('writes made during a call are batched into the next call', async () => {
    let open = (): void => {};
    redis.gate = new Promise((resolve) => (open = resolve));
    const results = writer();
    const first = results.write(write('a', 'FAILURE'));
    await called();
    const later = ['b', 'c', 'd'].map((id) => results.write(write(id, 'FAILURE')));
    await turn();
    expect(results.pending).toBe(4);
    redis.gate = null;
    open();
    await Promise.all([first, ...later]);
    expect(redis.calls).toEqual([['a'], ['b', 'c', 'd']]);
  });

  test('batches respect the count and byte limits, and an oversized record is sent alone', async () => {
    const results = writer({ maxRecords: 2, maxBytes: 200 });
    const big = 'x'.repeat(500);
    await Promise.all(
      [write('a', 'FAILURE'), write('b', 'FAILURE'), write('c', 'FAILURE'), write('d', 'FAILURE', big)].map((one) =>
        results.write(one),
      ),
    );
    expect(redis.calls).toEqual([['a', 'b'], ['c'], ['d']]);
  });

  test("a record above Redis' size limit is refused as it is encoded", () => {
    const value = { length: 512 * 1024 * 1024 + 1 } as Buffer;
    expect(() => checkSize({ ...write('a', 'SUCCESS'), value })).toThrow(/result of task a .*bytes/);
  });
});

describe('while Redis is unavailable', () => {
  test('writes are queued and later sent in order, and the outage and the recovery are each logged once', async () => {
    redis.faults.push(lost(), lost(), lost());
    const results = writer();
    await Promise.all([results.write(write('a', 'FAILURE', '1')), results.write(write('a', 'REVOKED', '2'))]);
    expect(redis.calls).toEqual([
      ['a', 'a'],
      ['a', 'a'],
      ['a', 'a'],
      ['a', 'a'],
    ]);
    expect(stored('a')).toContain('REVOKED');
    await results.close();
    expect(lines.map(({ level }) => level)).toEqual(['error', 'info']);
  });

  test('a later write never overtakes a write that is being retried', async () => {
    redis.faults.push(lost());
    const results = writer({ maxRecords: 1 });
    const started = results.write(write('a', 'FAILURE'));
    const done = results.write(write('a', 'REVOKED'));
    await Promise.all([started, done]);
    expect(redis.published.map((text) => /FAILURE|REVOKED/.exec(text)?.[0])).toEqual(['FAILURE', 'REVOKED']);
  });

  test('the writer detects the outage even if the connection keeps the pending call to resend it', async () => {
    let open = (): void => {};
    redis.gate = new Promise((resolve) => (open = resolve));
    const results = writer();
    const all = [results.write(write('a', 'SUCCESS'))];
    await called();
    redis.emit('lost');
    for (let i = 0; i < 100; i += 1) all.push(results.write(write('b', 'PROGRESS', String(i))));
    expect(results.pending).toBe(2);
    redis.isReady = true;
    redis.gate = null;
    open();
    await Promise.all(all);
    await results.close();
    expect(redis.calls).toEqual([['a'], ['b']]);
    expect(lines.map(({ level }) => level)).toEqual(['error', 'info']);
  });

  test('the retry backoff ends as soon as the connection is ready', async () => {
    redis.faults.push(lost());
    const results = writer({ retry: { maxRetries: Infinity, pauseMs: () => 3_600_000, maxOutageMs: Infinity } });
    const done = results.write(write('a', 'SUCCESS'));
    while (lines.length === 0) await turn();
    await turn();
    redis.emit('ready');
    await done;
    expect(stored('a')).toContain('SUCCESS');
  });

  test("a queued progress update is replaced by the task's next state, but a final state never is", async () => {
    redis.faults.push(lost());
    const results = writer({ retry: { maxRetries: Infinity, pauseMs: () => 3_600_000, maxOutageMs: Infinity } });
    const first = results.write(write('a', 'PROGRESS', '1'));
    while (lines.length === 0) await turn();
    const all = [first];
    for (let i = 2; i < 500; i += 1) all.push(results.write(write('a', 'PROGRESS', String(i))));
    expect(results.pending).toBe(1);
    all.push(results.write(write('a', 'FAILURE')), results.write(write('a', 'PROGRESS', 'late')));
    expect(results.pending).toBe(3);
    await turn();
    redis.emit('ready');
    await Promise.all(all);
    expect(redis.published.map((text) => (JSON.parse(text) as { result: string }).result)).toEqual(['499', '', 'late']);
  });

  test('above maxWaitingBytes, intermediate states are rejected but final states are still queued', async () => {
    redis.faults.push(lost());
    const results = writer({
      retry: { maxRetries: Infinity, pauseMs: () => 3_600_000, maxOutageMs: Infinity },
      maxWaitingBytes: 100,
    });
    const first = results.write(write('a', 'SUCCESS', 'x'.repeat(100)));
    while (lines.length === 0) await turn();
    await expect(results.write(write('b', 'PROGRESS'))).rejects.toThrow(/are already waiting for Redis/);
    const kept = results.write(write('b', 'SUCCESS'));
    await turn();
    redis.emit('ready');
    await Promise.all([first, kept]);
    await results.write(write('c', 'PROGRESS'));
  });

  test('a write rejects after maxRetries, and later writes still work', async () => {
    redis.faults.push(lost(), lost(), lost());
    const results = writer({ retry: { maxRetries: 2, pauseMs: () => 0, maxOutageMs: Infinity } });
    await expect(results.write(write('a', 'SUCCESS'))).rejects.toMatchObject({
      code: 'CELERIAC_BACKEND',
      message: expect.stringContaining('failed after 3 attempts: connection lost') as unknown,
    });
    await results.write(write('b', 'SUCCESS'));
    expect(results.pending).toBe(0);
  });
});

test('an outage longer than maxOutageMs rejects the pending writes and later ones', async () => {
  let open = (): void => {};
  redis.gate = new Promise((resolve) => (open = resolve));
  const results = writer({ retry: { maxRetries: 3, pauseMs: () => 1, maxOutageMs: 20 } });
  const inFlight = results.write(write('a', 'SUCCESS'));
  await called();
  redis.emit('lost');
  const settled = await Promise.allSettled([inFlight, results.write(write('b', 'SUCCESS'))]);
  expect(settled.map((one) => (one.status === 'rejected' ? String(one.reason) : one.status))).toEqual([
    expect.stringContaining('no connection for 0.02 s'),
    expect.stringContaining('no connection for 0.02 s'),
  ]);
  await expect(results.write(write('c', 'SUCCESS'))).rejects.toThrow(/no connection/);
  redis.emit('ready');
  redis.gate = null;
  open();
  await results.write(write('d', 'SUCCESS'));
  expect(results.pending).toBe(0);
  expect([...redis.values.keys()]).toEqual(['a', 'd']);
});

describe('when Redis rejects a write', () => {
  test.each(['OOM', 'READONLY', 'LOADING', 'MISCONF', 'NOREPLICAS', 'BUSY'])(
    'the record is resent after the temporary error %s',
    async (word) => {
      redis.faults.push(new RedisReplyError(word, `${word} not now`), () => ['refused', `${word} not now`]);
      const results = writer();
      await results.write(write('a', 'SUCCESS'));
      expect(redis.calls).toHaveLength(3);
      await results.close();
      expect(lines.map(({ level }) => level)).toEqual(['error', 'info']);
    },
  );

  test('the record is resent after NOPERM if an earlier write succeeded', async () => {
    const results = writer();
    await results.write(write('a', 'SUCCESS'));
    redis.faults.push(new RedisReplyError('NOPERM', 'NOPERM'), () => ['refused', 'NOPERM no permission']);
    await results.write(write('b', 'SUCCESS'));
    expect(redis.calls).toEqual([['a'], ['b'], ['b'], ['b']]);
  });

  test('a permanent error fails only the affected record', async () => {
    redis.faults.push((key) => (key === 'b' ? ['refused', 'WRONGTYPE Operation against a key'] : null));
    const results = writer();
    const [a, b, c] = await Promise.allSettled(['a', 'b', 'c'].map((id) => results.write(write(id, 'SUCCESS'))));
    expect([a?.status, b?.status, c?.status]).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect((b as PromiseRejectedResult).reason).toBeInstanceOf(BackendError);
    expect(String((b as PromiseRejectedResult).reason)).toContain('result of task b (SUCCESS) not stored: WRONGTYPE');
    expect(redis.calls).toHaveLength(1);
  });

  test('a rejected batch is resent record by record, so that only the bad record fails', async () => {
    const denied = new RedisReplyError('CLOSED', 'larger than the server allows');
    redis.faults.push(denied, () => null, denied);
    const results = writer();
    const settled = await Promise.allSettled(['a', 'b', 'c'].map((id) => results.write(write(id, 'SUCCESS'))));
    expect(settled.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(redis.calls).toEqual([['a', 'b', 'c'], ['a'], ['b'], ['c']]);
  });

  test('an outage while resending record by record keeps the remaining records in order', async () => {
    redis.faults.push(new RedisReplyError('CLOSED', 'too large'), () => null, oom());
    const results = writer();
    await Promise.all(['a', 'b', 'c', 'b'].map((id, i) => results.write(write(id, 'FAILURE', String(i)))));
    expect(redis.calls).toEqual([['a', 'b', 'c', 'b'], ['a'], ['b'], ['b', 'c', 'b']]);
    expect(stored('b')).toContain('"3"');
  });

  test('a rejected state is not resent if a later state of the task was stored', async () => {
    redis.faults.push((_key, i) => (i === 0 ? ['refused', 'OOM command not allowed'] : null));
    const results = writer();
    await Promise.all([results.write(write('a', 'STARTED')), results.write(write('a', 'FAILURE'))]);
    expect(stored('a')).toContain('FAILURE');
    expect(redis.calls).toHaveLength(1);
  });

  test('a denied PUBLISH is logged once and does not fail the write', async () => {
    redis.faults.push(
      () => ['unpublished', 'NOPERM channel'],
      () => ['unpublished', 'NOPERM channel'],
    );
    const results = writer();
    await results.write(write('a', 'SUCCESS'));
    await results.write(write('b', 'SUCCESS'));
    expect(lines).toMatchObject([{ level: 'error', message: expect.stringContaining('NOPERM channel') as unknown }]);
  });
});

describe('a stored result that the Lua script cannot parse', () => {
  test('is decoded by the writer, and kept if it is a SUCCESS', async () => {
    redis.faults.push(() => ['unsure', '{"result": 1, "status": "SUCCESS"}']);
    const results = writer();
    await results.write(write('a', 'FAILURE'));
    expect(stored('a')).toBe('nothing');
    expect(redis.calls).toHaveLength(1);
  });

  test('is overwritten if it is not a SUCCESS, with a warning if it is corrupt', async () => {
    redis.faults.push((key) => ['unsure', key === 'a' ? '{"result": 1, "status": "FAILURE"}' : 'rubbish']);
    const results = writer();
    await Promise.all([results.write(write('a', 'SUCCESS')), results.write(write('b', 'SUCCESS'))]);
    expect(stored('a')).toContain('SUCCESS');
    expect(stored('b')).toContain('SUCCESS');
    expect(lines).toMatchObject([{ level: 'warn', message: expect.stringContaining('task b') as unknown }]);
  });
});

describe('closing the result writer', () => {
  test('flushes pending writes immediately, even during a backoff, and rejects new writes', async () => {
    redis.faults.push(lost());
    const results = writer({ retry: { maxRetries: Infinity, pauseMs: () => 3_600_000, maxOutageMs: Infinity } });
    const done = results.write(write('a', 'SUCCESS'));
    while (lines.length === 0) await turn();
    await turn();
    await results.close();
    await done;
    expect(stored('a')).toContain('SUCCESS');
    expect(redis.listenerCount('ready')).toBe(0);
    await expect(results.write(write('b', 'SUCCESS'))).rejects.toThrow(/closed/);
    await results.close();
  });

  test('rejects and logs the writes that did not finish in time', async () => {
    redis.gate = new Promise(() => {});
    const results = writer();
    const inFlight = results.write(write('a', 'SUCCESS'));
    await called();
    const waiting = results.write(write('b', 'SUCCESS'));
    const settled = Promise.allSettled([inFlight, waiting]);
    await results.close(20);
    expect((await settled).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(lines).toMatchObject([
      { level: 'error', fields: { results: ['result of task a (SUCCESS)', 'result of task b (SUCCESS)'] } },
    ]);
  });
});
