import { query, useApi } from '../api.ts';
import type { Api, Task } from '../documents.ts';
import { pluralize, duration } from '../format.ts';
import { Card, Loaded, Page, State, RelativeTime } from '../parts/basics.tsx';
import { CoverageNotes, reachOf } from '../parts/coverage.tsx';
import { HistoryFilters, LinkedFilter, optionsOf, Pager, SelectFilter, TextFilter } from '../parts/filters.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { Table } from '../parts/table.tsx';
import { isRevocable, Rerun, RerunMany, Revoke } from '../parts/task-actions.tsx';
import { argumentsOf, labelOfTask, TaskLink } from '../parts/task-link.tsx';
import { WaitingTasks } from '../parts/waiting-tasks.tsx';
import { link, type Route } from '../route.ts';

// prettier-ignore
const STATES = optionsOf([
  'FAILURE', 'SUCCESS', 'FINISHED', 'STARTED', 'RECEIVED', 'PENDING', 'RETRY', 'REVOKED', 'REJECTED', 'IGNORED', 'PAUSED',
  'RESUMED', 'LOST', 'UNKNOWN',
]);

export function Tasks({ params }: Route) {
  const { cursor, search, name, queue, worker, since, error, group, min_runtime, retried } = params;
  const state = params['state']?.toUpperCase();
  const filter = { search, state, name, queue, worker, since, error, group, min_runtime, retried };
  const page = useApi<Api<'PastTaskList'>>(`history/tasks${query({ ...filter, cursor, limit: '50' })}`);
  return (
    <Page title="Tasks" actions={<SendTask />}>
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="id, argument, result or error" />
        <SelectFilter name="state" label="State" value={state} options={STATES} />
        <HistoryFilters params={params} />
      </div>
      {(error ?? group) !== undefined && (
        <LinkedFilter names={['error', 'group']}>Only the failures with one error.</LinkedFilter>
      )}
      {min_runtime !== undefined && (
        <LinkedFilter names={['min_runtime']}>
          Only tasks that ran for {duration(Number(min_runtime))} or longer.
        </LinkedFilter>
      )}
      {retried !== undefined && <LinkedFilter names={['retried']}>Only tasks that were retried.</LinkedFilter>}
      {/* A task that no worker has received has no events, so a search also looks in the queues. */}
      {search !== undefined && state === undefined && worker === undefined && cursor === undefined && (
        <WaitingTasks title="Waiting" filter={{ search, name, queue }} />
      )}
      <Loaded from={page}>
        {({ tasks, total, next_cursor, coverage }) => {
          // On the first page, set `until` to the time of the newest task shown. Bulk actions then exclude tasks that
          // changed after the page was loaded, which the user has not seen.
          const choice = { filter: { ...filter, until: cursor === undefined ? tasks[0]?.time : undefined } };
          const all = pluralize(total, 'task');
          const aside = total > 0 && state !== undefined && (
            <>
              {state === 'FAILURE' && (
                <a href={link('errors', { search, name, queue, worker, since })}>Group by error</a>
              )}
              {state === 'FAILURE' && <RerunMany label="Run all again" total={total} choice={choice} />}
              {isRevocable(state) && <Revoke label="Revoke all" on={all} choice={choice} />}
            </>
          );
          return (
            <>
              <CoverageNotes of={coverage} />
              <Card title={`${all} in the history`} aside={aside}>
                <TaskTable tasks={tasks} filter={filter} />
                <div class="card-foot">
                  <p class="prose quiet">
                    {reachOf((state === 'FAILURE' ? coverage.failures_since : null) ?? coverage.since)}{' '}
                    {state !== undefined &&
                      since !== undefined &&
                      'This lists tasks by their present state, while charts and statistics also count earlier runs.'}{' '}
                    {search !== undefined && 'Long arguments are stored and searched only in part.'}
                  </p>
                  <Pager cursor={cursor} next={next_cursor} />
                </div>
              </Card>
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

function TaskTable({ tasks, filter }: { tasks: readonly Task[]; filter: Route['params'] }) {
  const { search = '' } = filter;
  return (
    <Table
      label="Tasks"
      rows={tasks}
      keyOf={({ id }) => id}
      empty={
        Object.values(filter).some(Boolean) ? (
          <>
            No task matches in the history. <a href={link('tasks')}>Clear the filters</a>
            {/^\S+$/u.test(search) && (
              <>
                , or <a href={link('tasks', search)}>look up this text as a task id</a>
              </>
            )}
            .
          </>
        ) : (
          <>
            No worker has reported a task yet. <a href={link('waiting')}>See the waiting tasks</a>.
          </>
        )
      }
      selection={{ labelOf: labelOfTask, actions: (selected) => <SelectionActions tasks={selected} /> }}
      columns={[
        { title: 'State', cell: ({ state }) => <State of={state} /> },
        { title: 'Task', kind: 'name', cell: ({ id, name }) => <TaskLink id={id} name={name} /> },
        {
          title: 'Error and arguments',
          kind: 'wide',
          cell: (task) => (
            <>
              {task.exception === null ? task.note : <code class="bad">{task.exception}</code>}{' '}
              <code class="quiet">{argumentsOf(task)}</code>
            </>
          ),
        },
        { title: 'Worker', cell: ({ worker }) => worker ?? '–' },
        { title: 'Ran', kind: 'number', cell: ({ runtime }) => duration(runtime) },
        { title: 'Changed', kind: 'number', cell: ({ time }) => <RelativeTime time={time} /> },
        {
          title: 'Actions',
          kind: 'end',
          cell: (task) =>
            task.state === 'FAILURE' ? (
              <Rerun task={task} on={labelOfTask(task)} />
            ) : (
              isRevocable(task.state) && <Revoke choice={{ ids: [task.id] }} on={labelOfTask(task)} />
            ),
        },
      ]}
    />
  );
}

/** Each button acts on those of the selected tasks that it applies to, and its dialog counts them. */
function SelectionActions({ tasks }: { tasks: readonly Task[] }) {
  const failed = tasks.filter(({ state }) => state === 'FAILURE').map(({ id }) => id);
  const open = tasks.filter(({ state }) => isRevocable(state)).map(({ id }) => id);
  return (
    <>
      {failed.length > 0 && <RerunMany label="Run again" total={failed.length} choice={{ ids: failed }} />}
      {open.length > 0 && <Revoke on={pluralize(open.length, 'task')} choice={{ ids: open }} />}
      {failed.length + open.length === 0 && <span class="quiet">These tasks have ended, and none has failed.</span>}
    </>
  );
}
