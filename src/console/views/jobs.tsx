import { query, useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { pluralize, shortId } from '../format.ts';
import { Loaded, Page, RelativeTime } from '../parts/basics.tsx';
import { optionsOf, Pager, SelectFilter, TextFilter } from '../parts/filters.tsx';
import { JobActions } from '../parts/job-actions.tsx';
import { JobState, labelOfJob, Progress, waitText } from '../parts/job-parts.tsx';
import { SettingLink } from '../parts/sentence.tsx';
import { Table } from '../parts/table.tsx';
import { link, type Route } from '../route.ts';

const STATUSES = ['pending', 'scheduled', 'running', 'paused', 'resumed', 'completed', 'failed', 'cancelled'];
const STATUS_OPTIONS = optionsOf(STATUSES);
const LIVE_MS = 2000;

export function Jobs({ params: { status, task_name, cursor } }: Route) {
  const page = useApi<Api<'JobListDocument'>>(`jobs${query({ status, task_name, cursor, limit: '50' })}`, LIVE_MS);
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
                  labelOf: labelOfJob,
                  isForUsers: true,
                  actions: (selected) => <JobActions jobs={selected} on={pluralize(selected.length, 'job')} />,
                }}
                columns={[
                  { title: 'Status', cell: (job) => <JobState job={job} /> },
                  {
                    title: 'Job',
                    kind: 'name',
                    cell: (job) => (
                      <a href={link('jobs', job.job_id)}>
                        {job.task_name ?? 'unknown'} <span class="id">{shortId(job.job_id)}</span>
                      </a>
                    ),
                  },
                  { title: 'Progress', kind: 'wide', cell: (job) => <Progress job={job} note={waitText(job)} /> },
                  { title: 'Owner', cell: ({ user_id }) => user_id ?? '–' },
                  {
                    title: 'Created',
                    kind: 'number',
                    cell: ({ created_at }) => <RelativeTime time={created_at} />,
                  },
                  { title: 'Actions', kind: 'end', cell: (job) => <JobActions jobs={[job]} on={labelOfJob(job)} /> },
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
