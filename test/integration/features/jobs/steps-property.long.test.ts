/**
 * Interrupts random jobs of steps, lists and cursors at random points. Half of their parts are careless, and some jobs
 * have the id of another call that has failed. CELERIAC_TEST_SEED selects other jobs.
 */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, JobConflictError, JobManager } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { seededRandom } from '../../../support/random.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/steps.mjs');
const seed = Number(process.env['CELERIAC_TEST_SEED'] ?? 1);
const random = seededRandom(seed);

interface Part {
  readonly kind: string;
  readonly parts: readonly Part[];
  readonly every?: number;
  readonly concurrency?: number;
  readonly isCareless?: boolean;
}

function randomPart(
  depth: number,
  kind = depth <= 0 ? 'item' : random.pick(['step', 'parallel', 'list', 'cursor']),
): Part {
  const isCareless = random.below(2) === 0;
  if (kind === 'item') return { kind, parts: [], isCareless };
  const parts = Array.from({ length: 2 + random.below(3) }, () =>
    randomPart(depth - 1 - random.below(2), kind === 'parallel' ? 'step' : undefined),
  );
  return { kind, parts, isCareless, every: 1 + random.below(3), concurrency: random.pick([1, 3]) };
}

function itemsOf({ kind, parts }: Part, path = 'r'): string[] {
  return kind === 'item' ? [path] : parts.flatMap((part, i) => itemsOf(part, `${path}.${i}`));
}

function resultOf({ kind, parts }: Part, path = 'r'): unknown {
  if (kind === 'item') return path;
  return kind === 'cursor' ? parts.length : parts.map((part, i) => resultOf(part, `${path}.${i}`));
}

/** If a parallel branch happens to start a step after another has failed, the resume needs permission to repeat that one. */
function resume(manager: JobManager, id: string): Promise<string> {
  return manager.resumeJob(id).catch((error: unknown) => {
    if (!(error instanceof JobConflictError) || error.handledSteps.length === 0) throw error;
    return manager.resumeJob(id, { repeat: error.handledSteps.map(({ step }) => step) });
  });
}

test(`each item of a job runs at least once, and no stored step runs again (seed ${seed})`, async () => {
  const url = server.freshDb();
  const port = testPort(url);
  const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const manager = autoClose(new JobManager(app));
  const start = () => startWorker({ broker: url }, { app: module, args: ['-c', '8'], awaitReady: false });
  const open = new Set<{ id: string; name: string; tree: Part }>();
  let worker = await start();
  const sends: (() => Promise<unknown>)[] = [];
  for (let n = 0; n < 20; n += 1) {
    const [name, tree] = [`job-${n}`, { ...randomPart(4, 'sequence'), hasCarelessParts: true }];
    const kinds = [
      'pause',
      'pause',
      'error',
      'retry',
      'snooze',
      'snooze',
      ...(n % 5 === 0 ? [n % 2 === 0 ? 'SIGKILL' : 'SIGQUIT'] : []),
    ];
    const faults = Object.fromEntries(kinds.map((kind) => [1 + random.below(2 * itemsOf(tree).length), kind]));
    if (n % 3 === 0) {
      const args = [`other-${n}`, tree, { [itemsOf(tree).length]: 'error' }];
      await expect((await app.sendTask('steps.plain', { args, taskId: name })).get()).rejects.toThrow('refused');
      await (await app.backend()).forget(name);
    }
    sends.push(() => manager.createJob('steps.job', { args: [name, tree, faults], jobId: name }));
    open.add({ name, tree, id: name });
  }
  for (const send of sends) await send();
  const interruptions = new Set<string>();
  const advance = async (): Promise<boolean> => {
    if ((worker.child.exitCode ?? worker.child.signalCode) !== null) {
      interruptions.add(worker.child.signalCode === 'SIGKILL' ? 'killed' : 'shut down');
      const { members } = new BrokerKeys();
      for (const member of (await port.command('ZRANGE', members, 0, -1)) as string[])
        await port.command('ZADD', members, 'XX', 1, member);
      worker = await start();
    }
    for (const job of open) {
      const { status, result, error } = await manager.getJob(job.id);
      if (status === 'failed') expect(error?.message).toBe('refused');
      if (status === 'failed' || status === 'paused') {
        interruptions.add(status);
        job.id = await resume(manager, job.id);
      }
      if (status !== 'completed') continue;
      open.delete(job);
      const log = (await port.command('LRANGE', `did:${job.name}`, 0, -1)) as string[];
      const skipped = itemsOf(job.tree).filter((item) => !log.includes(`ends ${item}`));
      const repeated = log.filter(
        (line, at) => line.startsWith('stored') && log.includes(line.replace('stored', 'step'), at),
      );
      expect({ result, skipped, repeated }).toEqual({ result: resultOf(job.tree), skipped: [], repeated: [] });
    }
    return open.size === 0;
  };
  await until('all jobs to complete', advance, 240_000);
  expect(interruptions).toEqual(new Set(['killed', 'shut down', 'failed', 'paused']));
}, 300_000);
