/** A job's page: where the job stands, its steps, and then its details. Cards without content are left out. */
import { useContext } from 'preact/hooks';
import { path, useApi } from '../api.ts';
import type { Api, Job, Whereabouts } from '../documents.ts';
import { absolute, duration, formatValue } from '../format.ts';
import { Caller } from '../parts/action.tsx';
import { Card, Code, DetailList, Loaded, Page, RelativeTime } from '../parts/basics.tsx';
import { JobActions } from '../parts/job-actions.tsx';
import { JobState, labelOfJob, Progress, Refusals, successorSentences, waitText } from '../parts/job-parts.tsx';
import { JobSteps } from '../parts/job-steps.tsx';
import { Scope } from '../parts/scope.tsx';
import { isEmpty, TaskLink } from '../parts/task-link.tsx';
import { Explanation, remediesOf, SEARCH_EVERY_MS } from '../parts/whereabouts.tsx';
import type { Route } from '../route.ts';
import { hasError } from '../step-rows.ts';
import { TaskView } from './task.tsx';

const LIVE_MS = 1000;
const ARGUMENTS_EVERY_MS = 60_000;
const LINKS_EVERY_MS = 10_000;
const MAX_LOG_LINES = 200;

export function JobView(route: Route) {
  const { id } = route;
  const resource = useApi<Job>(path`jobs/${id}?actions=true`, LIVE_MS);
  const job = resource.data;
  const given = useApi<Api<'ArgumentsDocument'>>(path`jobs/${id}/arguments`, ARGUMENTS_EVERY_MS, job?.status).data;
  // A child's id is recorded before the child is stored, so the links can also change when its parent begins to wait.
  const children = `${job?.steps.findLast(({ task_id }) => task_id !== undefined)?.task_id} ${job?.status} ${job?.worker}`;
  const links = useApi<Api<'JobLinksDocument'>>(path`jobs/${id}/links`, LINKS_EVERY_MS, children).data;
  const checkpoint = useApi<Api<'CheckpointDocument'>>(path`jobs/${id}/checkpoint`, 3 * LIVE_MS, job?.status);
  const log = useApi<Api<'LogDocument'>>(`${path`jobs/${id}/logs`}?tail=${MAX_LOG_LINES + 1}`, 2 * LIVE_MS);
  // A later member of a chain is not a job until it is sent, but can inherit a failure. So both a missing job and a
  // failed one without a creation time may be unsent.
  const mayBeUnsent = resource.error?.status === 404 || (job?.status === 'failed' && job.created_at === null);
  // The answer names queues, workers and the tasks of others, which the role `user` may not see.
  const asksWhy = useContext(Caller).role !== 'user' && (mayBeUnsent || (job !== undefined && needsWorker(job)));
  const search = useApi<Whereabouts>(asksWhy ? path`tasks/${id}/why?actions=true` : null, SEARCH_EVERY_MS, job?.status);
  if (search.data?.blocked_by) return <TaskView {...route} />;
  const why = search.isStale || mayBeUnsent ? undefined : search.data;
  const isUndecided = asksWhy && mayBeUnsent && job !== undefined && !(search.data ?? search.error);
  if (job === undefined || isUndecided)
    return (
      <Page title="Job">
        <div class="card">
          {isUndecided ? (
            <p class="empty loading">Looking for the task…</p>
          ) : (
            <Loaded from={resource}>{() => null}</Loaded>
          )}
        </div>
      </Page>
    );
  const saved = checkpoint.data?.data ?? null;
  const hasSavedNothing = job.status === 'failed' && job.steps.length === 0 && saved === null;
  const lines = log.data?.logs ?? [];
  return (
    <Page
      title={job.task_name ?? 'Job'}
      status={
        <>
          <JobState job={job} /> {durationOf(job)} <Scope of={job.scope} />
        </>
      }
      actions={
        <>
          {why && remediesOf(why, labelOfJob(job))}
          <JobActions jobs={[job]} on={labelOfJob(job)} hasSavedNothing={hasSavedNothing} />
        </>
      }
    >
      {job.error && (
        <p class="explanation">
          <code class="bad">{`${job.error.type}: ${job.error.message}`}</code>
        </p>
      )}
      {why === undefined ? (
        <Situation job={job} hasSavedNothing={hasSavedNothing && checkpoint.data !== undefined} />
      ) : (
        <Explanation why={why} noun="job" />
      )}
      <Refusals job={job} />
      <JobSteps key={id} job={job} childJobs={links?.child_job_ids ?? []} />
      <Card title="Details">
        <DetailList
          items={{
            Id: <code>{id}</code>,
            Parent: links?.parent && <TaskLink id={links.parent.id} isJob={links.parent.is_job} />,
            Arguments: argumentText(given?.args),
            Keywords: argumentText(given?.kwargs),
            Progress: job.progress && <Progress job={job} />,
            Owner: job.user_id,
            'Start version': job.start_version,
            Worker: job.worker,
            Created: job.created_at && <RelativeTime time={job.created_at} />,
            [job.resumed_from === null ? 'Restarts' : 'Resumes']: job.original_job_id && (
              <TaskLink id={job.original_job_id} isJob />
            ),
            Result: job.result === null ? null : <code>{formatValue(job.result)}</code>,
          }}
        />
      </Card>
      {(saved !== null || checkpoint.error?.status === 409) && (
        <Card title="Checkpoint" aside={checkpoint.data?.saved_at && <RelativeTime time={checkpoint.data.saved_at} />}>
          <Loaded from={checkpoint}>{({ data }) => <Code>{formatValue(data)}</Code>}</Loaded>
        </Card>
      )}
      {(lines.length > 0 || log.error !== undefined) && (
        <Card
          title="Log"
          aside={lines.length > MAX_LOG_LINES && <span class="quiet">only the last {MAX_LOG_LINES} lines</span>}
        >
          <Loaded from={log}>{({ logs }) => <Code>{logs.slice(-MAX_LOG_LINES).map(lineText).join('\n')}</Code>}</Loaded>
        </Card>
      )}
      {job.error?.traceback && (
        <Card title="Traceback">
          <Code>{job.error.traceback}</Code>
        </Card>
      )}
    </Page>
  );
}

/** True if the job is ready to run, so that only a search can tell why no worker runs it. */
const needsWorker = ({ status, waiting }: Job): boolean =>
  status === 'pending' || (waiting?.steps.length === 0 && !(Date.parse(waiting.until ?? '') > Date.now()));

/** Says what the job waits for, or how it goes on. */
function Situation({ job, hasSavedNothing }: { job: Job; hasSavedNothing: boolean }) {
  const { status, steps, pause_requested, eta, error } = job;
  const wait = waitText(job);
  const advice = hasSavedNothing
    ? 'It has saved no steps and no checkpoint, so a resume starts it from the top.'
    : steps.length > 0 && 'Resume it to keep its finished steps. A restart repeats them.';
  // The innermost step with the job's error has started last. Other failed steps may have been caught.
  const failed = error && steps.findLast((step) => hasError(step, error));
  const sentences = [
    failed && `It failed in step "${failed.name}".`,
    wait !== null && `${wait}.`,
    status === 'pending' && 'It waits for a worker to start it.',
    status === 'scheduled' && eta !== null && `It starts at ${absolute(eta)}.`,
    pause_requested && 'A pause is requested. It stops at its next pause point.',
    job.is_pause_final && 'The request cannot be withdrawn, but you can resume the job once it has stopped.',
    job.actions?.includes('resume') && advice,
    ...successorSentences(job),
  ].filter(Boolean);
  return sentences.length === 0 ? null : <p class="explanation">{sentences.map((each) => [each, ' '])}</p>;
}

function durationOf({ status, started_at, completed_at }: Job): string | null {
  if (started_at === null) return null;
  const since = (endMs: number): string => duration(Math.max(0, endMs - Date.parse(started_at)) / 1000);
  if (completed_at !== null) return `after ${since(Date.parse(completed_at))}`;
  return status === 'running' ? `started ${since(Date.now())} ago` : null;
}

const argumentText = (text: string | null | undefined) => (text == null || isEmpty(text) ? null : <code>{text}</code>);

const lineText = ({ timestamp, level, message }: Api<'LogDocument'>['logs'][number]): string =>
  [timestamp && absolute(timestamp), level, message].filter(Boolean).join('  ');
