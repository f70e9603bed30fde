import { query, useApi } from '../api.ts';
import type { Api, Coverage, Task } from '../documents.ts';
import { pluralize, duration } from '../format.ts';
import { Card, Loaded, Page, State, Steady, RelativeTime } from '../parts/basics.tsx';
import { Count, Shortfall } from '../parts/count.tsx';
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

const VERBS: Readonly<Record<string, string>> = {
  STARTED: 'started',
  SUCCESS: 'succeeded',
  FAILURE: 'failed',
  FINISHED: 'succeeded or failed',
  RETRY: 'ended in a retry',
};

export function Tasks({ params }: Route) {
  const { cursor, search, name, queue, worker, since, error, group, min_runtime } = params;
  const state = params['state']?.toUpperCase();
  const step = params['step']?.toUpperCase();
  const filter = { search, state, step, name, queue, worker, since, error, group, min_runtime };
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
      {step !== undefined && (
        <LinkedFilter names={['step']}>
          Only tasks with a run that {VERBS[step] ?? `was ${step.toLowerCase()}`}, whatever became of them.
        </LinkedFilter>
      )}
      {/* A task that no worker has received has no events, so a search also looks in the queues. */}
      {search !== undefined && (state ?? step ?? worker) === undefined && cursor === undefined && (
        <WaitingTasks title="Waiting" filter={{ search, name, queue }} />
      )}
      <Loaded from={page}>
        {({ tasks, total, total_by_state: byState, total_steps: runs, next_cursor, coverage }) => {
          // On the first page, set `until` to the time of the newest task shown. Bulk actions then exclude tasks that
          // changed after the page was loaded, which the user has not seen.
          const choice = { filter: { ...filter, until: cursor === undefined ? tasks[0]?.time : undefined } };
          const all = pluralize(total, 'task');
          const failed = (state ?? step) === 'FAILURE' ? (byState['FAILURE'] ?? 0) : 0;
          const aside = total > 0 && (
            <>
              {failed > 0 && <a href={link('errors', { search, name, queue, worker, since })}>Group by error</a>}
              {failed > 0 && <RerunMany label="Run all again" total={failed} choice={choice} />}
              {isRevocable(state ?? '') && <Revoke label="Revoke all" on={all} choice={choice} />}
            </>
          );
          return (
            <>
              <CoverageNotes of={coverage} />
              <Card title={`${all} in the history`} aside={aside}>
                <Shortfall listed={state === undefined ? (runs ?? total) : total}>
                  {runs === null || state !== undefined
                    ? 'The others have changed their state since, or have left the history.'
                    : whyFewer(since, coverage)}
                </Shortfall>
                {runs !== null && state === undefined && <Outcomes runs={runs} byState={byState} filter={filter} />}
                <TaskTable tasks={tasks} filter={filter} />
                <div class="card-foot">
                  <p class="prose quiet">
                    {reachOf((state === 'FAILURE' ? coverage.failures_since : null) ?? coverage.since)}{' '}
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

/** Explains why the history has fewer runs than a statistic or a worker has counted. */
function whyFewer(since: string | undefined, { since: reach, missing }: Coverage): string {
  if (missing.some(({ what }) => what === 'older'))
    return `The count covers more than the history keeps. ${reachOf(reach)}`;
  if (reach !== null && Date.parse(since ?? '') < Date.parse(reach))
    return `The count may begin before the history. ${reachOf(reach)}`;
  return 'The history lacks runs whose events were not sent or not recorded, and the early attempts of a task that was retried very often.';
}

/** Says how many runs the listed tasks have, and what their states are now. */
function Outcomes(props: { runs: number; byState: Readonly<Record<string, number>>; filter: Route['params'] }) {
  const { runs, byState, filter } = props;
  const states = Object.entries(byState).sort(([a], [b]) => (a < b ? -1 : 1));
  return (
    <Steady>
      {runs > 0 && (
        <p class="prose outcomes">
          <span>{pluralize(runs, 'such run')}. The tasks are now:</span>{' '}
          {states.map(([state, total]) => (
            <span>
              <State of={state} /> <Count of={total} href={link('tasks', { ...filter, state })} />{' '}
            </span>
          ))}
        </p>
      )}
    </Steady>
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
        { title: 'Task', kind: 'name', cell: (task) => <TaskName task={task} /> },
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

function TaskName({ task: { id, name, steps } }: { task: Task }) {
  const first = steps.find(({ former_name }) => former_name !== null)?.former_name;
  return (
    <>
      <TaskLink id={id} name={name} /> {first && <span class="quiet">was {first}</span>}
    </>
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
