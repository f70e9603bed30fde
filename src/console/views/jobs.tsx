import { path, post, query, useApi } from '../api.ts';
import type { ActionResult, Api, Job } from '../documents.ts';
import { absolute, formatValue, shortId } from '../format.ts';
import { Action } from '../parts/action.tsx';
import {
  Card,
  SelectFilter,
  Code,
  Empty,
  DetailList,
  TextFilter,
  Loaded,
  Page,
  Pager,
  State,
  Table,
  RelativeTime,
} from '../parts/basics.tsx';
import { link, route, type Route } from '../route.ts';

const STATUSES = ['pending', 'scheduled', 'running', 'paused', 'resumed', 'completed', 'failed', 'cancelled'];
const STATUS_OPTIONS = [['', 'any'] as const, ...STATUSES.map((status) => [status, status] as const)];
const LIVE_MS = 1000;

export function Jobs({ params: { status, task_name, cursor } }: Route) {
  const page = useApi<Api<'JobListDocument'>>(`jobs${query({ status, task_name, cursor, limit: '50' })}`, 2 * LIVE_MS);
  return (
    <Page title="Jobs">
      <div class="filters" role="search">
        <SelectFilter name="status" label="Status" value={status} options={STATUS_OPTIONS} />
        <TextFilter name="task_name" label="Task" value={task_name} hint="the full name" />
      </div>
      <div class="card">
        <Loaded from={page}>
          {({ jobs, next_cursor }) => (
            <>
              <Table
                label="Jobs"
                rows={jobs}
                keyOf={({ job_id }) => job_id}
                empty={
                  <>
                    No jobs found. Give a task the option <code>job: true</code>, or create a job with{' '}
                    <a href="docs">the API</a>.
                  </>
                }
                columns={[
                  { title: 'Status', cell: (job) => <State of={job.status} /> },
                  {
                    title: 'Job',
                    kind: 'name',
                    cell: (job) => (
                      <a href={link('jobs', job.job_id)}>
                        {job.task_name ?? 'unknown'} <span class="id">{shortId(job.job_id)}</span>
                      </a>
                    ),
                  },
                  { title: 'Progress', kind: 'wide', cell: (job) => <Progress job={job} /> },
                  { title: 'Owner', kind: 'minor', cell: ({ user_id }) => user_id ?? '–' },
                  {
                    title: 'Created',
                    kind: 'number minor',
                    cell: ({ created_at }) => <RelativeTime time={created_at} />,
                  },
                  { title: 'Actions', kind: 'end', cell: (job) => <JobActions job={job} /> },
                ]}
              />
              <Pager cursor={cursor} next={next_cursor} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  );
}

export function JobView({ id }: Route) {
  const jobResource = useApi<Job>(path`jobs/${id}`, LIVE_MS);
  const checkpoint = useApi<Api<'CheckpointDocument'>>(path`jobs/${id}/checkpoint`);
  const log = useApi<Api<'LogDocument'>>(path`jobs/${id}/logs?tail=200`, 2 * LIVE_MS);
  return (
    <Page
      title={jobResource.data?.task_name ?? 'Job'}
      actions={jobResource.data && <JobActions job={jobResource.data} />}
    >
      <div class="columns">
        <Card title="Details">
          <Loaded from={jobResource}>
            {(job) => (
              <DetailList
                items={{
                  Id: <code>{id}</code>,
                  Status: <State of={job.status} />,
                  Progress: job.progress && <Progress job={job} />,
                  Owner: job.user_id,
                  Worker: job.worker,
                  Created: job.created_at && absolute(job.created_at),
                  'Resumed as': job.resumed_as && <a href={link('jobs', job.resumed_as)}>{job.resumed_as}</a>,
                  Result: job.result === null ? null : <code>{formatValue(job.result)}</code>,
                  Error: job.error && <code class="bad">{`${job.error.type}: ${job.error.message}`}</code>,
                }}
              />
            )}
          </Loaded>
        </Card>
        <Card title="Checkpoint" aside={checkpoint.data?.saved_at && <RelativeTime time={checkpoint.data.saved_at} />}>
          <Loaded from={checkpoint}>
            {({ data }) =>
              data === null ? (
                <Empty>
                  No checkpoint is saved. A task saves one with <code>task.checkpoint.save()</code>.
                </Empty>
              ) : (
                <Code>{formatValue(data)}</Code>
              )
            }
          </Loaded>
        </Card>
      </div>
      <Card title="Log">
        <Loaded from={log}>
          {({ logs }) =>
            logs.length === 0 ? (
              <Empty>
                The job has logged nothing. Lines written with <code>task.log</code> appear here.
              </Empty>
            ) : (
              <Code>
                {logs
                  .map(({ timestamp, level, message }) =>
                    [timestamp && absolute(timestamp), level, message].filter(Boolean).join('  '),
                  )
                  .join('\n')}
              </Code>
            )
          }
        </Loaded>
      </Card>
    </Page>
  );
}

function Progress({ job: { progress, status } }: { job: Job }) {
  const { current, total, percentage, message } = progress ?? {};
  const percent = status === 'completed' ? 100 : percentage;
  const amount = typeof current === 'number' && typeof total === 'number' ? `${current} of ${total}` : null;
  return (
    <span class="progress">
      {typeof percent === 'number' && <progress max={100} value={percent} aria-label="Progress" />}
      <span class="quiet">{[amount, typeof message === 'string' && message].filter(Boolean).join(' · ')}</span>
    </span>
  );
}

function JobActions({ job: { job_id: id, task_name, status } }: { job: Job }) {
  const common = { on: `${task_name ?? 'job'} ${shortId(id)}`, isForUsers: true };
  const jobAction = (verb: string, message: string) => async (): Promise<ActionResult> => {
    const { new_job_id: next } = await post<Job>(path`jobs/${id}/${verb}`);
    if (next !== undefined && route.value.id === id) location.hash = link('jobs', next);
    return { message };
  };
  const isActive = ['pending', 'scheduled', 'running'].includes(status);
  return (
    <>
      {isActive && (
        <Action {...common} label="Pause" run={jobAction('pause', 'The job stops at its next pause point.')} />
      )}
      {status === 'paused' && (
        <Action {...common} label="Resume" run={jobAction('resume', 'The job resumes from its checkpoint.')} />
      )}
      {!isActive && status !== 'resumed' && (
        <Action
          {...common}
          label="Restart"
          asks="The job runs again from its start, as a new job."
          run={jobAction('restart', 'The job was restarted.')}
        />
      )}
      {(isActive || status === 'paused') && (
        <Action
          {...common}
          label="Cancel"
          isDangerous
          asks="A cancelled job cannot be resumed."
          run={jobAction('cancel', 'The job is cancelled.')}
        />
      )}
    </>
  );
}
