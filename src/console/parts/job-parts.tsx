/** Parts that the list of jobs and a job's page share. */
import type { Job } from '../documents.ts';
import { absolute, shortId } from '../format.ts';
import type { Route } from '../route.ts';
import { State } from './basics.tsx';

export const labelOfJob = ({ job_id, task_name }: Job): string => `${task_name ?? 'job'} ${shortId(job_id)}`;

const isWaiting = ({ status, waiting }: Job): boolean => status === 'running' && waiting != null;

/** A job that waits has the status `running`, but no worker runs it. */
export const JobState = ({ job }: { job: Job }) => <State of={isWaiting(job) ? 'waiting' : job.status} />;

const WAITS = { call: 'Waits for a task', sleep: 'Sleeps', value: 'Waits for a value' };

/**
 * Says what a job waits for, or returns null if it does not wait. Of several steps, it names one that a list was filtered
 * by. A wait for a value comes first, because somebody has to act on it.
 */
export function waitText(job: Job, { waits_for: kind, waiting_step: name }: Route['params'] = {}): string | null {
  if (!isWaiting(job) || job.waiting == null) return null;
  const { steps, until: due } = job.waiting;
  const matching = steps.filter((step) => step.kind === (kind ?? step.kind) && step.name === (name ?? step.name));
  const first = matching.find((step) => step.kind === 'value') ?? matching[0] ?? steps[0];
  if (first === undefined) return `Waits to run again${due === null ? '' : ` at ${absolute(due)}`}`;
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
