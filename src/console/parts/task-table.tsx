/** The table of tasks from the history, with their actions. */
import type { ComponentChildren } from 'preact';
import type { Task } from '../documents.ts';
import { duration, pluralize } from '../format.ts';
import { link } from '../route.ts';
import { NoAction } from './action.tsx';
import { RelativeTime, State } from './basics.tsx';
import { Menu } from './menu.tsx';
import { Rerun, RerunSelected } from './rerun-actions.tsx';
import { Scope } from './scope.tsx';
import { Table } from './table.tsx';
import { idsOf, Revoke, RevokeLost } from './task-actions.tsx';
import { argumentsOf, labelOfTask, TaskLink } from './task-link.tsx';

export function TaskTable({ tasks, empty }: { tasks: readonly Task[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Tasks"
      rows={tasks}
      keyOf={({ id }) => id}
      empty={empty}
      selection={{ labelOf: labelOfTask, actions: (selected) => <SelectionActions tasks={selected} /> }}
      columns={[
        { title: 'State', cell: ({ state }) => <State of={state} /> },
        { title: 'Task', kind: 'name', cell: (task) => <TaskName task={task} /> },
        {
          title: 'Error and arguments',
          kind: 'wide',
          cell: (task) => (
            <>
              <Scope of={task.scope} />
              {task.exception === null || task.state === 'RESUMED' ? (
                task.note
              ) : (
                <code class="bad">{task.exception}</code>
              )}{' '}
              <code class="quiet">{argumentsOf(task)}</code>
            </>
          ),
        },
        { title: 'Worker', cell: ({ worker }) => worker ?? '–' },
        { title: 'Ran', kind: 'number', cell: ({ runtime }) => duration(runtime) },
        { title: 'Changed', kind: 'number', cell: ({ time }) => <RelativeTime time={time} /> },
        { title: 'Actions', kind: 'end', cell: (task) => <TaskActions task={task} /> },
      ]}
    />
  );
}

type Actionable = Pick<Task, 'id' | 'name' | 'state' | 'args' | 'kwargs' | 'is_job' | 'actions'>;

const allows = ({ actions }: Actionable, action: 'rerun' | 'revoke'): boolean => actions?.includes(action) === true;

export function TaskActions({ task }: { task: Actionable }) {
  const on = labelOfTask(task);
  if (task.is_job || task.state === 'PAUSED') return <a href={link('jobs', task.id)}>Open job</a>;
  if (allows(task, 'rerun')) return <Rerun task={task} on={on} />;
  return allows(task, 'revoke') ? (
    <Menu on={on}>
      {task.state === 'LOST' ? <RevokeLost id={task.id} on={on} /> : <Revoke choice={{ ids: [task.id] }} on={on} />}
    </Menu>
  ) : null;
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
  const failed = tasks.filter((task) => allows(task, 'rerun'));
  const hasJobs = tasks.some(({ is_job }) => is_job);
  const open = idsOf(tasks.filter((task) => allows(task, 'revoke')));
  return (
    <>
      {failed.length > 0 && <RerunSelected tasks={failed} />}
      {open.length > 0 && <Revoke on={pluralize(open.length, 'task')} choice={{ ids: open }} />}
      {hasJobs && <a href={link('jobs', { status: 'failed', continued: 'false' })}>Open failed jobs</a>}
      {failed.length + open.length === 0 && !hasJobs && (
        <NoAction>None of these tasks allows an action. The page of each says why.</NoAction>
      )}
    </>
  );
}
