/** Finds the long runs behind which prefetched tasks wait. Their queue may be empty, and so show nothing. */
import { isRunning, type TaskRecord } from '../../../features/history/record.ts';
import { Fleet, type FleetPorts } from '../../base/fleet.ts';
import { queryTasks } from '../../base/worker-reports.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** Each worker costs one broadcast. */
const MAX_WORKERS = 5;

/** Asks only the workers whose runs are all long, and that have received a task of another type. */
export async function readBlockingRuns(ports: FleetPorts, tasks: readonly TaskRecord[]): Promise<string[]> {
  const nowMs = Date.now();
  const running = tasks.filter(isRunning);
  const workers = new Set(running.map(({ worker }) => worker));
  for (const { worker, atMs } of running) if (nowMs - atMs < THRESHOLDS.hungMs) workers.delete(worker);
  const received = tasks.filter(
    ({ state, worker, atMs, eta = '' }) =>
      state === 'RECEIVED' && workers.has(worker) && nowMs - Math.max(atMs, Date.parse(eta) || 0) >= THRESHOLDS.stallMs,
  );
  const suspects = [...workers].flatMap((worker) => {
    const runs = running.filter((task) => task.worker === worker);
    const names = new Set(runs.map(({ name }) => name));
    const waiting = received.findLast((task) => task.worker === worker && !names.has(task.name));
    return waiting === undefined ? [] : [{ waiting, runs }];
  });
  if (suspects.length === 0) return [];
  const fleet = await Fleet.open(ports);
  const confirmed = suspects.slice(0, MAX_WORKERS).map(async ({ waiting: { id, worker }, runs }) => {
    // A received task may also wait for a limit.
    const { all } = await queryTasks(fleet, [id], true);
    const report = all.find(({ taskId, node }) => taskId === id && node === worker);
    return report?.place === 'reserved' && report.obstacle !== 'token' ? runs.map((run) => run.id) : [];
  });
  return (await Promise.all(confirmed)).flat();
}
