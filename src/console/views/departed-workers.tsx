/** Shows the workers that are gone, and what became of their tasks. */
import { path, post, query, useApi } from '../api.ts';
import type { ActionResult, Api, DepartedWorker } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, Empty, Loaded, Page, RelativeTime, State } from '../parts/basics.tsx';
import { Count, linkToTasks } from '../parts/count.tsx';
import { CoverageNotes, Unknowns } from '../parts/coverage.tsx';
import { Pager } from '../parts/filters.tsx';
import { Menu } from '../parts/menu.tsx';
import { RerunSelected } from '../parts/rerun-actions.tsx';
import { Table } from '../parts/table.tsx';
import { idsOf } from '../parts/task-actions.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { link, type Route } from '../route.ts';

const PAGE_SIZE = 50;
const EXPLANATIONS = {
  lost: 'It stopped responding without shutting down.',
  silent: 'It does not respond. It may be dead, or blocked by a task.',
  stopped: 'It shut down.',
  gone: 'It left while no manager was watching.',
};

/**
 * Returns true if the worker has lost tasks, or is itself lost or silent. As in the warnings, a restarted worker then
 * counts only while one of its tasks may not have continued.
 */
export function needsAttention({ status, was_restarted, tasks, unknowns }: DepartedWorker): boolean {
  if (tasks.some(({ state }) => state === 'LOST')) return true;
  const isUnsettled = unknowns.length > 0 || tasks.some(({ state }) => state === 'UNKNOWN' || state === 'PENDING');
  return (status === 'lost' || status === 'silent') && (!was_restarted || isUnsettled);
}

const titleOf = ({ name, was_restarted }: DepartedWorker): string =>
  was_restarted ? `An earlier process of ${name}` : name;
const lostTasksOf = ({ tasks }: DepartedWorker) => tasks.filter(({ state }) => state === 'LOST');
const urgentFirst = (workers: readonly DepartedWorker[]): DepartedWorker[] =>
  workers.toSorted((a, b) => Number(needsAttention(b)) - Number(needsAttention(a)));

/**
 * The page of a departed worker. `id` is that of a process, or a worker's name, because a condition knows only names.
 */
export function DepartedWorkerView({ id, params: { cursor } }: Route) {
  const list = useApi<Api<'DepartedWorkerList'>>('history/workers', 5000);
  const all = urgentFirst(list.data?.workers ?? []);
  const worker = all.find((each) => each.id === id || each.name === id);
  if (worker === undefined)
    return (
      <Page title="Worker">
        <Loaded from={list}>
          {() => (
            <Empty>
              There is no report of this worker. It runs, was dismissed, or left long ago.{' '}
              <a href={link('workers')}>Open the workers</a>.
            </Empty>
          )}
        </Loaded>
      </Page>
    );
  const lost = lostTasksOf(worker).filter(({ is_job }) => !is_job);
  return (
    <Page
      title={titleOf(worker)}
      status={<State of={worker.status} />}
      actions={
        <>
          {lost.length > 0 && <RerunSelected tasks={lost} label="Run lost tasks again" />}
          <Dismiss worker={worker} />
        </>
      }
    >
      <p>
        {EXPLANATIONS[worker.status]} It was last seen <RelativeTime time={worker.since} />, with pid {worker.pid}.
      </p>
      <ReceivedTasks worker={worker} cursor={cursor} />
      <DepartedWorkers
        title="Other processes with this name"
        workers={all.filter((each) => each !== worker && each.name === worker.name)}
      />
    </Page>
  );
}

function ReceivedTasks({ worker, cursor }: { worker: DepartedWorker; cursor: string | undefined }) {
  const { id, name, unknowns } = worker;
  const page = useApi<Api<'ReceivedTaskList'>>(
    path`history/workers/${id}/tasks` + query({ offset: cursor, limit: String(PAGE_SIZE) }),
    5000,
  );
  const next = Number(cursor ?? 0) + PAGE_SIZE;
  return (
    <Loaded from={page}>
      {({ tasks, total, coverage }) => (
        <>
          <CoverageNotes of={coverage} />
          <Card title={`${pluralize(total, 'task')} received`}>
            <Table
              label={`Tasks of ${name}`}
              rows={tasks}
              keyOf={(task) => task.id}
              empty="No event shows that it had a task."
              columns={[
                { title: 'Task', kind: 'name', cell: (task) => <TaskLink id={task.id} name={task.name} /> },
                { title: 'When it left', cell: ({ stage }) => stage },
                { title: 'Now', cell: ({ state }) => <State of={state} /> },
                {
                  title: 'What became of it',
                  kind: 'wide',
                  cell: (task) => (
                    <div class="lines">
                      <Fate task={task} departed={name} />
                    </div>
                  ),
                },
                { title: 'Last event here', kind: 'number', cell: ({ time }) => <RelativeTime time={time} /> },
              ]}
            />
            <Unknowns items={unknowns} />
            <Pager cursor={cursor} next={next < total ? String(next) : null} labels={['First page', 'Next page']} />
          </Card>
        </>
      )}
    </Loaded>
  );
}

function Fate({ task, departed }: { task: Api<'ReceivedTaskList'>['tasks'][number]; departed: string }) {
  const { id, state, note, worker, exception, is_job: isJob } = task;
  const successor = worker !== null && worker !== departed && `Worker ${worker} took it over.`;
  const job = isJob && <a href={link('jobs', id)}>Open job</a>;
  // The task's own note would repeat the page's header in each row, so show a shorter text.
  if (state === 'LOST' && !successor) return <>No message is left, so it does not run again by itself. {job}</>;
  return (
    <>
      {note?.replace(`Worker ${departed} died. `, '') ?? successor}{' '}
      {exception !== null && <code class="bad">{exception}</code>} {job}
    </>
  );
}

function Dismiss({ worker: { id, name } }: { worker: DepartedWorker }) {
  const dismiss = async (): Promise<ActionResult> => {
    const result = await post<ActionResult>(path`history/workers/${id}/dismiss`);
    location.hash = link('workers');
    return result;
  };
  return (
    <Menu on={name}>
      <Action
        label="Dismiss"
        on={name}
        asks="This removes the report and its warning. The tasks stay in the history."
        run={dismiss}
      />
    </Menu>
  );
}

export function DepartedWorkers({ title, workers }: { title: string; workers: readonly DepartedWorker[] }) {
  if (workers.length === 0) return null;
  const counted = (tasks: DepartedWorker['tasks']) => <Count of={tasks.length} href={linkToTasks(idsOf(tasks))} />;
  return (
    <Card title={title}>
      <Table
        label={title}
        rows={urgentFirst(workers)}
        keyOf={({ id }) => id}
        pageSize={10}
        empty=""
        columns={[
          { title: 'State', cell: ({ status }) => <State of={status} /> },
          {
            title: 'Worker',
            kind: 'wide',
            cell: (worker) => <a href={link('workers', worker.id)}>{titleOf(worker)}</a>,
          },
          { title: 'Interrupted tasks', kind: 'number', cell: ({ tasks }) => counted(tasks) },
          { title: 'Lost tasks', kind: 'number', cell: (worker) => counted(lostTasksOf(worker)) },
          { title: 'Last seen', kind: 'number', cell: ({ since }) => <RelativeTime time={since} /> },
          { title: 'Actions', kind: 'end', cell: (worker) => <Dismiss worker={worker} /> },
        ]}
      />
    </Card>
  );
}
