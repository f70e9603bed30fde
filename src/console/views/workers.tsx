import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Worker } from '../documents.ts';
import { count, duration, pluralize } from '../format.ts';
import { Action, forEach, Warning, type Values } from '../parts/action.tsx';
import { Card, Count, Loaded, Page, Steady, Unknown } from '../parts/basics.tsx';
import { EnableEvents } from '../parts/coverage.tsx';
import { Table } from '../parts/table.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { link } from '../route.ts';
import { DepartedWorkerCard, needsAttention, StoppedWorkers } from './departed-workers.tsx';

export function Workers() {
  const response = useApi<Api<'WorkerList'>>('cluster/workers');
  const departed = useApi<Api<'DepartedWorkerList'>>('history/workers', 5000).data?.workers ?? [];
  return (
    <Page title="Workers">
      <Steady>
        {departed.filter(needsAttention).map((worker) => (
          <DepartedWorkerCard key={worker.id} worker={worker} />
        ))}
      </Steady>
      <Loaded from={response}>
        {(data) => {
          const workers = data.workers.filter(({ lost_since }) => lost_since === null);
          return (
            <>
              <Card title={pluralize(workers.length, 'responding worker')}>
                <WorkerTable workers={workers} keepsEventsOn={data.keeps_events_on} />
              </Card>
              <RunningTasks workers={workers} />
            </>
          );
        }}
      </Loaded>
      <StoppedWorkers workers={departed.filter((worker) => !needsAttention(worker))} />
    </Page>
  );
}

function WorkerTable({ workers, keepsEventsOn }: { workers: readonly Worker[]; keepsEventsOn: boolean }) {
  return (
    <Table
      label="Workers"
      rows={workers}
      keyOf={({ name }) => name}
      pageSize={100}
      empty="No worker responds."
      selection={{
        labelOf: ({ name }) => name,
        actions: (selected) => <ShutDown chosen={selected} all={workers} on={pluralize(selected.length, 'worker')} />,
      }}
      columns={[
        {
          title: 'Worker',
          kind: 'name',
          cell: ({ name }) => <a href={link('tasks', { worker: name })}>{name}</a>,
          sortBy: ({ name }) => name,
        },
        {
          title: 'Queues',
          kind: 'wide',
          cell: ({ queues }) => (
            <div class="lines">
              {queues.length === 0 && 'none'}
              {queues.map((queue, at) => (
                <>
                  {at > 0 && ', '}
                  <a href={link('queues', queue)}>{queue}</a>
                </>
              ))}
            </div>
          ),
        },
        { title: 'Pool', cell: (worker) => <span title={worker.pool ?? undefined}>{poolOf(worker)}</span> },
        {
          title: 'Running',
          kind: 'number',
          cell: ({ name, active, concurrency }) => (
            <>
              <Count of={active.length} href={link('tasks', { worker: name, state: 'STARTED' })} /> of{' '}
              {concurrency === null ? '?' : count(concurrency)}
            </>
          ),
          sortBy: ({ active }) => active.length,
        },
        {
          title: 'Accepted',
          kind: 'number',
          cell: ({ name, accepted }) => <Count of={accepted} href={link('tasks', { worker: name })} />,
          sortBy: ({ accepted }) => accepted,
        },
        { title: 'Uptime', kind: 'number', cell: ({ uptime }) => duration(uptime), sortBy: ({ uptime }) => uptime },
        {
          title: 'Events',
          cell: ({ name, sends_events: isOn }) =>
            isOn ? (
              'on'
            ) : (
              <>
                {isOn === null ? (
                  <Unknown why="For a Python worker, this shows once it has run a task" />
                ) : (
                  <span class="warn">sends no events</span>
                )}
                {!keepsEventsOn && <EnableEvents worker={name} />}
              </>
            ),
        },
        {
          title: 'Actions',
          kind: 'end',
          cell: (worker) => (
            <>
              {worker.can_resize && <Resize worker={worker} />}
              {worker.queues.length > 0 && <CancelQueue worker={worker} all={workers} />}
              <ShutDown chosen={[worker]} all={workers} on={worker.name} />
            </>
          ),
        },
      ]}
    />
  );
}

/** Returns the pool's short name: `prefork` for `celery.concurrency.prefork:TaskPool`. */
function poolOf({ pool, autoscale }: Worker): string {
  const name = /(\w+)(?::\w+)?$/u.exec(pool ?? '')?.[1] ?? 'unknown';
  return autoscale === null ? name : `${name}, ${autoscale.min} to ${autoscale.max}`;
}

function Resize({ worker: { name, pool_size, autoscale } }: { worker: Worker }) {
  const field = (label: string, key: string, value: number | null, min: number) => (
    <label>
      {label}
      <input name={key} type="number" required min={min} defaultValue={String(value ?? '')} />
    </label>
  );
  const resize = (values: Values): Promise<ActionResult> =>
    post(
      path`cluster/workers/${name}/pool`,
      Object.fromEntries(Object.entries(values).map(([key, text]) => [key, Number(text)])),
    );
  return (
    <Action label="Resize" on={name} asks="The new size lasts until the worker restarts." run={resize}>
      {autoscale === null ? (
        field('Pool size', 'size', pool_size, 1)
      ) : (
        <>
          {field('Minimum', 'min', autoscale.min, 0)}
          {field('Maximum', 'max', autoscale.max, 1)}
        </>
      )}
    </Action>
  );
}

/** Warns about the queues that only the chosen workers consume. */
function LastConsumers({ chosen, all }: { chosen: readonly Worker[]; all: readonly Worker[] }) {
  const others = all.filter((worker) => !chosen.some(({ name }) => name === worker.name));
  const queues = [...new Set(chosen.flatMap((worker) => worker.queues))].filter(
    (queue) => !others.some((worker) => worker.queues.includes(queue)),
  );
  return queues.length === 0 ? null : <Warning>No other worker consumes {queues.join(', ')}.</Warning>;
}

function CancelQueue({ worker, all }: { worker: Worker; all: readonly Worker[] }) {
  return (
    <Action
      label="Cancel a queue"
      on={worker.name}
      asks="The worker takes no more tasks from this queue until its restart."
      run={(values) => post(path`cluster/workers/${worker.name}/cancel-queue`, values)}
    >
      <LastConsumers chosen={[worker]} all={all} />
      <label>
        Queue
        <select name="queue">
          {worker.queues.map((queue) => (
            <option value={queue}>{queue}</option>
          ))}
        </select>
      </label>
    </Action>
  );
}

function ShutDown({ chosen, all, on }: { chosen: readonly Worker[]; all: readonly Worker[]; on: string }) {
  return (
    <Action
      label="Shut down"
      on={on}
      isDangerous
      asks="A worker exits after finishing its running tasks. The console cannot start it again."
      run={() =>
        forEach(
          chosen,
          ({ name }) => post(path`cluster/workers/${name}/shutdown`),
          (succeeded) => `${pluralize(succeeded, 'worker')} told to shut down.`,
        )
      }
    >
      <LastConsumers chosen={chosen} all={all} />
    </Action>
  );
}

function RunningTasks({ workers }: { workers: readonly Worker[] }) {
  const rows = workers.flatMap(({ name: worker, active }) => active.map((task) => ({ ...task, worker })));
  return (
    <Card title="Running now">
      <Table
        label="Running tasks"
        rows={rows}
        keyOf={({ id, worker }) => `${worker} ${id}`}
        pageSize={20}
        sortedBy="Running for"
        empty="No task is running."
        columns={[
          {
            title: 'Task',
            kind: 'wide',
            cell: ({ id, name }) => <TaskLink id={id} name={name} />,
            sortBy: ({ name }) => name,
          },
          { title: 'Worker', cell: ({ worker }) => worker, sortBy: ({ worker }) => worker },
          {
            title: 'Running for',
            kind: 'number',
            cell: ({ started }) =>
              started === null ? <Unknown /> : duration(Math.max(0, Date.now() / 1000 - started)),
            sortBy: ({ started }) => (started === null ? null : -started),
          },
        ]}
      />
    </Card>
  );
}
