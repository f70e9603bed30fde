/** Warns of a run that has done new steps and passed finished ones by, as after a deploy that has renamed a step. */
import { warnOnce } from '../../../../log/warn-once.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import type { Journal } from '../journal/journal.ts';

/**
 * Call this when the handler has come as far as it can. Before that, another branch may yet ask for a step.
 *
 * @param started - the steps that this run has started, by name
 * @param sinceMs - when this run began
 */
export function warnOfUnreplayed(
  task: TaskContext,
  journal: Journal,
  started: ReadonlyMap<string, unknown>,
  sinceMs: number,
): void {
  // A test may supply steps that its run does not reach.
  if (journal.results.size === 0 || task.isCapturing) return;
  const isEntered = (name: string): boolean => started.has(name) && journal.stepOf(name)?.state === 'running';
  const passed = [...journal.results.keys()].filter((name) => {
    // The steps inside a step or item that has ended are not replayed.
    const record = started.has(name) || journal.notes('item').has(name) ? undefined : journal.stepOf(name);
    return record !== undefined && (record.parent === undefined || isEntered(record.parent));
  });
  // Redis returns the results in any order. The first new step belongs with the first of the old ones.
  const orderOf = (name: string): number => journal.stepOf(name)?.order ?? 0;
  const [unreplayed] = passed.sort((a, b) => orderOf(a) - orderOf(b));
  if (unreplayed === undefined) return;
  const added = [...started.keys()].find((name) => {
    const record = journal.stepOf(name);
    // An open sleep or `waitFor` has done no work, and the finished step may come after it.
    if (record?.state === 'running' && (record.kind === 'sleep' || record.kind === 'value')) return false;
    return record?.attempts === 1 && Date.parse(record.startedAt ?? '') >= sinceMs;
  });
  if (added === undefined) return;
  warnOnce(
    task,
    `the new step "${added}" has run, but the finished step "${unreplayed}" was not replayed. If a deploy has renamed it, its work was repeated. Raise the task's version, and keep the old name for jobs with a lower task.startVersion()`,
    'unreplayed step',
  );
}
