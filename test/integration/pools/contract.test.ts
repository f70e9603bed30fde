/** The contract of all pools: a task has the same inputs and outcomes in each of them. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import type { Event } from '../../../src/events/event.ts';
import type { AsyncResult } from '../../../src/results/async-result.ts';
import { DateTime, Decimal } from '../../../src/protocol/values/typed-values.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');

const server = useRedis();

const POOLS = [
  ['solo', []],
  ['async', ['-c', '10']],
  ['threads', ['-c', '2']],
  ['prefork', ['-c', '2']],
  ['prefork with --child-concurrency', ['-c', '1', '--child-concurrency', '4']],
] as const;

describe.each(POOLS)('pool %s', (title, args) => {
  const pool = title.split(' ')[0] as string;
  const isOwn = pool === 'threads' || pool === 'prefork';
  let worker: RunningWorker;
  let client: Celeriac;
  let notes: string;

  beforeAll(async () => {
    const url = server.freshDb();
    notes = join(tempFolder(), 'notes');
    const options = { app: APP, env: { POOLS_NOTES: notes }, args: ['-P', pool, ...args, '-E'] };
    worker = await startWorker({ broker: url }, options);
    client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  });
  afterAll(async () => {
    if (isOwn) await until('two to have begun', () => noted().filter((line) => line.startsWith('init ')).length >= 2);
    expect(await worker.stop()).toBe(0);
    if (pool === 'prefork') {
      await until('shutdown signals', () => noted().some((line) => line.startsWith('shutdown ')));
    }
  });

  const noted = (): string[] => readFileSync(notes, 'utf8').split('\n');
  const send = (name: string, ...given: unknown[]): Promise<AsyncResult> =>
    client.sendTask(`pools.${name}`, { args: given });
  const run = async (name: string, ...given: unknown[]): Promise<unknown> =>
    (await send(name, ...given)).get({ timeout: 60 });
  const failed = async (name: string, ...given: unknown[]): Promise<unknown[]> => {
    const error = (await run(name, ...given).then(
      (value) => ({ excType: 'none', excMessage: [value], excModule: null }),
      (thrown: unknown) => thrown,
    )) as { excType: string; excMessage: unknown[]; excModule: string | null };
    return [error.excType, error.excMessage, error.excModule];
  };

  test('a task receives positional and keyword arguments, and returns its result', async () => {
    const kwargs = client.sendTask('pools.kwargs', { args: [1], kwargs: { b: 2 } });
    expect(
      await Promise.all([run('add', 1), run('add', 20, 22), run('nothing'), kwargs.then((sent) => sent.get())]),
    ).toEqual([2, 42, null, [1, 2]]);
    expect(await failed('add')).toEqual([
      'TypeError',
      ["add() missing 1 required positional argument: 'x'"],
      'builtins',
    ]);
  });

  test('dates, decimals, bytes and big integers keep their types as arguments and results', async () => {
    const given = [
      new DateTime('2026-01-02T03:04:05.000006+05:30'),
      new Decimal('1.10'),
      Buffer.from('bytes'),
      2n ** 70n,
      'é\u2028"',
    ];
    const back = (await run('echo', given)) as [DateTime, Decimal, Buffer, bigint, string];
    expect(back[0].isoformat()).toBe('2026-01-02T03:04:05.000006+05:30');
    expect([String(back[1]), back[2].toString(), back[3], back[4]]).toEqual(['1.10', 'bytes', 2n ** 70n, 'é\u2028"']);
  });

  test('a failure keeps its class, arguments and module, and an unserializable result fails unless it is ignored', async () => {
    expect(await failed('fail')).toEqual(['KeyError', ['k', 2], 'proj.errors']);
    expect(await failed('unencodable')).toEqual([
      'EncodeError',
      [expect.stringContaining('a function is not serializable')],
      'kombu.exceptions',
    ]);
    const ignored = await send('unencodable_ignored');
    await until('the task with the ignored result to succeed', () =>
      worker.output().includes(`[${ignored.id}] succeeded`),
    );
    expect(await ignored.state()).toBe('PENDING');
    expect(await failed('expected')).toEqual(['ValueError', ['as ever'], 'builtins']);
    await until('the line in the log', () => worker.output().includes('INFO/MainProcess] Task pools.expected'));
  });

  test('manual and automatic retries run the task again until it succeeds or runs out of retries', async () => {
    expect(await run('retry', [])).toEqual([0, 1]);
    expect(await run('autoretry')).toBe(2);
    expect(await run('retry_changed', { count: 0 })).toBe(3);
    expect(await failed('exhausted')).toEqual(['ValueError', ['again'], 'builtins']);
    expect(await failed('retry_unreadable')).toEqual([
      'EncodeError',
      [expect.stringContaining('the retry can\'t be sent: unknown __type__ "nobody knows it"')],
      'kombu.exceptions',
    ]);
  });

  // The solo pool would deadlock, because this task waits for a second task.
  if (pool !== 'solo') {
    test("a client can read a task's progress while it runs", async () => {
      const gate = crypto.randomUUID();
      const result = await send('progress', gate);
      await until('PROGRESS', async () => (await result.state()) === 'PROGRESS');
      expect(await result.info()).toMatchObject({
        current: 1,
        total: 4,
        percentage: 25,
        message: 'a quarter',
        of: 'it',
      });
      await client.sendTask('pools.add', { args: [1], taskId: gate });
      expect(await result.get({ timeout: 60 })).toBe('done');
    });
  }

  test('a task can use checkpoints, read its own request, log, and send events', async () => {
    expect(await run('checkpoint')).toEqual([null, { at: 7 }, null]);
    const result = await send('current');
    expect(await result.get({ timeout: 60 })).toEqual([
      true,
      result.id,
      'pools.current',
      expect.stringContaining('node@'),
      'celery',
      0,
    ]);
    await run('log');
    await run('event');
    for (const line of [
      /INFO\/\w+(-\d+)?\] pools\.log\[.*\]: from the logger/,
      /ERROR\/\w+(-\d+)?\] pools\.log\[.*\]: with an error\n.*Error: the cause\n/,
      /WARNING\/\w+(-\d+)?\] .*from print/,
    ])
      await until(String(line), () => line.test(worker.output()));
  });

  test('hooks run in order, and resources are committed or rolled back according to the outcome', async () => {
    const [well, ill, committed, undone] = await Promise.all([
      send('hooks', false),
      send('hooks', true),
      send('resource', false),
      send('resource', true),
    ]);
    await Promise.allSettled([well, ill, committed, undone].map((result) => result.get({ timeout: 60 })));
    await until('the hooks', () => noted().filter((line) => line.startsWith('hooks ')).length === 2);
    expect(noted()).toEqual(
      expect.arrayContaining([
        `hooks ${well.id} before, success well, SUCCESS`,
        `hooks ${ill.id} before, failure it fails, FAILURE`,
      ]),
    );
    const ways = (id: string): string[] =>
      noted()
        .filter((line) => line.endsWith(id))
        .map((line) => line.split(' ')[0] as string);
    expect([ways(committed.id), ways(undone.id)]).toEqual([
      ['open', 'commit', 'close'],
      ['open', 'rollback', 'close'],
    ]);
  });

  test('the hard time limit stops a hook that never returns, and frees its slot', async () => {
    const hooked = isOwn ? ['endless_hook', 'busy_hook'] : ['endless_hook'];
    for (const name of hooked) {
      // Retry, because the limit also applies to the run itself, which may exceed it on a stalled machine.
      await until(`a run of ${name} that ends in time`, async () => {
        const outcome = await run(name).catch((error: unknown) => error);
        if (outcome !== 1) expect(outcome).toMatchObject({ excType: 'TimeLimitExceeded', excMessage: [0.5] });
        return outcome === 1;
      });
      await until(`${name} in the log`, () =>
        new RegExp(`pools\\.${name}\\[.*raised unexpected: TimeLimitExceeded\\(0\\.5\\)`).test(worker.output()),
      );
    }
    expect(await run('add', 1)).toBe(2);
  });

  test('a task can send another task, or replace itself with one', async () => {
    const parent = await send('parent');
    const child = (await parent.get({ timeout: 60 })) as string;
    expect(await client.asyncResult(child).get({ timeout: 60 })).toBe(42);
    expect((await (await client.backend()).fetch(parent.id)).children).toEqual([[[child, null], null]]);
    expect(await run('replace')).toBe(23);
  });

  test('progress and a custom state list no children, unlike the final state', async () => {
    const parent = await send('reporting_parent');
    expect(await parent.get({ timeout: 60 })).toEqual([0, 0]);
    expect(await parent.children()).toHaveLength(1);
  });

  test('a soft time limit is signaled to the handler, and a hard time limit ends the task', async () => {
    const [told, raised, ended] = await Promise.all([run('soft'), failed('soft_raised'), failed('hard')]);
    expect([told, raised, ended]).toEqual([
      'SoftTimeLimitExceeded',
      ['SoftTimeLimitExceeded', [], 'billiard.exceptions'],
      ['TimeLimitExceeded', [0.3], 'billiard.exceptions'],
    ]);
    expect(await failed('soft_computing')).toEqual(['SoftTimeLimitExceeded', [], 'billiard.exceptions']);
    expect(await run('add', 1)).toBe(2);
  });

  test('changing a time limit by remote control affects a task that is already running', async () => {
    const result = await send('wait_unlimited');
    await until('STARTED', async () => (await result.state()) === 'STARTED');
    const [answer] = await client.control.timeLimit('pools.wait_unlimited', {
      hard: 0.1,
      reply: true,
      limit: 1,
      timeout: 60,
    });
    expect(Object.values(answer ?? {})).toEqual([{ ok: 'time limits set successfully' }]);
    await expect(result.get({ timeout: 60 })).rejects.toMatchObject({
      excType: 'TimeLimitExceeded',
      excMessage: [0.1],
    });
    expect(await run('add', 1)).toBe(2);
  });

  test('a running task can be terminated', async () => {
    const result = await send('wait_started');
    await until('STARTED', async () => (await result.state()) === 'STARTED');
    const { pid } = (await result.info()) as { pid: number };
    expect(pid === worker.pid).toBe(pool !== 'prefork');
    await client.control.revoke(result.id, { terminate: true, signal: 'SIGTERM' });
    await until('REVOKED', async () => (await result.state()) === 'REVOKED');
    expect(await run('add', 1)).toBe(2);
  });

  test.each(['job', 'limited_job'])('the state STARTED of a %s names the process that runs it', async (name) => {
    expect(await run(name)).toBe('STARTED');
  });

  test('Ignore leaves a task PENDING, and Reject without requeue fails it', async () => {
    const [ignored, rejected] = [await send('ignore'), await send('reject')];
    expect(await run('add', 1)).toBe(2);
    await until(
      'both in the log',
      () =>
        /pools\.ignore\[.*ignored/.test(worker.output()) &&
        /pools\.reject\[.*reject requeue=False/.test(worker.output()),
    );
    // A rejection is logged before its failure is stored.
    await until('the failure to be stored', () => rejected.ready());
    expect([await ignored.state(), await rejected.state()]).toEqual(['PENDING', 'FAILURE']);
  });
});

test.each(['prefork', 'threads'])(
  'in the pool %s, a slot reports the end of a task before the start of its next',
  async (pool) => {
    const url = server.freshDb();
    const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
    const types: string[] = [];
    const note = ({ type }: Event): void => void types.push(type);
    await autoClose(client.events.receiver({ 'task-started': note, 'task-succeeded': note })).start();
    for (let i = 0; i < 20; i += 1) await client.sendTask('pools.add', { args: [i] });
    const env = { POOLS_NOTES: join(tempFolder(), 'notes') };
    await startWorker({ broker: url }, { app: APP, env, args: ['-P', pool, '-c', '1', '-E', '--without-mingle'] });
    await until('all events', () => types.length === 40);
    expect(types).toEqual(Array.from({ length: 20 }, () => ['task-started', 'task-succeeded']).flat());
  },
);
