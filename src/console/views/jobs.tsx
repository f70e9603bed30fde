import { path, post, query, useApi } from '../api.ts';
import type { ActionResult, Api, Job } from '../documents.ts';
import { absolute, duration, formatValue, pluralize, shortId } from '../format.ts';
import { Action, forEach } from '../parts/action.tsx';
import { Card, Code, Empty, DetailList, Loaded, Page, State, RelativeTime } from '../parts/basics.tsx';
import { optionsOf, Pager, SelectFilter, TextFilter } from '../parts/filters.tsx';
import { Menu } from '../parts/menu.tsx';
import { Scope } from '../parts/scope.tsx';
import { SettingLink } from '../parts/sentence.tsx';
import { Table } from '../parts/table.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { link, route, type Route } from '../route.ts';

const STATUSES = ['pending', 'scheduled', 'running', 'paused', 'resumed', 'completed', 'failed', 'cancelled'];
const STATUS_OPTIONS = optionsOf(STATUSES);
const LIVE_MS = 1000;
const MAX_LOG_LINES = 200;

export function Jobs({ params: { status, task_name, cursor } }: Route) {
  const page = useApi<Api<'JobListDocument'>>(`jobs${query({ status, task_name, cursor, limit: '50' })}`, 2 * LIVE_MS);
  const names = useApi<Api<'TasksDocument'>>('tasks', 60_000).data?.tasks;
  return (
    <Page title="Jobs">
      <div class="filters" role="search">
        <SelectFilter name="status" label="Status" value={status} options={STATUS_OPTIONS} />
        <TextFilter name="task_name" label="Task" value={task_name} hint="the full name" suggestions={names} />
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
                    No jobs found. Give a task the option <SettingLink name="job">job: true</SettingLink>, or create a
                    job with <a href="docs">the API</a>.
                  </>
                }
                selection={{
                  labelOf,
                  isForUsers: true,
                  actions: (selected) => <JobActions jobs={selected} on={pluralize(selected.length, 'job')} />,
                }}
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
                  { title: 'Owner', cell: ({ user_id }) => user_id ?? '–' },
                  {
                    title: 'Created',
                    kind: 'number',
                    cell: ({ created_at }) => <RelativeTime time={created_at} />,
                  },
                  { title: 'Actions', kind: 'end', cell: (job) => <JobActions jobs={[job]} on={labelOf(job)} /> },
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
  const log = useApi<Api<'LogDocument'>>(`${path`jobs/${id}/logs`}?tail=${MAX_LOG_LINES + 1}`, 2 * LIVE_MS);
  return (
    <Page
      title={jobResource.data?.task_name ?? 'Job'}
      actions={jobResource.data && <JobActions jobs={[jobResource.data]} on={labelOf(jobResource.data)} />}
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
                  Scope: job.scope && <Scope of={job.scope} />,
                  Worker: job.worker,
                  Created: job.created_at && <RelativeTime time={job.created_at} />,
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
      {jobResource.data && <Steps job={jobResource.data} />}
      <Card
        title="Log"
        aside={
          (log.data?.logs.length ?? 0) > MAX_LOG_LINES && <span class="quiet">only the last {MAX_LOG_LINES} lines</span>
        }
      >
        <Loaded from={log}>
          {({ logs }) =>
            logs.length === 0 ? (
              <Empty>
                The job has logged nothing. Lines written with <code>task.log</code> appear here.
              </Empty>
            ) : (
              <Code>
                {logs
                  .slice(-MAX_LOG_LINES)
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

const CHILD_COLUMN = {
  title: 'Task',
  cell: ({ task_id: id }: Job['steps'][number]) => id !== undefined && <TaskLink id={id} name={null} />,
};

function Steps({ job: { steps } }: { job: Job }) {
  if (steps.length === 0) return null;
  return (
    <Card title="Steps">
      <Table
        label="Steps"
        rows={steps}
        keyOf={({ name }) => name}
        empty={null}
        columns={[
          { title: 'Step', kind: 'name', cell: ({ name }) => name },
          { title: 'State', cell: ({ state }) => <State of={state} /> },
          ...(steps.some((step) => step.task_id !== undefined) ? [CHILD_COLUMN] : []),
          { title: 'Attempts', kind: 'number', cell: ({ attempts }) => attempts },
          { title: 'Duration', kind: 'number', cell: (step) => duration(step.duration) },
          { title: 'Error', kind: 'wide', cell: ({ error }) => error && <code class="bad">{error}</code> },
        ]}
      />
    </Card>
  );
}

function Progress({ job: { progress, status } }: { job: Job }) {
  const { current, total, percentage, message } = progress ?? {};
  const percent = status === 'completed' ? 100 : total === 0 ? null : percentage;
  const amount =
    typeof current === 'number' && typeof total === 'number' ? `${current}${total === 0 ? '' : ` of ${total}`}` : null;
  const text = typeof message === 'string' ? message : '';
  return (
    <span class="progress">
      {typeof percent === 'number' && <progress max={100} value={percent} aria-label="Progress" />}
      <span class="quiet">{[!text.endsWith(` ${amount}`) && amount, text].filter(Boolean).join(' · ')}</span>
    </span>
  );
}

const labelOf = ({ job_id, task_name }: Job): string => `${task_name ?? 'job'} ${shortId(job_id)}`;
const isActive = ({ status }: Job): boolean => ['pending', 'scheduled', 'running'].includes(status);

/** Offers each action that applies to all of the jobs. */
function JobActions({ jobs, on }: { jobs: readonly Job[]; on: string }) {
  const common = { on, isForUsers: true };
  const run = (verb: string, done: string, message: string) => (): Promise<ActionResult> =>
    forEach(
      jobs,
      async ({ job_id: id }) => {
        const { new_job_id: next, warnings = [] } = await post<Job>(path`jobs/${id}/${verb}`);
        if (next !== undefined && route.value.id === id) location.hash = link('jobs', next);
        return { message: [message, ...warnings].join(' ') };
      },
      { noun: 'job', done, linkTo: () => link('jobs') },
    );
  return (
    <>
      {jobs.every(isActive) && (
        <Action
          {...common}
          label="Pause"
          run={run('pause', 'told to pause', 'The job stops at its next pause point.')}
        />
      )}
      {jobs.every(({ status }) => status === 'paused') && (
        <Action {...common} label="Resume" run={run('resume', 'resumed', 'The job resumes from its checkpoint.')} />
      )}
      <Menu on={on}>
        {jobs.every((job) => !isActive(job) && job.status !== 'resumed') && (
          <Action
            {...common}
            label="Restart"
            asks="A restarted job runs again from its start, as a new job. The chain of a finished job does not go on after it."
            run={run('restart', 'restarted', 'The job was restarted.')}
          />
        )}
        {jobs.every((job) => isActive(job) || job.status === 'paused') && (
          <Action
            {...common}
            label="Cancel"
            isDangerous
            asks="A cancelled job cannot be resumed."
            run={run('cancel', 'cancelled', 'The job is cancelled.')}
          />
        )}
      </Menu>
    </>
  );
}
