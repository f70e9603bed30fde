/** The contract tests for every result backend. Call it inside a `describe` whose site has created its tables. */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import type { Backend } from '../../../src/backend/backend.ts';
import type { ChordPart } from '../../../src/backend/chords.ts';
import { BackendError, EncodeError, TimeoutError } from '../../../src/errors.ts';
import { resultTuple, type ResultRecord, type TaskMeta } from '../../../src/protocol/result-meta.ts';
import { Decimal } from '../../../src/protocol/values/typed-values.ts';
import { until } from '../../support/until.ts';
import type { Kind, Site } from './site.ts';

export const FAILURE = { exc_type: 'ValueError', exc_message: ['no', 1], exc_module: 'builtins' };

export const record = (taskId: string, state: string, result: unknown = null): ResultRecord => ({
  taskId,
  state,
  result,
});

/** Starts a chord with `size` parts, each of which has succeeded with its index as the result. */
export async function endedParts(backend: Backend, size: number): Promise<[ChordPart, ChordPart, ...ChordPart[]]> {
  const groupId = randomUUID();
  const parts = Array.from({ length: size }, (_, at) => ({
    groupId,
    groupIndex: at,
    taskId: randomUUID(),
    state: 'SUCCESS',
    result: at,
  }));
  await backend.chords.begin?.(
    groupId,
    resultTuple(
      groupId,
      null,
      parts.map(({ taskId }) => resultTuple(taskId)),
    ),
  );
  await backend.chords.setSize(groupId, size);
  await Promise.all(parts.map((part) => backend.store(part)));
  return parts as unknown as [ChordPart, ChordPart];
}

export function backendContract(kind: Kind, site: () => Site): void {
  let backend: Backend;
  /** A second backend with separate connections. */
  let other: Backend;
  const open = (): Promise<Backend> => site().app({ celeriac_lease_seconds: 2 }).backend();
  beforeAll(async () => {
    [backend, other] = await Promise.all([open(), open()]);
  });

  test('a task without a stored state is pending', async () => {
    expect(await backend.fetch('unknown')).toMatchObject({ status: 'PENDING', result: null });
    await expect(backend.fetch('')).rejects.toThrow(BackendError);
  });

  test('storing a result warns its owner about an object that becomes {}', async () => {
    const [id, lines] = [randomUUID(), [] as string[]];
    const owner = { name: id, logger: { warn: (line: string) => void lines.push(line) } };
    await backend.store(record(id, 'SUCCESS', [new Blob(['text'])]), { owner });
    expect([(await other.fetch(id)).result, lines]).toEqual([[{}], [expect.stringContaining('of type Blob')]]);
  });

  test('another connection reads a result as soon as it is stored', async () => {
    const id = randomUUID();
    const result = { price: new Decimal('1.50'), bytes: Buffer.of(0, 255), list: [1, 2.5, null, true] };
    await backend.store(record(id, 'SUCCESS', result));
    const meta = await other.fetch(id);
    expect(meta).toMatchObject({ taskId: id, status: 'SUCCESS', traceback: null });
    expect(meta.result).toEqual(result);
    expect(Math.abs(Date.parse(meta.dateDone ?? '') - Date.now())).toBeLessThan(300_000);
  });

  test('SQL metacharacters in ids, states and results are stored literally', async () => {
    const text = `'); DROP TABLE x; -- "\`\\ ? $1 %s é 🌱`;
    await backend.store({ ...record(text, "it's ?", `${text}\0`), traceback: text });
    expect(await other.fetch(text)).toMatchObject({ status: "it's ?", result: `${text}\0`, traceback: text });
  });

  test('a stored failure keeps its exception, traceback and extended metadata', async () => {
    const id = randomUUID();
    const extended = { name: 'a.task', args: [1], kwargs: { b: 2 }, worker: 'w@h', retries: 1, queue: 'q' };
    await backend.store({ ...record(id, 'FAILURE', FAILURE), traceback: 'line 1\nline 2', extended });
    expect(await other.fetch(id)).toMatchObject({
      status: 'FAILURE',
      result: FAILURE,
      traceback: 'line 1\nline 2',
      extra: { name: 'a.task', args: [1], kwargs: { b: 2 }, worker: 'w@h' },
    });
  });

  // Concurrent writes are merged in one batch. Sequential writes are resolved by the store.
  test.each([true, false])(
    'SUCCESS is never overwritten, and other states are applied in write order (batched: %s)',
    async (isTogether) => {
      const [succeeded, failed, running, waiting] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()];
      const writes = [
        () => backend.store(record(succeeded, 'STARTED')),
        () => backend.store(record(succeeded, 'SUCCESS', 1)),
        () => backend.store(record(succeeded, 'SUCCESS', 2)),
        () => backend.store(record(succeeded, 'FAILURE', FAILURE)),
        () => backend.store(record(failed, 'FAILURE', FAILURE)),
        () => backend.store(record(failed, 'PROGRESS', 3)),
        () => backend.store(record(running, 'STARTED')),
        () => backend.store(record(running, 'REVOKED', FAILURE), { onlyIfWaiting: true }),
        () => backend.store(record(waiting, 'RETRY', FAILURE)),
        () => backend.store(record(waiting, 'REVOKED', FAILURE), { onlyIfWaiting: true }),
      ];
      if (isTogether) await Promise.all(writes.map((write) => write()));
      else for (const write of writes) await write();
      expect(await other.fetchMany([succeeded, failed, running, waiting])).toMatchObject([
        { status: 'SUCCESS', result: 1 },
        { status: 'PROGRESS', result: 3 },
        { status: 'STARTED' },
        { status: 'REVOKED' },
      ]);
    },
  );

  test('two connections that write the same 1200 tasks lose no SUCCESS', async () => {
    const ids = Array.from({ length: 1200 }, () => randomUUID());
    await Promise.all([
      ...ids.map((id, at) => backend.store(record(id, 'SUCCESS', at))),
      ...ids.toReversed().map((id) => other.store(record(id, 'STARTED'))),
    ]);
    expect((await other.fetchMany(ids)).map((meta) => (meta as TaskMeta).result)).toEqual(ids.map((_, at) => at));
  });

  test('an unserializable result is rejected without affecting other writes', async () => {
    const id = randomUUID();
    const good = backend.store(record(id, 'SUCCESS', 1));
    await expect(backend.store(record(randomUUID(), 'SUCCESS', () => 1))).rejects.toThrow(EncodeError);
    await good;
    expect(await other.fetch(id)).toMatchObject({ result: 1 });
  });

  test('wait() reports progress, and then resolves with the result', async () => {
    const id = randomUUID();
    const updates: unknown[] = [];
    const waiting = other.wait(id, { onUpdate: ({ result }) => updates.push(result) });
    await expect(other.wait(id, { timeoutMs: 50 })).rejects.toThrow(TimeoutError);
    await backend.store(record(id, 'PROGRESS', 1));
    await until('the update', () => updates.length > 0);
    await backend.store(record(id, 'SUCCESS', 2));
    expect(await waiting).toMatchObject({ result: 2 });
    expect(new Set(updates)).toEqual(new Set([1]));
    expect(await other.wait(id)).toMatchObject({ result: 2 });
  });

  test('watch() reports each task that finishes', async () => {
    const ids = [randomUUID(), randomUUID()];
    const ended: unknown[] = [];
    const stop = other.watch(ids, ({ result }) => ended.push(result));
    await Promise.all(ids.map((id, at) => backend.store(record(id, 'SUCCESS', at))));
    await until('both ends', () => ended.length === 2);
    stop();
    expect(ended.toSorted()).toEqual([0, 1]);
  });

  test('a forgotten result is pending, and a cleanup leaves fresh results', async () => {
    const [forgotten, kept] = [randomUUID(), randomUUID()];
    await Promise.all([forgotten, kept].map((id) => backend.store(record(id, 'SUCCESS'))));
    await backend.forget(forgotten);
    await backend.cleanup?.();
    expect(await other.fetchMany([forgotten, kept])).toMatchObject([{ status: 'PENDING' }, { status: 'SUCCESS' }]);
  });

  test('a group is saved, replaced, restored and deleted', async () => {
    const id = randomUUID();
    const tuple = resultTuple(id, null, [
      resultTuple('a', resultTuple('b')),
      resultTuple('g', null, [resultTuple('c')]),
    ]);
    await backend.groups.save(id, resultTuple(id, null, []));
    await backend.groups.save(id, tuple);
    expect(await other.groups.restore(id)).toEqual(tuple);
    await backend.groups.delete(id);
    expect(await other.groups.restore(id)).toBeNull();
  });

  test('checkpoints and throttles are shared between connections', async () => {
    const key = randomUUID();
    await backend.values.set(key, 'saved', 60);
    expect(await other.values.get(key)).toBe('saved');
    expect(await backend.values.takeTurn(`${key}:turns`, 1, 3600)).toBe(0);
    expect(await other.values.takeTurn(`${key}:turns`, 1, 3600)).toBeGreaterThan(0);
  });

  test('close() flushes pending writes and rejects pending waits', async () => {
    const id = randomUUID();
    const own = await open();
    const waiting = expect(own.wait('never')).rejects.toThrow(BackendError);
    const storing = own.store(record(id, 'SUCCESS', 1));
    await own.close();
    await Promise.all([waiting, storing]);
    expect(await other.fetch(id)).toMatchObject({ result: 1 });
    await expect(own.store(record(randomUUID(), 'SUCCESS'))).rejects.toThrow(/closed/u);
  });

  if (kind === 'db+' || kind === 'django-cache') {
    test('the backend relies on celery.chord_unlock to complete chords', async () => {
      expect(backend.chords.needsUnlockTask).toBe(true);
      const part = { groupId: 'g', groupIndex: 0, taskId: 't', state: 'SUCCESS', result: 1 };
      expect(await backend.chords.add(part, 'token')).toBe('counted');
    });
    return;
  }

  test('a chord part that is delivered twice counts once, and the last part gets all results in order', async () => {
    const [first, second, third] = await endedParts(backend, 3);
    const { groupId } = first;
    const again = await Promise.all([backend, backend, other].map(({ chords }, at) => chords.add(second, `try ${at}`)));
    expect(again).toEqual(['counted', 'counted', 'counted']);
    expect(await backend.chords.add(third as ChordPart, 'third')).toBe('counted');
    expect(await other.chords.add(second, 'late')).toBe('counted');
    expect(await other.chords.add(first, 'last')).toBe('complete');
    expect((await other.chords.read(groupId)).map(({ result }) => result)).toEqual([0, 1, 2]);
    expect(await other.chords.size(groupId)).toBe(3);
    expect(await other.chords.hold(groupId, 'last')).toBe(true);
    await other.chords.end(groupId, 'last', 'sent');
    expect(await backend.chords.add(first, 'after')).not.toBe('complete');
  });

  test('exactly one of 300 concurrent parts on two connections completes the chord', async () => {
    const parts = await endedParts(backend, 300);
    const answers = await Promise.all(parts.map((part, at) => (at % 2 ? backend : other).chords.add(part, `${at}`)));
    expect(answers.filter((answer) => answer !== 'counted')).toEqual(['complete']);
  });

  test("if a worker dies on a chord's last part, the redelivery completes the chord after the lock expires", async () => {
    const [first, last] = await endedParts(backend, 2);
    await backend.chords.add(first, 'first');
    expect(await backend.chords.add(last, 'dead')).toBe('complete');
    expect(await other.chords.add({ ...last, isRedelivered: true }, 'next')).toBe('complete');
    expect(await backend.chords.hold(last.groupId, 'dead')).toBe(false);
  });
}
