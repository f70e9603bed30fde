/** Shows the steps of a task, each with a bar for the time until the next one. */
import type { Step, Task } from '../documents.ts';
import { absolute, duration } from '../format.ts';
import { State, toneOf } from './basics.tsx';
import { isOpen } from './task-actions.tsx';

/** True if the task is still in a state that no event has reported, so that its time is only when it was noticed. */
const isOpenSinceUnknown = (steps: readonly Step[]): boolean =>
  steps.at(-1)?.is_derived === true && isOpen(steps.at(-1)?.state ?? '');

/** Returns the time of each step, and then the end of the last one, in Unix seconds. */
function boundsOf(steps: readonly Step[]): number[] {
  let latest = 0;
  // The steps are in causal order, but their times come from the clocks of different machines.
  const starts = steps.map(({ time }) => (latest = Math.max(latest, Date.parse(time) / 1000)));
  const isGrowing = isOpen(steps.at(-1)?.state ?? '') && !isOpenSinceUnknown(steps);
  return [...starts, isGrowing ? Math.max(latest, Date.now() / 1000) : latest];
}

/** Says for how long the task has been in its state, or how long its last run took. */
export function durationOf({ state, runtime, steps }: Task): string | null {
  if (state === 'SUCCESS' && runtime !== null) return `after ${duration(runtime)}`;
  if (isOpenSinceUnknown(steps)) return null;
  const isUnfinished = isOpen(state);
  const at = isUnfinished ? steps.length - 1 : steps.findLastIndex((step) => step.state === 'STARTED');
  const [start = 0, end = 0] = boundsOf(steps).slice(at);
  // A derived end has the time at which it was noticed.
  const word = isUnfinished ? 'for' : steps[at + 1]?.is_derived ? 'within' : 'after';
  return at === -1 ? null : `${word} ${duration(end - start)}`;
}

/** @param props.shownError - the error that the page shows above. A step shows its error only if that has changed. */
export function Timeline({ steps, shownError }: { steps: readonly Step[]; shownError: string | null }) {
  const bounds = boundsOf(steps);
  const [first = 0] = bounds;
  const share = (seconds: number): string => `${(100 * seconds) / ((bounds.at(-1) ?? 0) - first || 1)}%`;
  return (
    <ol class="timeline">
      {steps.map(({ state, time, worker, exception, is_derived, former_name }, at) => {
        const [start = 0, end = 0] = bounds.slice(at);
        const isRepeated =
          exception === (steps.slice(0, at).findLast((step) => step.exception !== null)?.exception ?? shownError) ||
          (exception === shownError && at === steps.length - 1);
        return (
          <li>
            <time dateTime={time}>
              {at === steps.length - 1 && isOpenSinceUnknown(steps) && 'by '}
              {absolute(time)}
            </time>
            <span>
              <State of={state === 'PENDING' && !is_derived ? 'sent' : state} />{' '}
              <span class="quiet">
                {worker !== steps[at - 1]?.worker && worker} {former_name !== null && `as ${former_name}`}
              </span>{' '}
              {exception !== null && !isRepeated && <code class={toneOf(state)}>{exception}</code>}
            </span>
            <span class={`bar ${toneOf(state)}`}>
              <span style={{ marginLeft: share(start - first), width: share(end - start) }} />
            </span>
            <span class="number">{end > start && duration(end - start)}</span>
          </li>
        );
      })}
    </ol>
  );
}
