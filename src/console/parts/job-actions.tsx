/** Buttons that pause, resume, restart or cancel jobs, or send a value to one. */
import type { ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';
import { ApiError, path, post } from '../api.ts';
import type { ActionResult, Job } from '../documents.ts';
import { shortId } from '../format.ts';
import { link, route } from '../route.ts';
import { Action, Caller, forEach, NoAction, TooLate, useTarget } from './action.tsx';
import { labelOfJob } from './job-parts.tsx';
import { Menu } from './menu.tsx';
import { awaitedValues, SendValue } from './send-value.tsx';

interface Props {
  readonly jobs: readonly Job[];
  readonly on: string;
}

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
          const end = after.status === 'running' ? 'ended its run, whose outcome is not stored yet' : after.status;
          throw new TooLate(`${subject} had already ${end}, so the cancel changed nothing.`);
        }
        if (after.repeated)
          throw new TooLate(
            `${subject} was already restarted as job ${shortId(after.job_id)}, so no other job was started.`,
          );
        if (after.new_job_id !== undefined && route.value.id === id) location.hash = link('jobs', after.new_job_id);
        return { message: [subject, OUTCOMES[verb](after, id), ...(after.warnings ?? [])].join(' ') };
      },
      { noun: 'job', done, linkTo: () => link('jobs') },
    );

function Resume({ jobs, on }: Props) {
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

/**
 * Offers each action for those of the jobs that allow it.
 * @param props.jobs - read with `actions=true`
 * @param props.hasSavedNothing - true if the job is known to have neither steps nor a checkpoint
 */
export function JobActions(props: Props & { readonly hasSavedNothing?: boolean }) {
  const { jobs, on, hasSavedNothing = false } = props;
  const { role } = useContext(Caller);
  const targetOf = useTarget('job', on);
  const offer = (action: NonNullable<Job['actions']>[number], button: (chosen: Props) => ComponentChildren) => {
    const allowing = jobs.filter(({ actions }) => actions?.includes(action));
    return allowing.length > 0 && button({ jobs: allowing, on: targetOf(allowing) });
  };
  if (!jobs.some(({ actions }) => actions?.length))
    return <NoAction>None of these jobs allows an action. The page of each says why.</NoAction>;
  const recipient = role === 'admin' && jobs.length === 1 && jobs.find((job) => awaitedValues(job).length > 0);
  const pause = offer('pause', (each) => (
    <Action on={each.on} isForUsers label="Pause" run={runner(each.jobs, 'pause', 'told to pause')} />
  ));
  const resume = offer('resume', (each) => <Resume {...each} />);
  const advice = resume && !hasSavedNothing ? ' To keep the finished work, resume it instead.' : '';
  return (
    <>
      {recipient ? <SendValue job={recipient} /> : pause}
      {offer('withdraw', (each) => (
        <Action on={each.on} isForUsers label="Withdraw the pause" run={runner(each.jobs, 'resume', 'told to go on')} />
      ))}
      {resume}
      <Menu on={on}>
        {recipient && pause}
        {offer('restart', (each) => (
          <Action
            on={each.on}
            isForUsers
            label="Restart"
            asks={`A restarted job runs again from its start, as a new job, and repeats its finished steps.${advice} The chain of a finished job does not go on after it.`}
            run={runner(each.jobs, 'restart', 'restarted')}
          />
        ))}
        {offer('cancel', (each) => (
          <Action
            on={each.on}
            isForUsers
            label="Cancel"
            isDangerous
            asks="A cancelled job cannot be resumed."
            run={runner(each.jobs, 'cancel', 'cancelled')}
          />
        ))}
      </Menu>
    </>
  );
}
