/** The option `unique` together with retries, revokes, time limits, dead letters, chords and jobs, on one real worker. */
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac, chain, chord, group, JobManager, type AsyncResult } from '../../../../src/index.ts';
import { changeCrashes, addCrash } from '../../../../src/protocol/crashes.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { startTestWorker, type TestWorker } from '../../../../src/testing/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const MODES = ['skip', 'join', 'after'] as const;
const keys = new BrokerKeys();
const server = useRedis();
let redis: RedisPort;
let app: Celeriac;
/** Does not know the tasks' options, like a Python program. */
let stranger: Celeriac;
let manager: JobManager;
let worker: TestWorker;
let runs: string[] = [];
/** A run whose note begins with "slow" ends when this resolves. */
let gate = Promise.withResolvers<undefined>();

async function work(note: string): Promise<string> {
  runs.push(note);
  if (note.startsWith('slow')) await gate.promise;
  return note;
}

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  app = autoClose(new Celeriac('unique', { brokerUrl: url, resultBackend: url }));
  stranger = autoClose(new Celeriac('stranger', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(app));
  for (const onDuplicate of MODES) {
    const options = { bind: true, unique: { by: '0', onDuplicate }, deadLetterQueue: 'failed' } as const;
    app.task(onDuplicate, options, (task, _key: string, note: string, moveTo: string | null = null) => {
      if (moveTo !== null) throw task.retry({ args: [moveTo, note], countdown: 0 });
      if (note === 'replaced') return task.replace(app.signature(onDuplicate, { args: [_key, 'replacement'] }));
      if (note === 'fails') throw new Error(`run ${runs.push(note)} fails`);
      return work(note);
    });
    app.task(`job.${onDuplicate}`, { ...options, job: true }, async (task, _key: string, note: string) => {
      await work(note);
      await task.pausePoint();
      return note;
    });
  }
  for (const release of ['done', 'started'] as const)
    app.task(
      `drops.${release}`,
      { bind: true, unique: { by: [], onDuplicate: 'join', until: release } },
      (task, link: 'chain' | 'callbacks', note: string) => {
        task.request[link] = release === 'done' ? null : [];
        return work(note);
      },
    );
  app.task('follows', (_result: string, note: string) => work(note));
  app.task('all', (notes: string[]) => notes);
  worker = autoClose(await startTestWorker(app, { concurrency: 10 }));
});
afterEach(async () => {
  gate.resolve(undefined);
  await until('no key and no waiter to be left', async () => {
    const left = (await redis.command('KEYS', `${keys.own}*-unique:*`)) as string[];
    return left.length === 0 && (await redis.command('EXISTS', admissionKeys.uniques(keys), keys.unacked)) === 0;
  });
  // A task without a key may still be queued, or acknowledged and about to start.
  await worker.idle();
  [runs, gate] = [[], Promise.withResolvers()];
});

const send = (task: string, key: string, note: string, options = {}): Promise<AsyncResult<string>> =>
  app.sendTask<string>(task, { args: [key, note], ...options });
const outcome = (sent: AsyncResult): Promise<unknown> =>
  sent.get({ timeout: 60 }).catch((error: unknown) => (error as Error).message);
const started = (note: string): Promise<unknown> => until(`${note} to start`, () => runs.includes(note));
const parked = (count: number): Promise<unknown> =>
  until(`${count} to be parked`, async () => (await redis.command('ZCARD', keys.parked('celery'))) === count);

test.each(['skip', 'join'])(
  "a duplicate with the running task's id stores no result and does not complete its chord (onDuplicate: %s)",
  async (mode) => {
    const taskId = `same-${mode}`;
    const first = await send(mode, 'same id', 'slow', { taskId });
    await started('slow');
    const again = stranger.signature(mode, { args: ['same id', 'again'], taskId });
    const body = await chord([again], stranger.signature('all')).applyAsync();
    await stranger.sendTask('all', { args: [[]] }).then(outcome);
    await until('the duplicate to be gone', async () => (await redis.command('HLEN', keys.unacked)) === 0);
    expect([await first.state(), await body.state()]).toEqual(['PENDING', 'PENDING']);
    gate.resolve(undefined);
    expect([await outcome(first), runs]).toEqual(['slow', ['slow']]);
  },
);

test.each(MODES)(
  'a retry with different arguments releases its old unique key, and waits for the new one (onDuplicate: %s)',
  async (mode) => {
    const holder = await send(mode, 'new key', 'slow');
    await started('slow');
    const moved = await app.sendTask(mode, { args: ['old key', 'moved', 'new key'] });
    await parked(1);
    expect(await outcome(await send(mode, 'old key', 'next'))).toBe('next');
    expect(runs).toEqual(['slow', 'next']);
    gate.resolve(undefined);
    expect([await outcome(holder), await outcome(moved)]).toEqual(['slow', 'moved']);
  },
);

test.each(MODES)(
  'a new unique call waits until the handler of a terminated call has returned (onDuplicate: %s)',
  async (mode) => {
    const first = await send(mode, 'cancelled', 'slow');
    await started('slow');
    await first.revoke({ terminate: true });
    await outcome(first);
    const restart = await send(mode, 'cancelled', 'restart');
    await parked(1);
    expect(runs).toEqual(['slow']);
    gate.resolve(undefined);
    expect(await outcome(restart)).toBe('restart');
  },
);

test.each(MODES)(
  'a unique task that replaces itself is not rejected as its own duplicate (onDuplicate: %s)',
  async (mode) => {
    expect(await outcome(await send(mode, 'replacing', 'replaced'))).toBe('replacement');
  },
);

test('a handler that keeps running after its hard time limit still holds its unique key', async () => {
  expect(await outcome(await send('skip', 'overrun', 'slow', { timeLimit: 0.05 }))).toMatch(/0\.05/u);
  expect(await outcome(await send('skip', 'overrun', 'second'))).toBe('duplicate');
});

test.each([
  ['chain', 'done', 'callbacks'],
  ['callbacks', 'started', 'chain'],
])('a joined duplicate drops its %s if the holder has dropped its own (until: %s)', async (link, release, kept) => {
  const follows = (note: string) => app.signature('follows', { args: [note] });
  const call = (note: string) => {
    const first = app.signature(`drops.${release}`, { args: [link, note], taskId: `${link} ${note}`, queue: link });
    first.link(follows(`callbacks of ${note}`));
    return chain(first, follows(`chain of ${note}`)).applyAsync();
  };
  await call('slow');
  await call('joined');
  // With until 'started', only a call that is sent before the holder's start is a duplicate.
  await app.control.addConsumer(link);
  await started('slow');
  gate.resolve(undefined);
  expect(await outcome(app.asyncResult(`${link} joined`))).toBe('slow');
  // Followers are sent before the result is stored, so any that was sent has started before this task ends.
  await outcome(await app.sendTask('all', { args: [[]] }));
  await Promise.all([started(`${kept} of joined`), started(`${kept} of slow`)]);
  expect(runs.toSorted()).toEqual([`${kept} of joined`, `${kept} of slow`, 'slow']);
});

test.each(['chain', 'callbacks'])(
  'a joined duplicate drops its %s although the holder had none to drop',
  async (link) => {
    await send('drops.done', link, 'slow');
    await started('slow');
    const joined = app.signature('drops.done', { args: [link, 'slow'], taskId: `only ${link} joined` });
    joined.link(app.signature('follows', { args: ['callbacks'] }));
    await chain(joined, app.signature('follows', { args: ['chain'] })).applyAsync();
    await parked(1);
    gate.resolve(undefined);
    expect(await outcome(app.asyncResult(`only ${link} joined`))).toBe('slow');
    // Followers are sent before the result is stored, so any that was sent has started before this task ends.
    await outcome(await app.sendTask('all', { args: [[]] }));
    const kept = link === 'chain' ? 'callbacks' : 'chain';
    await started(kept);
    expect(runs).toEqual(['slow', kept]);
  },
);

test('duplicate calls that wait for the result of a terminated unique task fail with the same error', async () => {
  const first = await send('join', 'terminated', 'slow');
  await started('slow');
  const joined = await send('join', 'terminated', 'joined');
  await parked(1);
  await first.revoke({ terminate: true });
  const ending = await outcome(first);
  gate.resolve(undefined);
  expect([await outcome(joined), runs]).toEqual([ending, ['slow']]);
});

test("duplicate calls that wait for a unique task's result get its failure if it keeps crashing its worker", async () => {
  const poison = await send('join', 'poison', 'kills', { countdown: 3600, taskId: 'poison' });
  const joined = await send('join', 'poison', 'joined');
  await parked(2);
  for (const [field, entry] of Object.entries(await entries())) {
    if (entry[0].headers['id'] !== 'poison') continue;
    const text = JSON.stringify({ ...entry[0], headers: { ...entry[0].headers, eta: null } });
    const killer = changeCrashes(text, () => ({ ...addCrash(null, 'one', 1), alone: ['a', 'b', 'c', 'd', 'e', 'f'] }));
    await redis.command('HSET', keys.unacked, field, `[${killer}, "", "celery"]`);
  }
  await makeDue(redis);
  expect(await outcome(poison)).toContain('Worker exited prematurely');
  expect([await outcome(joined), runs]).toEqual([await outcome(poison), []]);
  await app.deadLetters.discard('all');
});

async function entries(): Promise<Record<string, [{ headers: Record<string, unknown> }]>> {
  const fields = (await redis.command('HKEYS', keys.unacked)) as string[];
  const texts = (await redis.command('HMGET', keys.unacked, ...fields)) as string[];
  return Object.fromEntries(fields.map((field, i) => [field, JSON.parse(texts[i] ?? '') as never]));
}

test('a requeued dead letter of a unique task runs, even if a later call has run since', async () => {
  await outcome(await send('skip', 'dead', 'fails'));
  await until('the dead letter', async () => (await app.deadLetters.list()).length === 1);
  await outcome(await send('skip', 'dead', 'later'));
  await app.deadLetters.requeue('all');
  await until('the second failure', async () => (await app.deadLetters.list()).length === 1);
  expect(runs).toEqual(['fails', 'later', 'fails']);
});

test.each(MODES)(
  'a paused job releases its unique key, and waits for the key when it is resumed (onDuplicate: %s)',
  async (mode) => {
    const id = await manager.createJob(`job.${mode}`, { args: ['shop', 'slow job'] });
    await started('slow job');
    await manager.pauseJob(id);
    gate.resolve(undefined);
    await until('the pause', async () => (await manager.getJob(id)).status === 'paused');
    gate = Promise.withResolvers();
    const other = await send(`job.${mode}`, 'shop', 'slow other');
    await started('slow other');
    // Resume it like a Python manager, which sends no arguments and therefore no key.
    await stranger.sendTask(`job.${mode}`, { kwargs: { resume_from: {}, original_job_id: id } });
    await parked(1);
    gate.resolve(undefined);
    expect([await outcome(other), await outcome(app.asyncResult(id))]).toEqual(['slow other', 'slow job']);
    expect(runs).toEqual(['slow job', 'slow other', 'slow job']);
  },
);

test.each(MODES)(
  'a burst of duplicates takes fewer than 100 Redis commands per call (onDuplicate: %s)',
  async (mode) => {
    const count = async (): Promise<number> =>
      Number(/total_commands_processed:(\d+)/u.exec(String(await redis.command('INFO', 'stats')))?.[1]);
    await send(mode, 'burst', 'slow');
    await started('slow');
    const calls = Array.from({ length: 300 }, (_, i) => stranger.signature(mode, { args: ['burst', `write ${i}`] }));
    const before = await count();
    await group(calls).applyAsync();
    const staying = { skip: 0, join: 300, after: 1 }[mode];
    await until('the burst to be dealt with', async () => {
      const [queued, held] = await redis.transaction([
        ['LLEN', 'celery'],
        ['HLEN', keys.unacked],
      ]);
      return queued === 0 && held === staying;
    });
    expect(((await count()) - before) / calls.length).toBeLessThan(100);
    gate.resolve(undefined);
    if (mode === 'after') await started('write 299');
    expect(runs).toHaveLength(mode === 'after' ? 2 : 1);
  },
);
