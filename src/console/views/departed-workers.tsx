/** Shows the workers that are gone, and what became of their tasks. */
import { path, post } from '../api.ts';
import type { DepartedWorker } from '../documents.ts';
import { absolute } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, RelativeTime, State } from '../parts/basics.tsx';
import { Count, linkToTasks } from '../parts/count.tsx';
import { Unknowns } from '../parts/coverage.tsx';
import { Table } from '../parts/table.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { link } from '../route.ts';

const EXPLANATIONS = {
  lost: 'It stopped responding without shutting down.',
  silent: 'It does not respond. It may be dead, or blocked by a task.',
  stopped: 'It shut down.',
  gone: 'It left while no manager was watching.',
};

/** A worker that is back needs no more attention once all of its tasks are known to have gone on, as in the warnings. */
export function needsAttention({ status, is_back, tasks, unknowns }: DepartedWorker): boolean {
  if (tasks.some(({ state }) => state === 'LOST')) return true;
  const isUnsettled = unknowns.length > 0 || tasks.some(({ state }) => state === 'UNKNOWN' || state === 'PENDING');
  return (status === 'lost' || status === 'silent') && (!is_back || isUnsettled);
}

export function DepartedWorkerCard({ worker }: { worker: DepartedWorker }) {
  const { id, name, status, since, is_back, active, tasks, unknowns } = worker;
  const running = tasks.filter(({ was_running }) => was_running).map((task) => task.id);
  const reported = linkToTasks(running, active ?? 0);
  const aside = (
    <>
      <State of={is_back ? 'back' : status} />
      <Action
        label="Dismiss"
        on={name}
        asks="This removes the report and its warning. The tasks stay in the history."
        run={() => post(path`history/workers/${id}/dismiss`)}
      />
    </>
  );
  return (
    <Card title={is_back ? `An earlier process of ${name}` : name} aside={aside}>
      <p class="prose">
        {EXPLANATIONS[status]} It was last seen <RelativeTime time={since} />, at {absolute(since)}
        {active !== null && active > tasks.length && (
          <>
            , and reported <Count of={active} noun="running task" href={reported} />
          </>
        )}
        . {is_back && 'A worker with this name runs again. This report stays for its tasks.'}
      </p>
      <Table
        label={`Tasks of ${name}`}
        rows={tasks}
        keyOf={(task) => task.id}
        pageSize={20}
        empty="No event shows that it had a task."
        columns={[
          { title: 'Task', kind: 'name', cell: (task) => <TaskLink id={task.id} name={task.name} /> },
          { title: 'Then', cell: ({ was_running }) => (was_running ? 'running' : 'prefetched') },
          { title: 'Now', cell: ({ state }) => <State of={state} /> },
          {
            title: 'What became of it',
            kind: 'wide',
            cell: ({ note, worker: successor }) => (
              <div class="lines">
                {note ?? (successor !== null && successor !== name && `Worker ${successor} took it over.`)}
              </div>
            ),
          },
        ]}
      />
      <Unknowns items={unknowns} />
    </Card>
  );
}

export function StoppedWorkers({ workers }: { workers: readonly DepartedWorker[] }) {
  if (workers.length === 0) return null;
  return (
    <Card title="Workers that left">
      <Table
        label="Workers that left"
        rows={workers}
        keyOf={({ id }) => id}
        pageSize={10}
        empty=""
        columns={[
          { title: 'Worker', kind: 'name', cell: ({ name }) => <a href={link('tasks', { worker: name })}>{name}</a> },
          { title: 'How', kind: 'wide', cell: ({ status }) => EXPLANATIONS[status] },
          {
            title: 'Unfinished tasks',
            kind: 'number',
            cell: ({ tasks }) => <Count of={tasks.length} href={linkToTasks(tasks.map(({ id }) => id))} />,
          },
          { title: 'Last seen', kind: 'number', cell: ({ since }) => <RelativeTime time={since} /> },
        ]}
      />
    </Card>
  );
}
