/**
 * A worker with running and prefetched work of each kind is frozen or cut off, and returns after another worker has taken
 * that work over. CELERIAC_TEST_SEED selects the order of the work, the moments at which runs end, and the kind of cut.
 */
import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { TestCluster } from '../../support/cluster.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { seededRandom, type Random } from '../../support/random.ts';
import { startServer } from '../../support/redis.ts';
import { releaseTest } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../fixtures/apps/returning.mjs');
const seed = Number(process.env['CELERIAC_TEST_SEED'] ?? 1);
const TIMEOUT_MS = 300_000;

type Cut = 'frozen' | 'stalled' | 'refused';

interface Servers {
  readonly broker: string;
  readonly backend: string;
  readonly settings?: Record<string, unknown>;
}

interface Work {
  readonly label: string;
  readonly task: string;
  /** The moment until which its run on the first worker goes on. Other work is only prefetched there. */
  readonly heldUntil?: 'cut' | 'return' | 'never';
  readonly end?: 'throws' | 'retries' | 'times out';
  readonly waitsFor?: 'approval' | 'wake';
  readonly expires?: true;
}

const WOKEN: Work = { label: 'woken job', task: 'job with steps', waitsFor: 'wake' };
const LIMITED: Work = { label: 'limited task', task: 'limited' };
const PREFETCHED: readonly Work[] = [
  { label: 'new job', task: 'job with steps' },
  { label: 'job that needs approval', task: 'job with steps', waitsFor: 'approval' },
  { label: 'job without steps', task: 'job' },
  { label: 'job that expires', task: 'job with steps', waitsFor: 'approval', expires: true },
  { label: 'late-ack task', task: 'late' },
  { label: 'late-ack task with steps', task: 'late with steps' },
  { label: 'early-ack task', task: 'early' },
  { label: 'unique task', task: 'unique' },
  { label: 'batch call 1', task: 'batch' },
  { label: 'batch call 2', task: 'batch' },
];

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const left = [...items];
  return items.flatMap(() => left.splice(random.below(left.length), 1));
}

function runningWork(random: Random): Work[] {
  const job = { task: 'job with steps', waitsFor: 'approval' } as const;
  const moment = () => random.pick(['cut', 'return'] as const);
  const work: Work[] = [
    { ...job, label: 'job that throws early', heldUntil: 'cut', end: 'throws' },
    { ...job, label: 'job that throws late', heldUntil: 'return', end: 'throws' },
    { label: 'job that retries', task: 'job with steps', heldUntil: moment(), end: 'retries' },
    { ...job, label: 'job that goes on', heldUntil: 'return' },
    { label: 'job that succeeds', task: 'job', heldUntil: 'return' },
    { label: 'task that throws', task: 'late with steps', heldUntil: moment(), end: 'throws' },
  ];
  return [...shuffled(work, random), { ...job, label: 'job that times out', heldUntil: 'never', end: 'times out' }];
}

/** Returns the function that ends the cut. */
function cutOff(cut: Cut, worker: RunningWorker, proxy: Proxy): () => void {
  if (cut === 'stalled') return proxy.stall();
  if (cut === 'refused') {
    proxy.refuse(true);
    return () => proxy.refuse(false);
  }
  worker.child.kill('SIGSTOP');
  return () => void worker.child.kill('SIGCONT');
}

function oneServer(): Servers {
  const url = server.freshDb();
  return { broker: url, backend: url };
}

/** `deadlineSeconds` is the time limit of one job and the expiry of another. Both pass while the first worker is away. */
async function play(
  pool: string,
  cut: Cut,
  servers: () => Servers | Promise<Servers> = oneServer,
  deadlineSeconds = 5,
): Promise<void> {
  const { broker, backend, settings = {} } = await servers();
  const random = seededRandom(seed + pool.length * 1000 + cut.length * 100_000);
  const running = pool === 'solo' ? [random.pick(runningWork(random).slice(0, -1))] : runningWork(random);
  // A worker prefetches nothing more once a limited task waits for a slot.
  const prefetched = [...shuffled(PREFETCHED, random), LIMITED];
  const all = [WOKEN, ...running, ...prefetched];

  const folder = tempFolder();
  const touch = (name: string): void => writeFileSync(join(folder, name), '');
  touch('notes');
  const notes = (): string[] => readFileSync(join(folder, 'notes'), 'utf8').split('\n').slice(0, -1);
  const count = (action: string, { label }: Work): number =>
    notes().filter((line) => line.endsWith(` ${action} ${label}`)).length;

  const proxy = await Proxy.start(broker);
  const start = (name: string, url: string, leaseSeconds: number, args: string[]): Promise<RunningWorker> =>
    startWorker(
      { broker: url, backend: backend === broker ? url : backend },
      {
        app: module,
        args: ['-n', `${name}@h`, '--without-mingle', '--prefetch-multiplier', '30', ...args],
        env: { RETURNING_FOLDER: folder, RETURNING_WORKER: name },
        settings: {
          ...settings,
          celeriacLeaseSeconds: leaseSeconds,
          celeriacRecoveryInterval: 0.2,
          celeriacMaxCrashes: 0,
        },
      },
    );
  // Only a worker that knows that it is alone prefetches a short queue, and the frozen second worker answers no query.
  // So the first one asks before the second exists, and does not hear it join.
  const firstArgs = ['-P', pool, '-c', String(running.length), '-Q', 'celery,first', '--without-gossip'];
  const first = await start('first', cut === 'frozen' ? broker : proxy.url, 2, firstArgs);
  const second = await start('second', broker, 600, ['-P', 'async', '-Q', 'second']);
  // On a busy machine, the short lease may expire before the cut. The second worker must not notice that.
  await second.kill('SIGSTOP');

  const app = autoClose(new Celeriac('client', { ...settings, brokerUrl: broker, resultBackend: backend }));
  const manager = autoClose(new JobManager(app));
  const idOf = ({ label }: Work): string => label.replaceAll(' ', '-');
  const stateOf = (work: Work): Promise<string> => app.asyncResult(idOf(work)).state();
  const isWaiting = async (work: Work): Promise<boolean> => (await manager.findJob(idOf(work)))?.waiting != null;
  const sentAt = new Map<Work, number>();
  const isOverdue = (work: Work): boolean => Date.now() > Number(sentAt.get(work)) + (deadlineSeconds - 0.5) * 1000;
  const send = async (work: Work): Promise<void> => {
    sentAt.set(work, Date.now());
    await app.sendTask(work.task, {
      args: [work],
      taskId: idOf(work),
      linkError: app.signature('errback', { args: [work.label], immutable: true }),
      ...(work.end === 'times out' && { timeLimit: deadlineSeconds }),
      ...(work.expires && { expires: deadlineSeconds }),
    });
  };
  const ping = async (queue: string): Promise<unknown> => (await app.sendTask('ping', { queue })).get({ timeout: 60 });
  const heldByFirst = async (what: 'active' | 'reserved'): Promise<string[]> => {
    // A worker that is still reconnecting misses the question, so the caller asks again.
    const replies = await app.control.inspect({ destination: ['first@h'], limit: 1, timeout: 2 })[what]();
    return (replies?.['first@h'] ?? [{ id: 'no reply' }]).map(({ id }) => id);
  };

  const received = (works: readonly Work[]): Promise<void> =>
    until('the prefetch', () => works.every((work) => first.output().includes(`[${idOf(work)}] received`)));

  try {
    await send(WOKEN);
    await until('the job to wait', () => isWaiting(WOKEN));
    for (const work of running) {
      await send(work);
      await until(`${work.label} to run`, () => count('holds', work) === 1);
    }
    await manager.sendToJob(idOf(WOKEN), 'wake');
    for (const work of prefetched) {
      if (work === LIMITED) {
        await received(PREFETCHED);
        await until('the woken job', async () => {
          return count('ships', WOKEN) > 0 || (await heldByFirst('reserved')).includes(idOf(WOKEN));
        });
      }
      await send(work);
    }
    await received([LIMITED]);

    const mend = cutOff(cut, first, proxy);
    touch('cut');
    if (running.some((work) => work.end === 'times out' && isOverdue(work))) {
      // The machine is so busy that the time limit has come before the cut.
      mend();
      await Promise.all([first.kill(), second.kill()]);
      await play(pool, cut, servers, deadlineSeconds * 3);
      return;
    }
    const excused = new Set<Work>();
    // A run that ends during the cut frees its slot, and the lease is still valid for a moment. A task may then start, and
    // so may a job whose result server is still reachable.
    const hasStartedInCut = (work: Work): boolean =>
      prefetched.includes(work) &&
      (!work.task.startsWith('job') || backend !== broker) &&
      notes().includes(`first starts ${work.label}`);
    await second.kill('SIGCONT');
    await app.control.addConsumer('celery', { destination: ['second@h'] });
    for (const work of all) {
      await until(`the takeover of ${work.label}`, async () => {
        // On a busy machine, the job may rightly expire before the second worker gets to it.
        if (work.expires && count('charges', work) === 0 && isOverdue(work)) excused.add(work);
        if (excused.has(work) || hasStartedInCut(work)) return true;
        if (work.waitsFor !== 'approval') return (await stateOf(work)) === 'SUCCESS';
        return notes().includes(`second starts ${work.label}`) && isWaiting(work);
      });
    }
    const lastDeadline = Math.max(...sentAt.values()) + deadlineSeconds * 1000;
    await until('the deadlines to pass', () => Date.now() > lastDeadline);

    const checked = all.filter((work) => !excused.has(work) && !hasStartedInCut(work));
    const notesBefore = notes().length;
    mend();
    touch('return');
    expect(await ping('first')).toBe('first');
    await until('the first worker to be idle', async () => {
      return [...(await heldByFirst('reserved')), ...(await heldByFirst('active'))].length === 0;
    });
    expect(await first.stop()).toBe(0);

    const isChecked = (line: string): boolean => checked.some(({ label }) => line.endsWith(` ${label}`));
    expect(notes().slice(notesBefore).filter(isChecked)).toEqual([]);
    for (const work of checked) if (work.waitsFor === 'approval') await manager.sendToJob(idOf(work), 'approval');
    for (const work of checked) {
      const result = await app.asyncResult(idOf(work)).get({ timeout: 60 });
      expect([work.label, result]).toEqual([work.label, 'second']);
    }
    // Either worker may end a job that has started during the cut, but it must end well.
    const started = all.filter((work) => work.task.startsWith('job') && !excused.has(work) && hasStartedInCut(work));
    for (const work of started) {
      if (work.waitsFor === 'approval') await manager.sendToJob(idOf(work), 'approval');
      expect(['first', 'second']).toContain(await app.asyncResult(idOf(work)).get({ timeout: 60 }));
    }
    // Any errback is ahead of this task in the queue.
    await ping('celery');
    expect(await second.stop()).toBe(0);
    expect(started.filter((work) => count('undoes', work) > 0)).toEqual([]);
    for (const work of checked) {
      const steps = work.task.endsWith('with steps') ? 1 : 0;
      const counts = ['charges', 'ships', 'undoes'].map((action) => count(action, work));
      expect([work.label, ...counts]).toEqual([work.label, steps, steps, 0]);
    }
  } catch (error) {
    const story = [`seed ${seed}`, ...notes(), first.output(), second.output()].join('\n');
    throw new Error(`${(error as Error).message}\n${story}`, { cause: error });
  }
}

const NAME = 'a worker of the %s pool that was %s leaves alone what another worker has taken over';
const cuts = shuffled<Cut>(['stalled', 'refused'], seededRandom(seed)) as [Cut, Cut];

test.each<[string, Cut]>([
  ['async', 'frozen'],
  ['async', cuts[0]],
  ['prefork', 'frozen'],
  ['prefork', cuts[1]],
])(NAME, (pool, cut) => play(pool, cut), TIMEOUT_MS);

releaseTest.each<[string, Cut]>([
  ['async', cuts[1]],
  ['prefork', cuts[0]],
  ['threads', 'frozen'],
  ['threads', cuts[0]],
  ['solo', 'frozen'],
  ['solo', cuts[1]],
])(NAME, (pool, cut) => play(pool, cut), TIMEOUT_MS);

releaseTest(
  'a worker on a cluster that was frozen leaves alone what another worker has taken over',
  () =>
    play('async', 'frozen', async () => {
      const { url } = await (await TestCluster.start(2, 0)).owner('{shop}');
      const prefix = { global_keyprefix: '{shop}:' };
      const settings = { brokerTransportOptions: prefix, resultBackendTransportOptions: prefix };
      return { broker: url, backend: url, settings };
    }),
  TIMEOUT_MS,
);

releaseTest.each<Cut>(['frozen', 'stalled', 'refused'])(
  'a worker with a separate result server that was %s leaves alone what another worker has taken over',
  (cut) => play('async', cut, async () => ({ broker: server.freshDb(), backend: (await startServer()).url })),
  TIMEOUT_MS,
);
