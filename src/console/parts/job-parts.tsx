/** Parts that the list of jobs and a job's page share. */
import type { Job } from '../documents.ts';
import { absolute, shortId } from '../format.ts';
import type { Route } from '../route.ts';
import { Warning } from './action.tsx';
import { State } from './basics.tsx';
import { Advice } from './sentence.tsx';
import { TaskLink } from './task-link.tsx';

export const labelOfJob = ({ job_id, task_name }: Job): string => `${task_name ?? 'job'} ${shortId(job_id)}`;

const isWaiting = ({ status, waiting }: Job): boolean => status === 'running' && waiting != null;

/** Returns the status to display, which distinguishes `pausing`, `restarted` and `waiting` from the stored status. */
export function stateOfJob(job: Job): string {
  if (job.pause_requested) return 'pausing';
  if (job.status === 'resumed' && job.replaced_by_restart) return 'restarted';
  return isWaiting(job) ? 'waiting' : job.status;
}

export const JobState = ({ job }: { job: Job }) => <State of={stateOfJob(job)} />;

/** Returns the jobs that have taken over from this one, each with "resumed" or "restarted". */
export function successorsOf({ resumed_as, restarted_as, replaced_by_restart }: Job): { verb: string; id: string }[] {
  return [
    { verb: replaced_by_restart ? 'restarted' : 'resumed', id: resumed_as },
    { verb: 'restarted', id: restarted_as },
  ].flatMap(({ verb, id }) => (id === null ? [] : { verb, id }));
}

export const successorSentences = (job: Job) =>
  successorsOf(job).map(({ verb, id }) => (
    <>
      It was {verb} as <TaskLink id={id} isJob />.{' '}
    </>
  ));

/** Says why a job that has stopped, and that no other has taken over, cannot be resumed or restarted. */
export function Refusals({ job }: { job: Job }) {
  const { resume, restart } = job.refusals ?? {};
  if (successorsOf(job).length > 0) return null;
  const reasons = [(job.status === 'failed' || job.status === 'paused') && resume, restart];
  return reasons.map(
    (reason) =>
      reason && (
        <Warning>
          <Advice>{reason}</Advice>
        </Warning>
      ),
  );
}

const WAITS = { call: 'Waits for a task', sleep: 'Sleeps', value: 'Waits for a value' };

/** Says what a job waits for, or returns null if it does not wait. */
export function waitText(job: Job, filter?: Route['params']): string | null {
  if (!isWaiting(job) || job.waiting == null) return null;
  const { steps, until } = job.waiting;
  return stepsText(steps, filter) ?? `Waits to run again${until === null ? '' : ` at ${absolute(until)}`}`;
}

/**
 * Describes the waiting steps, or returns null if there are none. Of several, it names one that matches the list's
 * filter, and prefers a wait for a value, because that needs a user's action.
 */
export function stepsText(
  steps: NonNullable<Job['waiting']>['steps'],
  { waits_for: kind, waiting_step: name }: Route['params'] = {},
): string | null {
  const matching = steps.filter((step) => step.kind === (kind ?? step.kind) && step.name === (name ?? step.name));
  const first = matching.find((step) => step.kind === 'value') ?? matching[0] ?? steps[0];
  if (first === undefined) return null;
  const until =
    first.until === null ? '' : `${first.kind === 'sleep' ? '' : ', at most'} until ${absolute(first.until)}`;
  const more = steps.length === 1 ? '' : `. ${steps.length === 2 ? 'Another step waits' : 'Other steps wait'} too`;
  return `${first.is_retry ? 'Waits for the next attempt' : WAITS[first.kind]} in step "${first.name}"${until}${more}`;
}

export function Progress({ job: { progress, status }, note }: { job: Job; note?: string | null }) {
  const { current, total, percentage, message } = progress ?? {};
  const percent = status === 'completed' ? 100 : total === 0 ? null : percentage;
  const amount =
    typeof current === 'number' && typeof total === 'number' ? `${current}${total === 0 ? '' : ` of ${total}`}` : null;
  const text = typeof message === 'string' ? message : '';
  return (
    <span class="progress">
      {typeof percent === 'number' && <progress max={100} value={percent} aria-label="Progress" />}
      <span class="quiet">{[note, !text.endsWith(` ${amount}`) && amount, text].filter(Boolean).join(' · ')}</span>
    </span>
  );
}
