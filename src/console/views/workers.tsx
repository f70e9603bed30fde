import { useState } from 'preact/hooks';
import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, DepartedWorker, Worker } from '../documents.ts';
import { duration, pluralize } from '../format.ts';
import { Action, forEach, Warning, type Values } from '../parts/action.tsx';
import { Card, Loaded, Page, Steady, Unknown } from '../parts/basics.tsx';
import { EnableEvents } from '../parts/coverage.tsx';
import { Menu } from '../parts/menu.tsx';
import { QueueLink } from '../parts/queue-parts.tsx';
import { Table } from '../parts/table.tsx';
import { loadColumns, SilentWorkers, WorkerLink } from '../parts/worker-parts.tsx';
import { link } from '../route.ts';
import { DepartedWorkers, needsAttention } from './departed-workers.tsx';
import { RunningTasks } from './running.tsx';

export function Workers() {
  const response = useApi<Api<'WorkerList'>>('cluster/workers');
  const departed = useApi<Api<'DepartedWorkerList'>>('history/workers', 5000).data?.workers ?? [];
  const isMissed = (worker: DepartedWorker): boolean => needsAttention(worker) && !worker.was_restarted;
  return (
    <Page title="Workers">
      <Steady>
        <DepartedWorkers title="Missing workers" workers={departed.filter(isMissed)} />
      </Steady>
      <Loaded from={response}>
        {(data) => {
          const workers = data.workers.filter(({ lost_since }) => lost_since === null);
          return (
            <>
              <Card title={pluralize(processesIn(workers), 'responding worker')}>
                <WorkerTable workers={workers} keepsEventsOn={data.keeps_events_on} />
                <SilentWorkers names={data.silent_workers} />
              </Card>
              <RunningTasks workers={workers} />
            </>
          );
        }}
      </Loaded>
      <DepartedWorkers title="Workers that left" workers={departed.filter((worker) => !isMissed(worker))} />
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
        actions: (selected) => (
          <ShutDown chosen={selected} all={workers} on={pluralize(processesIn(selected), 'worker')} />
        ),
      }}
      columns={[
        {
          title: 'Worker',
          kind: 'name',
          cell: (worker) => <WorkerLink worker={worker} />,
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
                  <QueueLink name={queue} />
                </>
              ))}
            </div>
          ),
        },
        { title: 'Pool', cell: (worker) => <Pools worker={worker} /> },
        ...loadColumns,
        {
          title: 'Uptime',
          kind: 'number',
          cell: ({ processes }) => processes.map(({ uptime }) => <div>{duration(uptime)}</div>),
          sortBy: ({ uptime }) => uptime,
        },
        {
          title: 'Events',
          cell: ({ name, sends_events: isOn }) =>
            isOn ? (
              'on'
            ) : isOn === null ? (
              <Unknown why="For a Python worker, this shows once it has run a task" />
            ) : (
              <>
                <span class="warn">sends no events</span>
                {!keepsEventsOn && (
                  <span class="line">
                    <EnableEvents worker={name} />
                  </span>
                )}
              </>
            ),
        },
        {
          title: 'Actions',
          kind: 'end',
          cell: (worker) => (
            <Menu on={worker.name}>
              {worker.can_resize && <Resize worker={worker} />}
              {worker.queues.length > 0 && <CancelQueue worker={worker} all={workers} />}
              <ShutDown chosen={[worker]} all={workers} on={worker.name} />
            </Menu>
          ),
        },
      ]}
    />
  );
}

const LANGUAGES = { node: 'Node.js', python: 'Python' };

/** Shows the language and the pool of each worker with this name. */
function Pools({ worker: { processes, autoscale } }: { worker: Worker }) {
  return processes.map(({ language, pool, pid }) => (
    <div title={pool ?? undefined}>
      {language !== null && `${LANGUAGES[language]}, `}
      {/* `prefork` is short for `celery.concurrency.prefork:TaskPool`. */}
      {/(\w+)(?::\w+)?$/u.exec(pool ?? '')?.[1] ?? 'unknown'}
      {autoscale !== null && `, ${autoscale.min} to ${autoscale.max}`}{' '}
      {processes.length > 1 && <span class="quiet">pid {pid ?? 'unknown'}</span>}
    </div>
  ));
}

const processesIn = (workers: readonly Worker[]): number =>
  workers.reduce((sum, { processes }) => sum + Math.max(1, processes.length), 0);

/** Warns that a command reaches more workers than the user has chosen. */
function Namesakes({ chosen }: { chosen: readonly Worker[] }) {
  return chosen
    .filter(({ processes }) => processes.length > 1)
    .map(({ name, processes }) => (
      <Warning>
        This reaches the <a href={link('workers')}>{processes.length} workers</a> that are named {name}. To tell them
        apart, start each with its own name.
      </Warning>
    ));
}

function Resize({ worker: { name, pool_size, autoscale } }: { worker: Worker }) {
  const field = (label: string, key: string, value: number | null, min: number) => (
    <label>
      {label}
      <input name={key} type="number" required min={min} defaultValue={String(value ?? '')} />
    </label>
  );
  const current: Readonly<Record<string, number | null>> = autoscale ?? { size: pool_size };
  // Only changed fields are sent, so that the dialog cannot undo what was changed elsewhere after it opened.
  const resize = async (values: Values): Promise<ActionResult> => {
    const changes = Object.entries(values)
      .map(([key, text]) => [key, Number(text)] as const)
      .filter(([key, value]) => value !== current[key]);
    if (changes.length === 0) return { message: 'Nothing was changed.' };
    return post(path`cluster/workers/${name}/pool`, Object.fromEntries(changes));
  };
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
      <Namesakes chosen={[worker]} />
      <QueueChoice worker={worker} all={all} />
    </Action>
  );
}

/** Starts without a choice, so that confirming the dialog unchanged cancels nothing. */
function QueueChoice({ worker, all }: { worker: Worker; all: readonly Worker[] }) {
  const [queue, setQueue] = useState('');
  return (
    <>
      <label>
        Queue
        <select name="queue" required onChange={({ currentTarget }) => setQueue(currentTarget.value)}>
          <option value="">Choose a queue</option>
          {worker.queues.map((each) => (
            <option value={each}>{each}</option>
          ))}
        </select>
      </label>
      <div aria-live="polite">
        {queue !== '' && <LastConsumers chosen={[{ ...worker, queues: [queue] }]} all={all} />}
      </div>
    </>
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
        forEach(chosen, ({ name }) => post(path`cluster/workers/${name}/shutdown`), {
          noun: 'worker',
          done: 'told to shut down',
          linkTo: () => link('workers'),
        })
      }
    >
      <Namesakes chosen={chosen} />
      <LastConsumers chosen={chosen} all={all} />
    </Action>
  );
}
