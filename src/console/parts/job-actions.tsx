/** Buttons that pause, resume, restart or cancel jobs, or send a value to one. */
import { useContext } from 'preact/hooks';
import { ApiError, path, post } from '../api.ts';
import type { ActionResult, Job } from '../documents.ts';
import { link, route } from '../route.ts';
import { Action, Caller, forEach, NoAction, TooLate } from './action.tsx';
import { labelOfJob, stateOfJob } from './job-parts.tsx';
import { Menu } from './menu.tsx';
import { awaitedValues, SendValue } from './send-value.tsx';

interface Props {
  readonly jobs: readonly Job[];
  readonly on: string;
}

const LIST = new Intl.ListFormat('en');

export const isActive = ({ status }: Job): boolean => ['pending', 'scheduled', 'running'].includes(status);

export const canResume = ({ status, resumed_as, restarted_as }: Job): boolean =>
  status === 'paused' || (status === 'failed' && resumed_as === null && restarted_as === null);

const canPause = (job: Job): boolean => isActive(job) && !job.pause_requested;
const canWithdraw = ({ pause_requested, is_pause_final }: Job): boolean => pause_requested && !is_pause_final;
const wasResumed = ({ status, resumed_as }: Job): boolean =>
  status === 'resumed' || (status === 'failed' && resumed_as !== null);
const canRestart = (job: Job): boolean => !isActive(job) && !wasResumed(job);
const canCancel = (job: Job): boolean => isActive(job) || job.status === 'paused';

/** The notice for each verb, from the job that the manager has returned. The page may have shown an earlier status. */
const OUTCOMES = {
  pause: ({ status }) => (status === 'paused' ? 'is paused.' : 'stops at its next pause point.'),
  resume: ({ job_id }, id) =>
    job_id === id ? 'goes on without a pause.' : 'resumes from its checkpoint, and keeps its finished steps.',
  restart: () => 'was restarted.',
  cancel: () => 'is cancelled.',
} satisfies Record<string, (after: Job, id: string) => string>;

/** @param done - the notice for several jobs, after their number */
const runner =
  (jobs: readonly Job[], verb: keyof typeof OUTCOMES, done: string, body?: object) => (): Promise<ActionResult> =>
    forEach(
      jobs,
      async (job) => {
        const id = job.job_id;
        const after = await post<Job>(path`jobs/${id}/${verb}`, body);
        const subject = `The job ${labelOfJob(job)}`;
        if (verb === 'cancel' && after.status !== 'cancelled') {
          const end = isActive(after) ? 'ended its run, whose outcome is not stored yet' : after.status;
          throw new TooLate(`${subject} had already ${end}, so the cancel changed nothing.`);
        }
        if (after.new_job_id !== undefined && route.value.id === id) location.hash = link('jobs', after.new_job_id);
        return { message: [subject, OUTCOMES[verb](after, id), ...(after.warnings ?? [])].join(' ') };
      },
      { noun: 'job', done, linkTo: () => link('jobs') },
    );

export function Resume({ jobs, on }: Props) {
  const resume = (body?: object) => runner(jobs, 'resume', 'resumed', body);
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
      run={runner(jobs, 'restart', 'restarted')}
    />
  );
}

/** Offers each action that applies to all of the jobs. */
export function JobActions({ jobs, on, hasSavedNothing = false }: Props & { readonly hasSavedNothing?: boolean }) {
  const { role } = useContext(Caller);
  const recipient = role === 'admin' && jobs.length === 1 && jobs.find((job) => awaitedValues(job).length > 0);
  if (![canPause, canWithdraw, canResume, canRestart, canCancel].some((applies) => jobs.every(applies)))
    return (
      <NoAction>
        {jobs.every(wasResumed)
          ? 'A resumed or restarted job goes on as another job. Select that one.'
          : `No action applies to all of these jobs, which are ${LIST.format(new Set(jobs.map(stateOfJob)))}.`}
      </NoAction>
    );
  const pause = jobs.every(canPause) && (
    <Action on={on} isForUsers label="Pause" run={runner(jobs, 'pause', 'told to pause')} />
  );
  return (
    <>
      {recipient ? <SendValue job={recipient} /> : pause}
      {jobs.every(canWithdraw) && (
        <Action on={on} isForUsers label="Withdraw the pause" run={runner(jobs, 'resume', 'resumed')} />
      )}
      {jobs.every(canResume) && <Resume jobs={jobs} on={on} />}
      <Menu on={on}>
        {recipient && pause}
        {jobs.every(canRestart) && <Restart jobs={jobs} on={on} hasSavedNothing={hasSavedNothing} />}
        {jobs.every(canCancel) && (
          <Action
            on={on}
            isForUsers
            label="Cancel"
            isDangerous
            asks="A cancelled job cannot be resumed."
            run={runner(jobs, 'cancel', 'cancelled')}
          />
        )}
      </Menu>
    </>
  );
}
