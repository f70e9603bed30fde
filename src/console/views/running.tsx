/** Lists the tasks that run now, as their workers report them. It needs no events. */
import { query, useApi } from '../api.ts';
import type { Api, Worker } from '../documents.ts';
import { count, duration, pluralize } from '../format.ts';
import { Card, Loaded, Page, Unknown } from '../parts/basics.tsx';
import { Shortfall } from '../parts/count.tsx';
import { TextFilter, useSuggestions } from '../parts/filters.tsx';
import { Table, type Column } from '../parts/table.tsx';
import { Revoke } from '../parts/task-actions.tsx';
import { labelOfTask, TaskLink } from '../parts/task-link.tsx';
import type { Route } from '../route.ts';

export function Running({ params: { worker } }: Route) {
  const response = useApi<Api<'WorkerList'>>(`cluster/workers${query({ name: worker })}`);
  const suggestions = useSuggestions();
  return (
    <Page title="Running tasks">
      <div class="filters" role="search">
        <TextFilter name="worker" label="Worker" value={worker} suggestions={suggestions.workers} />
      </div>
      <Loaded from={response}>{({ workers }) => <RunningTasks workers={workers} />}</Loaded>
    </Page>
  );
}

type RunningTask = Worker['active'][number] & { worker: string; key: string };

export const runningIn = (workers: readonly Worker[]): RunningTask[] =>
  workers.flatMap(({ name: worker, active }) =>
    active.map((task) => ({ ...task, worker, key: `${worker} ${task.id}` })),
  );

export const runningColumns: readonly Column<RunningTask>[] = [
  {
    title: 'Task',
    kind: 'wide',
    cell: ({ id, name }) => <TaskLink id={id} name={name} />,
    sortBy: ({ name }) => name,
  },
  { title: 'Worker', cell: ({ worker }) => worker, sortBy: ({ worker }) => worker },
  {
    // Not a run time: the task may have ended since its worker replied.
    title: 'Started',
    kind: 'number',
    cell: ({ started }) =>
      started === null ? <Unknown /> : `${duration(Math.max(0, Date.now() / 1000 - started))} ago`,
    sortBy: ({ started }) => (started === null ? null : -started),
  },
];

export function RunningTasks({ workers }: { workers: readonly Worker[] }) {
  const rows = runningIn(workers);
  const total = workers.reduce((sum, { running }) => sum + running, 0);
  return (
    <Card title="Running now">
      <Shortfall listed={total}>The others have ended since, or their worker does not respond.</Shortfall>
      <Table
        label="Running tasks"
        rows={rows}
        keyOf={({ key }) => key}
        pageSize={20}
        sortedBy="Started"
        empty="No task is running."
        selection={{
          labelOf: labelOfTask,
          actions: (selected) => (
            <Revoke choice={{ ids: selected.map(({ id }) => id) }} on={pluralize(selected.length, 'task')} />
          ),
        }}
        columns={runningColumns}
      />
      {rows.length < total && (
        <p class="prose quiet">
          These are {count(rows.length)} of {count(total)}. A worker's number of running tasks opens all of its own.
        </p>
      )}
    </Card>
  );
}
