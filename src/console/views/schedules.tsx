import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Schedule } from '../documents.ts';
import { Action } from '../parts/action.tsx';
import { Loaded, Page, State, Table, RelativeTime } from '../parts/basics.tsx';
import { link } from '../route.ts';

export function Schedules() {
  const entries = useApi<Api<'ScheduleList'>>('schedules', 5000);
  return (
    <Page title="Schedules">
      <div class="card">
        <Loaded from={entries}>
          {({ schedules }) => (
            <Table
              label="Schedules"
              rows={schedules}
              keyOf={({ name }) => name}
              empty={
                <>
                  There are no periodic tasks. Add entries to <code>beat_schedule</code>, and give the manager the same
                  settings as the beat.
                </>
              }
              columns={[
                { title: 'State', cell: ({ enabled }) => <State of={enabled ? 'enabled' : 'disabled'} /> },
                { title: 'Entry', kind: 'name', cell: ({ name }) => name },
                {
                  title: 'Task',
                  kind: 'name minor',
                  cell: ({ task }) => (task === null ? '–' : <a href={link('tasks', { name: task })}>{task}</a>),
                },
                {
                  title: 'Schedule',
                  kind: 'wide minor',
                  cell: ({ schedule }) => <code>{schedule.replace(/^<|>$/gu, '')}</code>,
                },
                { title: 'Last run', kind: 'number', cell: ({ last_run }) => <RelativeTime time={last_run} /> },
                { title: 'Next run', kind: 'number', cell: ({ next_run }) => <RelativeTime time={next_run} /> },
                { title: 'Actions', kind: 'end', cell: (entry) => <EntryActions entry={entry} /> },
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

function EntryActions({ entry: { name, task, enabled, can_disable } }: { entry: Schedule }) {
  const run = (verb: string) => () => post<ActionResult>(path`schedules/${name}/${verb}`);
  return (
    <>
      {task !== null && (
        <Action
          label="Run now"
          on={name}
          asks={`This sends ${task} now. The schedule stays as it is.`}
          run={run('run')}
        />
      )}
      {can_disable && (
        <Action label={enabled ? 'Disable' : 'Enable'} on={name} run={run(enabled ? 'disable' : 'enable')} />
      )}
    </>
  );
}
