/** Lists the background loops of a manager. Each function runs until the signal is aborted, and never rejects. */
import type { Celeriac } from '../app/app.ts';
import type { ReconcilePorts } from '../features/jobs/upkeep/reconcile.ts';
import { serveUnattended } from '../features/jobs/upkeep/unattended.ts';
import { Upkeep } from '../features/jobs/upkeep/upkeep.ts';
import { nowAndPeriodic } from '../util/async/periodic.ts';
import type { Repair } from './repair.ts';
import type { Watcher } from './watching/watcher.ts';

const REPAIR_SECONDS = 1;
const ENABLE_EVENTS_SECONDS = 5;
const HISTORY_SECONDS = 5;

/** The loops of `JobManager.start()`. */
export function runJobLoops(ports: ReconcilePorts, repair: Repair, signal: AbortSignal): Promise<unknown> {
  const report = (error: unknown): void => repair.logFailure(error);
  return Promise.all([
    // These two also run in workers, and derive their intervals from the lifetimes of jobs.
    new Upkeep(ports).run(signal),
    serveUnattended(ports, signal),
    nowAndPeriodic(REPAIR_SECONDS, signal, () => repair.checkUnfinished(signal), report),
    nowAndPeriodic(REPAIR_SECONDS, signal, () => repair.maintainIndex(signal), report),
  ]);
}

interface ApiLoops {
  readonly keepsEventsOn: boolean;
  /** Undefined if no history is kept. */
  readonly history: { readonly refresh: () => Promise<void>; readonly watcher: Watcher } | undefined;
}

/** The loops that the HTTP API adds. Resolves when the watcher has released its lock. */
export async function runApiLoops(
  { control, logger }: Celeriac,
  { keepsEventsOn, history }: ApiLoops,
  signal: AbortSignal,
): Promise<void> {
  const debug = (error: unknown): void => logger.debug(`Cannot watch or enable task events: ${String(error)}`);
  if (keepsEventsOn) void nowAndPeriodic(ENABLE_EVENTS_SECONDS, signal, () => control.enableEvents(), debug);
  if (history === undefined) return;
  const { refresh, watcher } = history;
  // An API request would run into the same error, and report it.
  void nowAndPeriodic(HISTORY_SECONDS, signal, refresh, () => undefined);
  // It tracks the workers and checks quiet tasks, both under one lock.
  await watcher.run(signal);
}
