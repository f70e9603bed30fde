/**
 * Crosses the kinds of job in fixtures/apps/resumable.mjs with every pair of interruptions. All jobs advance together:
 * each of three workers gives them one run, and is then killed.
 */
import { expect } from '@jest/globals';
import { join } from 'node:path';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { Celeriac, JobManager } from '../../src/index.ts';
import { autoClose } from './cleanup.ts';
import { startWorker } from './processes.ts';
import { FORMAT_15, releasedApp } from './released.ts';
import { endLeases } from './time-passes.ts';
import { until } from './until.ts';
import { usageWarnings } from './usage-warnings.ts';

const MODULE = join(import.meta.dirname, '../fixtures/apps/resumable.mjs');
const TOTAL = 8;
const STOPS = ['pause', 'retry', 'failure', 'kill'] as const;
const REPORTS = ['never', 'at the start', 'at each row'] as const;

/** The times at which each kind also reports progress. A kind whose position is its progress reports no other. */
const KINDS: Record<string, readonly (typeof REPORTS)[number][]> = {
  save: REPORTS,
  'save a number': REPORTS,
  'save with a parameter': REPORTS,
  pausePoint: ['at the start', 'at each row'],
  pauseOnProgress: ['never'],
  ResumableTask: ['never', 'at each row'],
  CheckpointableTask: REPORTS,
  list: REPORTS,
  'list in a step': REPORTS,
  'two lists': REPORTS,
  'list after a check in the first run': ['at the start', 'at each row'],
  cursor: REPORTS,
  steps: REPORTS,
};

export interface Plan {
  readonly name: string;
  readonly kind: string;
  readonly reports: (typeof REPORTS)[number];
  /** The interruption of the first and second run, and the row before which it happens. */
  readonly stops: readonly (readonly [stop: (typeof STOPS)[number], row: number])[];
}

/** The second run stops before it has saved anything, or two rows later. */
const PAIRS = STOPS.flatMap((first) =>
  STOPS.flatMap((second) =>
    [3, 5].map((row): Plan['stops'] => [
      [first, 3],
      [second, row],
    ]),
  ),
);

export const PLANS: readonly Plan[] = Object.entries(KINDS).flatMap(([kind, times]) =>
  times.flatMap((reports) =>
    PAIRS.map((stops) => ({ name: `${kind}; reports ${reports}; ${stops.join(' ')}`, kind, reports, stops })),
  ),
);

/** Returns the rows that the three runs must process. Only those that the job has not saved are repeated. */
function expectedRows({ kind, stops }: Plan): string {
  let [rows, saved] = ['', 0];
  for (const [run, [stop, end]] of [...stops, ['end', TOTAL] as const].entries()) {
    for (let row = saved; row < end; row += 1) rows += String(row);
    const isCheck = kind === 'list after a check in the first run' && run === 0;
    if (kind === 'pausePoint' ? stop === 'pause' : !isCheck) saved = end;
  }
  return rows;
}

interface Setup {
  /** The commit of the release that gets a run, from 0 to 2. The current code gets the others. */
  readonly releasedRuns?: Readonly<Record<number, string>>;
  readonly args?: readonly string[];
  /** Resumes the jobs, and returns their new ids. */
  readonly resume?: (ids: string[]) => Promise<string[]>;
}

export async function expectPositionsKept(broker: string, plans: readonly Plan[], setup: Setup = {}): Promise<void> {
  const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  const manager = autoClose(new JobManager(app));
  const resumeAll = (ids: string[]) => Promise.all(ids.map((id) => manager.resumeJob(id)));
  const { releasedRuns = {}, args = ['-c', String(plans.length)], resume = resumeAll } = setup;
  const count = async (...command: [string, ...string[]]) => Number(await app.broker.command(...command));
  const keys = new BrokerKeys();
  const jobs: { plan: Plan; id: string }[] = [];
  for (const plan of plans) jobs.push({ plan, id: await manager.createJob(plan.kind, { kwargs: { plan } }) });
  expect(jobs.length).toBeGreaterThan(0);

  for (const run of [0, 1, 2]) {
    const code = run in releasedRuns ? await releasedApp(MODULE, releasedRuns[run]) : { app: MODULE };
    // A retry goes to a queue that only the later workers consume.
    const queues = ['celery', 'after-run-1', 'after-run-2'].slice(0, run + 1).join(',');
    const worker = await startWorker({ broker }, { ...code, args: [...args, '-Q', queues] });
    const stoppedBy = (...stops: string[]) => jobs.filter(({ plan }) => stops.includes(plan.stops[run]?.[0] ?? ''));
    await until(
      `run ${run + 1} of each job has begun`,
      async () =>
        ((await app.broker.command('HVALS', 'runs')) as string[]).filter((runs) => Number(runs) > run).length ===
        jobs.length,
    );
    await until(
      `run ${run + 1} of each job has ended, or waits to be killed`,
      async () =>
        (await count('GET', 'stops')) === jobs.length * Math.min(run + 1, 2) &&
        (await count('HLEN', keys.unacked)) === stoppedBy('kill').length,
    );
    await worker.kill();
    await worker.ended;
    // 1.4.6 warns about a task whose handler and progress both save.
    if (releasedRuns[run] !== FORMAT_15) expect(usageWarnings(worker.output())).toEqual([]);
    await endLeases(app.broker);
    const stopped = stoppedBy('pause', 'failure');
    const ids = await resume(stopped.map((job) => job.id));
    for (const [index, job] of stopped.entries()) job.id = ids[index] as string;
  }

  const outcomes = jobs.map(async ({ plan, id }) => {
    const rows = (await app.broker.command('LRANGE', `rows:${plan.name}`, 0, -1)) as string[];
    return `${plan.name}: ${(await manager.getJob(id)).status} ${rows.join('')}`;
  });
  expect(await Promise.all(outcomes)).toEqual(plans.map((plan) => `${plan.name}: completed ${expectedRows(plan)}`));
}
