import { post, query, useApi } from '../api.ts';
import type { Api, Task } from '../documents.ts';
import { count, pluralize, duration, shortId } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, SelectFilter, TextFilter, Loaded, Page, Pager, State, Table, RelativeTime } from '../parts/basics.tsx';
import { isFinalState, Rerun, Revoke } from '../parts/task-actions.tsx';
import { link, setParams, type Route } from '../route.ts';

const STATES = ['FAILURE', 'SUCCESS', 'STARTED', 'RECEIVED', 'PENDING', 'RETRY', 'REVOKED', 'REJECTED'];
const STATE_OPTIONS = [['', 'any'] as const, ...STATES.map((state) => [state, state.toLowerCase()] as const)];
const SINCE = [
  ['', 'any time'],
  ['5m', '5 minutes'],
  ['1h', '1 hour'],
  ['24h', '24 hours'],
  ['7d', '7 days'],
] as const;

export function Tasks({ params }: Route) {
  const { cursor, search, name, queue, worker, since, error } = params;
  const state = params['state']?.toUpperCase();
  const filter = { search, state, name, queue, worker, since, error };
  const page = useApi<Api<'PastTaskList'>>(`history/tasks${query({ ...filter, cursor, limit: '50' })}`);
  const isFiltered = Object.values(filter).some(Boolean);
  return (
    <Page title="Tasks">
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="id, argument, result or error" />
        <SelectFilter name="state" label="State" value={state} options={STATE_OPTIONS} />
        <SelectFilter name="since" label="Last" value={since} options={SINCE} />
        <TextFilter name="name" label="Name" value={name} hint="mails.*" />
        <TextFilter name="queue" label="Queue" value={queue} />
        <TextFilter name="worker" label="Worker" value={worker} />
      </div>
      {error !== undefined && (
        <p class="hint">
          Only failures with the error <code>{error}</code>{' '}
          <button onClick={() => setParams({ error: undefined })}>Show all</button>
        </p>
      )}
      {state === 'FAILURE' && error === undefined && <Errors filter={filter} />}
      <Loaded from={page}>
        {({ tasks, total, next_cursor }) => {
          // On the first page, set `until` to the time of the newest task shown. Bulk actions then exclude tasks that
          // changed after the page was loaded, which the user has not seen.
          const bulkFilter = { ...filter, until: cursor === undefined ? tasks[0]?.time : undefined };
          const all = pluralize(total, 'task');
          const aside =
            total > 0 &&
            state !== undefined &&
            (state === 'FAILURE' || !isFinalState(state)) &&
            (state === 'FAILURE' ? (
              <Action
                label="Run all again"
                on={all}
                asks={`The ${all} that match run again under their ids.`}
                run={() => post('history/rerun', { filter: bulkFilter })}
              />
            ) : (
              <Revoke label="Revoke all" on={all} choice={{ filter: bulkFilter }} />
            ));
          return (
            <Card title={all} aside={aside}>
              <TaskTable tasks={tasks} isFiltered={isFiltered} />
              <Pager cursor={cursor} next={next_cursor} />
            </Card>
          );
        }}
      </Loaded>
    </Page>
  );
}

function TaskTable({ tasks, isFiltered }: { tasks: readonly Task[]; isFiltered: boolean }) {
  const labelOf = ({ id, name }: Task): string => `${name ?? 'task'} ${shortId(id)}`;
  return (
    <Table
      label="Tasks"
      rows={tasks}
      keyOf={({ id }) => id}
      empty={
        isFiltered ? (
          <>
            No task matches. <a href={link('tasks')}>Clear the filters</a>.
          </>
        ) : (
          <>
            No task is known yet. Start workers with <code>-E</code>, and send a task.
          </>
        )
      }
      columns={[
        { title: 'State', cell: ({ state }) => <State of={state} /> },
        {
          title: 'Task',
          kind: 'name',
          cell: ({ id, name }) => (
            <a href={link('tasks', id)}>
              {name ?? 'unknown'} <span class="id">{shortId(id)}</span>
            </a>
          ),
        },
        {
          title: 'Error or arguments',
          kind: 'wide minor',
          cell: ({ exception, args, kwargs }) => (
            <code class={exception === null ? 'quiet' : 'bad'}>
              {exception ?? [args, kwargs].filter((text) => text !== '()' && text !== '{}').join(' ')}
            </code>
          ),
        },
        { title: 'Worker', kind: 'minor', cell: ({ worker }) => worker ?? '–' },
        { title: 'Ran', kind: 'number minor', cell: ({ runtime }) => duration(runtime) },
        { title: 'Changed', kind: 'number', cell: ({ time }) => <RelativeTime time={time} /> },
        {
          title: 'Actions',
          kind: 'end',
          cell: (task) =>
            task.state === 'FAILURE' ? (
              <Rerun id={task.id} on={labelOf(task)} />
            ) : (
              !isFinalState(task.state) && <Revoke choice={{ ids: [task.id] }} on={labelOf(task)} />
            ),
        },
      ]}
    />
  );
}

function Errors({ filter }: { filter: Route['params'] }) {
  const { errors = [] } = useApi<Api<'ErrorList'>>(`history/errors${query(filter)}`, 5000).data ?? {};
  if (errors.length === 0) return null;
  return (
    <Card title="Failures by error">
      <Table
        label="Failures by error"
        rows={errors.slice(0, 10)}
        keyOf={({ error }) => error}
        empty=""
        columns={[
          { title: 'Tasks', kind: 'number', cell: (group) => count(group.count) },
          {
            title: 'Error',
            kind: 'wide',
            cell: ({ error }) => (
              <a href={link('tasks', { ...filter, error })}>
                <code>{error}</code>
              </a>
            ),
          },
          { title: 'Names', kind: 'name minor', cell: ({ names }) => names.join(', ') },
          { title: 'Latest', kind: 'number', cell: ({ last }) => <RelativeTime time={last} /> },
        ]}
      />
    </Card>
  );
}
