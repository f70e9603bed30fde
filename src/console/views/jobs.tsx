import { query, useApi } from '../api.ts';
import type { Api, Job } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Loaded, Page, RelativeTime } from '../parts/basics.tsx';
import { ActiveFilters, optionsOf, Pager, SelectFilter, TextFilter } from '../parts/filters.tsx';
import { JobActions } from '../parts/job-actions.tsx';
import { JobArguments } from '../parts/job-arguments.tsx';
import { JobState, labelOfJob, Progress, successorsOf, waitText } from '../parts/job-parts.tsx';
import { SettingLink } from '../parts/sentence.tsx';
import { Table } from '../parts/table.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import type { Route } from '../route.ts';

const STATUSES = ['pending', 'scheduled', 'running', 'paused', 'resumed', 'completed', 'failed', 'cancelled'];
const STATUS_OPTIONS = optionsOf(STATUSES);
const WAIT_OPTIONS = [
  ['', 'any'],
  ['value', 'a value'],
  ['call', 'a task'],
  ['sleep', 'a time'],
] as const;
const CONTINUED_OPTIONS = [
  ['', 'any'],
  ['false', 'no'],
  ['true', 'yes'],
] as const;
const LIVE_MS = 2000;

export function Jobs({ params }: Route) {
  const { status, task_name, waits_for, waiting_step, continued, cursor } = params;
  const filters = { status, task_name, waits_for, waiting_step, continued };
  const page = useApi<Api<'JobListDocument'>>(
    `jobs${query({ ...filters, cursor, limit: '50', actions: 'true' })}`,
    LIVE_MS,
  );
  const names = useApi<Api<'TasksDocument'>>('tasks', 60_000).data?.tasks;
  const steps = new Set(page.data?.jobs.flatMap(({ waiting }) => waiting?.steps.map(({ name }) => name) ?? []));
  return (
    <Page title="Jobs">
      <div class="filters" role="search">
        <SelectFilter name="status" label="Status" value={status} options={STATUS_OPTIONS} />
        <SelectFilter name="continued" label="Resumed or restarted" value={continued} options={CONTINUED_OPTIONS} />
        <SelectFilter name="waits_for" label="Waits for" value={waits_for} options={WAIT_OPTIONS} />
        <TextFilter
          name="waiting_step"
          label="Waiting step"
          value={waiting_step}
          hint="the full name"
          suggestions={[...steps]}
        />
        <TextFilter name="task_name" label="Task" value={task_name} hint="the full name" suggestions={names} />
      </div>
      <div class="card">
        <Loaded from={page}>
          {({ jobs, next_cursor }) => (
            <>
              <JobTable jobs={jobs} filters={filters} />
              <Pager cursor={cursor} next={next_cursor} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  );
}

function JobTable({ jobs, filters }: { jobs: readonly Job[]; filters: Route['params'] }) {
  return (
    <Table
      label="Jobs"
      rows={jobs}
      keyOf={({ job_id }) => job_id}
      empty={
        query(filters) !== '' ? (
          <>
            No jobs match these filters. <ActiveFilters />
          </>
        ) : (
          <>
            No jobs found. Give a task the option <SettingLink name="job">job: true</SettingLink>, or create a job with{' '}
            <a href="docs">the API</a>.
          </>
        )
      }
      selection={{
        labelOf: labelOfJob,
        isForUsers: true,
        actions: (selected) => <JobActions jobs={selected} on={pluralize(selected.length, 'job')} />,
      }}
      columns={[
        { title: 'Status', cell: (job) => <JobState job={job} /> },
        {
          title: 'Job',
          kind: 'name',
          cell: (job) => <TaskLink id={job.job_id} name={job.task_name ?? 'unknown'} isJob />,
        },
        { title: 'Arguments', kind: 'wide', cell: (job) => <JobArguments job={job} /> },
        {
          title: 'Progress',
          kind: 'wide',
          cell: (job) => {
            const next = successorsOf(job).at(-1);
            if (next === undefined) return <Progress job={job} note={waitText(job, filters)} />;
            return (
              <>
                {next.verb} as <TaskLink id={next.id} isJob />
              </>
            );
          },
        },
        { title: 'Owner', cell: ({ user_id }) => user_id ?? '–' },
        { title: 'Created', kind: 'number', cell: ({ created_at }) => <RelativeTime time={created_at} /> },
        { title: 'Actions', kind: 'end', cell: (job) => <JobActions jobs={[job]} on={labelOfJob(job)} /> },
      ]}
    />
  );
}
