/**
 * If part of a canvas will never run, its results fail instead of staying pending. A chord waits for its whole header.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import {
  Celeriac,
  chain,
  chord,
  group,
  type GroupResult,
  type AnySignature,
  type ResultBase,
  type TaskContext,
} from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker, type TestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const GET = { timeout: 60 };
const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
let worker: TestWorker;
/** Finishes the task `late`. Only set while that task runs. */
let open: (() => void) | undefined;

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  // With this join timeout, a worker that completes a chord too early stays blocked.
  app = new Celeriac('unrun', { brokerUrl: url, resultBackend: url, resultChordJoinTimeout: 600 });
  app.configure({ logger: keepingLogger([]) });
  app.task('echo', { params: ['*args'] }, (args: unknown[]) => args);
  app.task('fail', { params: ['*args'] }, () => {
    throw new RangeError('no');
  });
  app.task('late', () => new Promise<string>((resolve) => (open = () => resolve('late'))));
  app.task('extend', { bind: true }, async (task: TaskContext) => {
    await task.addToChord(group(s('echo', 1), s('echo', 2)));
    return 'own';
  });
  worker = autoClose(await startTestWorker(app, { concurrency: 5 }));
});

const s = (task: string, ...args: unknown[]): ReturnType<Celeriac['signature']> => app.signature(task, { args });

/** Returns the task ids of a result and of all its parents. */
function idsOf(result: ResultBase): string[] {
  const ids: string[] = [];
  for (let node: ResultBase | null = result; node !== null; node = node.parent) ids.push(...node.taskIds());
  return ids;
}

describe('a canvas that fails partway', () => {
  test.each<[what: string, compose: () => AnySignature]>([
    ['a group after a task that fails', () => chain(s('fail'), group(s('echo'), chain(s('echo'), s('echo'))))],
    ['a chord after a task that fails', () => chain(s('fail'), chord([s('echo'), s('echo')], s('echo')))],
    [
      'a header with a failed chain to a group',
      () => chord([chain(s('fail'), group(s('echo'), s('echo'))), s('echo')], s('echo')),
    ],
    [
      'a header with a failed chain to a chord',
      () => chord([chain(s('fail'), chord([s('echo')], s('echo'))), s('echo')], s('echo')),
    ],
    ['a body that ends in a group', () => chord([s('fail')], chain(s('echo'), group(s('echo'), s('echo'))))],
    ['a body that is a chord', () => chord([s('fail')], chord([s('echo'), s('echo')], s('echo')))],
    ['a chain with an unregistered task', () => chain(s('nobody.knows'), s('echo'), group(s('echo'), s('echo')))],
    ['a chain with a task that has expired', () => chain(s('echo').set({ expires: -10 }), s('echo'))],
  ])('every task reaches a final state in %s', async (_, compose) => {
    const result = await compose().applyAsync();
    const backend = await app.backend();
    for (const id of idsOf(result))
      expect([id, (await backend.wait(id, { timeoutMs: 60_000 })).status]).toEqual([
        id,
        expect.stringMatching(/SUCCESS|FAILURE|REVOKED/),
      ]);
    await expect(result.get(GET)).rejects.toBeInstanceOf(Error);
  });
});

test('an expired redelivery of a successful task does not fail the next step of its chain', async () => {
  const steps = chain(s('echo'), s('echo'));
  const result = steps.freeze();
  const backend = await app.backend();
  await backend.store({ taskId: String(result.parent?.id), state: 'SUCCESS', result: [] });
  await steps.applyAsync({ expires: -10 });
  await worker.idle();
  expect((await backend.fetch(result.id)).status).toBe('PENDING');
});

describe('a chord waits for the whole header', () => {
  const sizeKey = (result: ResultBase): string => `celery-taskset-meta-${String(result.parent?.id)}.s`;

  test.each([
    ['a chain in the header ends in a group', false],
    ['a Python worker overwrites the size with that of a nested group', true],
  ])('the body gets all results when %s', async (_, isOverwritten) => {
    onCleanup(() => open?.());
    const header = [chain(s('echo', 1), group(s('echo', 2), s('echo', 3))), s('late')];
    const result = await chord(header, s('echo')).applyAsync();
    if (isOverwritten) await redis.command('SETEX', sizeKey(result), 100, 2);
    const inner = (result.parent as GroupResult).results[0] as GroupResult;
    await inner.get(GET);
    await until('both are counted', async () => {
      const parts = await redis.command('ZCARD', sizeKey(result).replace(/s$/, 'j'));
      return parts === 2 && open !== undefined && worker.worker.state.active.size === 1;
    });
    open?.();
    open = undefined;
    expect(await result.get(GET)).toEqual([
      [
        [
          [2, [1]],
          [3, [1]],
        ].map(([n, before]) => [before, n]),
        'late',
      ],
    ]);
  });

  test('the body gets the results of a group that a header task adds', async () => {
    const result = await chord([s('extend'), s('echo', 0)], s('echo')).applyAsync();
    const [values] = (await result.get(GET)) as [unknown[]];
    expect(values).toHaveLength(3);
    expect(values).toEqual(expect.arrayContaining(['own', [0], [[1], [2]]]));
  });
});

describe("waiting for a chain's result", () => {
  test.each<[what: string, compose: () => AnySignature]>([
    ['a task', () => chain(s('echo'), s('echo'), s('echo'))],
    ['a group', () => chain(s('echo'), s('echo'), group(s('echo'), s('echo')))],
  ])('get() rejects when only the first step is stored as revoked, in a chain that ends in %s', async (_, compose) => {
    const result = compose().freeze();
    const first = result.parent?.parent as ResultBase;
    const outcome = result.get(GET).catch((error: unknown) => error);
    const channel = `celery-task-meta-${first.id}`;
    await until('it listens', async () => ((await redis.command('PUBSUB', 'NUMSUB', channel)) as unknown[])[1] === 1);
    const exception = { exc_type: 'TaskRevokedError', exc_message: ['revoked'], exc_module: 'celery.exceptions' };
    await (await app.backend()).store({ taskId: first.id, state: 'REVOKED', result: exception });
    expect(await outcome).toMatchObject({ name: 'TaskRevokedError' });
  });
});
