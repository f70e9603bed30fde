/** Lists the tasks that wait in Redis or in a worker. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { query, useApi } from '../api.ts';
import type { Api, WaitingTask } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { link, type Route } from '../route.ts';
import { NoAction, useTarget } from './action.tsx';
import { Card, Loaded, RelativeTime, State, Unknown } from './basics.tsx';
import { Shortfall } from './count.tsx';
import { ActiveFilters } from './filters.tsx';
import { stepsText } from './job-parts.tsx';
import { Menu } from './menu.tsx';
import { QueueLink } from './queue-parts.tsx';
import { Scope } from './scope.tsx';
import { Table } from './table.tsx';
import { Reschedule, RevokeWaiting, StartNow } from './task-actions.tsx';
import { argumentsOf, labelOfTask, TaskLink } from './task-link.tsx';
import { linkToAhead } from './task-phrases.ts';

/** A search reads whole queues, so it is repeated less often than a plain page. */
const PAGE_EVERY_MS = 5000;
const SEARCH_EVERY_MS = 60_000;

/** @param props.first - if given, the list ends after this many tasks */
export function WaitingTasks({
  filter,
  title,
  first = Infinity,
}: {
  filter: Route['params'];
  title: string;
  first?: number;
}) {
  return (
    <Card title={title}>
      <Pages key={`${query(filter)} ${first}`} filter={filter} first={first} />
    </Card>
  );
}

function Pages({ filter, first }: { filter: Route['params']; first: number }) {
  // Each cursor comes with the number of tasks before it.
  const [cursors, setCursors] = useState<readonly { cursor: string; before: number }[]>([]);
  const { cursor, before = 0 } = cursors.at(-1) ?? {};
  const isSearch = ['search', 'name', 'problem'].some((field) => filter[field]);
  const page = useApi<Api<'WaitingTaskList'>>(
    `waiting${query({ ...filter, cursor, limit: String(Math.min(50, first - before)) })}`,
    isSearch ? SEARCH_EVERY_MS : PAGE_EVERY_MS,
  );
  const next = page.data !== undefined && before + page.data.tasks.length < first ? page.data.next_cursor : null;
  return (
    <Loaded from={page}>
      {({ tasks, scanned, stopped_early, silent_workers, may_miss_new_queues }) => (
        <>
          <Shortfall listed={next === null ? before + tasks.length : null}>
            The others have moved on since, or the count was an estimate.
          </Shortfall>
          <WaitingTable
            tasks={tasks}
            empty={
              <>
                {stopped_early
                  ? 'No match so far.'
                  : `No${cursors.length > 0 ? ' further' : ''} ${isSearch ? 'waiting task matches' : 'task waits'}${may_miss_new_queues ? ' in the known queues' : ''}.`}{' '}
                <ActiveFilters />
              </>
            }
          />
          {silent_workers.length > 0 && (
            <p class="prose quiet">
              The tasks that these workers keep in memory are not listed, because they did not reply:{' '}
              {silent_workers.join(', ')}.
            </p>
          )}
          {(cursors.length > 0 || next !== null) && (
            <div class="pager actions">
              {stopped_early && (
                <span class="warn">
                  The search stopped early, after{' '}
                  <a href={link('waiting', { queue: filter['queue'], state: filter['state'] })}>
                    {pluralize(scanned, 'message')}
                  </a>
                  .
                </span>
              )}
              {cursors.length > 0 && <button onClick={() => setCursors(cursors.slice(0, -1))}>Previous page</button>}
              {next !== null && (
                <button onClick={() => setCursors([...cursors, { cursor: next, before: before + tasks.length }])}>
                  {stopped_early ? 'Search further' : 'Next page'}
                </button>
              )}
            </div>
          )}
        </>
      )}
    </Loaded>
  );
}

function WaitingTable({ tasks, empty }: { tasks: readonly WaitingTask[]; empty: ComponentChildren }) {
  // Several messages can have the same task id, and an unreadable message has none.
  const seen = new Map<string | null, number>();
  const rows = tasks.map((task) => {
    seen.set(task.id, (seen.get(task.id) ?? 0) + 1);
    return { ...task, key: `${seen.get(task.id)}:${task.id}` };
  });
  const labelOf = ({ id, name }: WaitingTask): string => labelOfTask({ id: id ?? '', name });
  return (
    <Table
      label="Waiting tasks"
      rows={rows}
      keyOf={({ key }) => key}
      empty={empty}
      selection={{
        labelOf,
        actions: (selected) => <WaitingActions tasks={selected} on={pluralize(selected.length, 'task')} />,
      }}
      columns={[
        {
          title: 'State',
          cell: ({ state, is_revoked, is_expired, waiting_steps }) => (
            <State of={is_revoked ? 'revoked' : is_expired ? 'expired' : waiting_steps ? 'suspended' : state} />
          ),
        },
        {
          title: 'Task',
          kind: 'name',
          cell: ({ id, name }) => (id === null ? 'Unreadable message' : <TaskLink id={id} name={name} />),
        },
        {
          title: 'Arguments',
          kind: 'wide',
          cell: (task) => (
            <>
              <Scope of={task.scope} />
              {task.args === null && task.kwargs === null ? (
                <Unknown why="The arguments are hidden, or cannot be read" />
              ) : (
                <>
                  {task.is_truncated && <span class="quiet">(truncated) </span>}
                  <code class="quiet">{argumentsOf(task)}</code>
                </>
              )}
            </>
          ),
        },
        { title: 'Queue', cell: ({ queue }) => <QueueLink name={queue} /> },
        { title: 'Waits for', cell: (task) => <WaitsFor task={task} /> },
        { title: 'Actions', kind: 'end', cell: (task) => <WaitingActions tasks={[task]} on={labelOf(task)} /> },
      ]}
    />
  );
}

function WaitsFor({ task }: { task: WaitingTask }) {
  const { state, queue, eta, ahead, worker, waiting_steps: steps } = task;
  if (task.is_revoked || task.is_expired) return <>a worker to discard it</>;
  if (task.is_worker_lost)
    return (
      <>
        another worker
        <div class="quiet lines aside">
          {worker ?? 'Its worker'} died. The task returns to its queue after the visibility timeout at the latest, if a
          worker runs
        </div>
      </>
    );
  if (steps !== undefined)
    return <div class="lines aside">{stepsText(steps)?.replace(/^Waits for /u, '') ?? 'a worker'}</div>;
  // The list knows only where a message is, so it cannot name the limit. The task's page asks the workers for that.
  if (state === 'limited') return <>a limit or its turn</>;
  if (state === 'reserved') return <>{worker ?? 'its worker'} to start it</>;
  if (state === 'queued' && !task.can_start)
    return ahead ? <a href={linkToAhead(ahead, { queue, state })}>{count(ahead)} ahead of it</a> : <>a worker</>;
  return (
    <>
      its time, <RelativeTime time={eta} />
      {task.is_in_worker && (
        <div class="quiet lines aside">{worker ?? 'a Python worker'} keeps it in memory, so it cannot be run now</div>
      )}
    </>
  );
}

/** Offers each action for those of the tasks that allow it. */
function WaitingActions({ tasks, on }: { tasks: readonly WaitingTask[]; on: string }) {
  const targetOf = useTarget('task', on);
  const open = tasks.flatMap(({ id, queue, is_revoked, is_expired, can_start }) =>
    id === null || is_revoked || is_expired ? [] : [{ id, queue, can_start }],
  );
  if (open.length === 0) return <NoAction>These messages are revoked, expired or unreadable.</NoAction>;
  const movable = open.filter(({ can_start }) => can_start);
  return (
    <Menu on={on}>
      {movable.length > 0 && [StartNow, Reschedule].map((Move) => <Move tasks={movable} on={targetOf(movable)} />)}
      <RevokeWaiting tasks={open} on={targetOf(open)} />
    </Menu>
  );
}
