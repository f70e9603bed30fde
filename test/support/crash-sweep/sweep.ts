/** Finds the crash points of a kind of call in a run without a crash, and then crashes a worker at each of them. */
import type { CrashRun, Database, Order } from './crash-run.ts';

export interface Sweep {
  readonly points: readonly string[];
  /** The points that did not recur, because timing decides whether their command is sent. */
  readonly missed: readonly string[];
  /** The points that were also tried with a late recovery. */
  readonly late: readonly string[];
  readonly faults: readonly string[];
}

/** A fault may take a minute to show, so a sweep ends early enough to report these. */
const MAX_FAULTS = 10;

/** @param databases - one for each concurrent run */
export async function sweep(
  newRun: (database: Database) => Pick<CrashRun, 'run'>,
  databases: readonly [Database, ...Database[]],
): Promise<Sweep> {
  const [missed, late, faults]: [string[], string[], string[]] = [[], [], []];
  const run = async (database: Database, point: string | undefined, order: Order) => {
    const report = await newRun(database).run(point, order);
    faults.push(...report.faults.map((fault) => `${point ?? 'no crash'}, recovered ${order}: ${fault}`));
    return report;
  };
  // The first run makes Redis cache the scripts, so that no crash point is a command that fails with NOSCRIPT.
  await run(databases[0], undefined, 'early');
  const { points } = await run(databases[0], undefined, 'early');
  const remaining = points.values();
  const work = async (database: Database): Promise<void> => {
    for (const point of remaining) {
      if (faults.length >= MAX_FAULTS) return;
      const report = await run(database, point, 'early');
      if (report.points.at(-1) !== point) missed.push(point);
      if (!report.dependsOnOrder) continue;
      late.push(point);
      await run(database, point, 'late');
    }
  };
  await Promise.all(databases.map(work));
  return { points, missed, late, faults };
}
