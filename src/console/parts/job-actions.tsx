/** Buttons that pause, resume, restart or cancel jobs, or send a value to one. */
import { useContext } from 'preact/hooks';
import { ApiError, path, post } from '../api.ts';
import type { ActionResult, Job } from '../documents.ts';
import { link, route } from '../route.ts';
import { Action, Caller, forEach } from './action.tsx';
import { labelOfJob } from './job-parts.tsx';
import { Menu } from './menu.tsx';
import { awaitedValues, SendValue } from './send-value.tsx';

interface Props {
  readonly jobs: readonly Job[];
  readonly on: string;
}

export const isActive = ({ status }: Job): boolean => ['pending', 'scheduled', 'running'].includes(status);

export const canResume = ({ status, resumed_as, restarted_as }: Job): boolean =>
  status === 'paused' || (status === 'failed' && resumed_as === null && restarted_as === null);

/** @param outcome - the notice for a single job, after the job's name */
const runner =
  (jobs: readonly Job[], verb: string, done: string, outcome: string, body?: object) => (): Promise<ActionResult> =>
    forEach(
      jobs,
      async (job) => {
        const id = job.job_id;
        const { new_job_id: next, warnings = [] } = await post<Job>(path`jobs/${id}/${verb}`, body);
        if (next !== undefined && route.value.id === id) location.hash = link('jobs', next);
        return { message: [`The job ${labelOfJob(job)} ${outcome}`, ...warnings].join(' ') };
      },
      { noun: 'job', done, linkTo: () => link('jobs') },
    );

export function Resume({ jobs, on }: Props) {
  const resume = (body?: object) =>
    runner(jobs, 'resume', 'resumed', 'resumes from its checkpoint, and keeps its finished steps.', body);
  // Of several jobs, the refused ones are only reported, because each needs an answer of its own.
  const asksAfter = (error: unknown) => {
    const steps = error instanceof ApiError ? error.handledSteps : [];
    if (steps.length === 0) return undefined;
    const facts = steps.map(
      ({ step, followed_by }) => `Step "${followed_by}" started after step "${step}" had failed.`,
    );
    return {
      text: `${facts.join(' ')} A resume runs a failed step again, and does not undo what the job has done about its failure.`,
      verb: 'Repeat and resume',
      isDangerous: true,
      run: resume({ repeat: steps.map(({ step }) => step) }),
    };
  };
  return <Action on={on} isForUsers label="Resume" run={resume()} asksAfter={asksAfter} />;
}

/** @param props.hasSavedNothing - true if the job is known to have neither steps nor a checkpoint */
export function Restart({ jobs, on, hasSavedNothing = false }: Props & { readonly hasSavedNothing?: boolean }) {
  const advice = !hasSavedNothing && jobs.some(canResume) ? ' To keep the finished work, resume it instead.' : '';
  return (
    <Action
      on={on}
      isForUsers
      label="Restart"
      asks={`A restarted job runs again from its start, as a new job, and repeats its finished steps.${advice} The chain of a finished job does not go on after it.`}
      run={runner(jobs, 'restart', 'restarted', 'was restarted.')}
    />
  );
}

/** Offers each action that applies to all of the jobs. */
export function JobActions({ jobs, on, hasSavedNothing = false }: Props & { readonly hasSavedNothing?: boolean }) {
  const { role } = useContext(Caller);
  const recipient = role === 'admin' && jobs.length === 1 && jobs.find((job) => awaitedValues(job).length > 0);
  const pause = jobs.every(isActive) && (
    <Action
      on={on}
      isForUsers
      label="Pause"
      run={runner(jobs, 'pause', 'told to pause', 'stops at its next pause point.')}
    />
  );
  return (
    <>
      {recipient ? <SendValue job={recipient} /> : pause}
      {jobs.every(canResume) && <Resume jobs={jobs} on={on} />}
      <Menu on={on}>
        {recipient && pause}
        {jobs.every((job) => !isActive(job) && job.status !== 'resumed') && (
          <Restart jobs={jobs} on={on} hasSavedNothing={hasSavedNothing} />
        )}
        {jobs.every((job) => isActive(job) || job.status === 'paused') && (
          <Action
            on={on}
            isForUsers
            label="Cancel"
            isDangerous
            asks="A cancelled job cannot be resumed."
            run={runner(jobs, 'cancel', 'cancelled', 'is cancelled.')}
          />
        )}
      </Menu>
    </>
  );
}
