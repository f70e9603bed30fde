/** Tells a task that has ended without an outcome from one that has replaced itself. Neither stores or reports anything. */
import { OPEN_STATES, type TaskRecord } from '../../features/history/record.ts';
import { Fleet } from '../base/fleet.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { survey, fullSearch } from '../state/survey.ts';
import { predecessorsOf } from './predecessors.ts';

/** True for the states that `Ignore` and `Reject` leave in the history. */
export function lacksOutcome(state: string | undefined): state is 'IGNORED' | 'REJECTED' {
  return state === 'IGNORED' || state === 'REJECTED';
}

/** Returns true if the task has no outcome, and nothing is left that could run it again. Searches all queues. */
export async function isDeadEnd(ports: OperationsPorts, id: string): Promise<boolean> {
  const fleet = await Fleet.open(ports);
  const search = await fullSearch(fleet);
  const found = (await survey(ports, fleet, [id], search)).surveyed.get(id);
  if (found === undefined || !lacksOutcome(found.verdict?.state)) return false;
  const { gaveUp, past } = found.evidence;
  if (gaveUp.length > 0 || hasOpenDescendant(past, id)) return false;
  return (await predecessorsOf(ports, fleet, search, id, past)) === null;
}

/**
 * Returns true if an unfinished task descends from this one. It may belong to a workflow that has replaced the task and
 * ends under its id. That cannot be ruled out, because Python workers do not report which tasks follow a running one.
 */
function hasOpenDescendant(past: Past, id: string): boolean {
  const seen = new Set<string>();
  const descends = ({ parentId }: TaskRecord): boolean => {
    for (let at = parentId; at !== undefined && !seen.has(at); at = past.task(at)?.parentId) {
      if (at === id) return true;
      seen.add(at);
    }
    return false;
  };
  for (const task of past.tasks())
    if (OPEN_STATES.has(task.state) && !lacksOutcome(task.state) && descends(task)) return true;
  return false;
}
