import { useContext, useRef } from 'preact/hooks';
import { query, useApi } from '../api.ts';
import type { Api, Counts, Queue, Worker } from '../documents.ts';
import { bytes, count, pluralize, duration } from '../format.ts';
import { Card, Loaded, Page, RelativeTime, State } from '../parts/basics.tsx';
import { Health, useConditions, Verdict } from '../parts/conditions.tsx';
import { Count, CountFigure, counting, Figure } from '../parts/count.tsx';
import { Chart, type Series } from '../parts/chart.tsx';
import { CoverageNotes, wasWatched } from '../parts/coverage.tsx';
import { ErrorGroups } from '../parts/error-groups.tsx';
import { SelectFilter } from '../parts/filters.tsx';
import {
  DepthSparkline,
  QueueStatus,
  TimeUntilEmpty,
  waitingIn,
  waitingLink,
  worstFirst,
} from '../parts/queue-parts.tsx';
import { Table } from '../parts/table.tsx';
import { figureColumns } from '../parts/task-figures.tsx';
import { AcceptedCount, RunningCount, SilentWorkers, WorkerLink } from '../parts/worker-parts.tsx';
import { link, type Route } from '../route.ts';
import { runningColumns, runningIn } from './running.tsx';

const SPANS = [
  ['15', '15 minutes'],
  ['', '1 hour'],
  ['360', '6 hours'],
  ['1440', '24 hours'],
] as const;
const ROWS_SHOWN = 5;

export function Overview({ params }: Route) {
  const minutes = params['minutes'] ?? '60';
  // The shortest period of the statistics that covers the chosen span.
  const period = Number(minutes) <= 60 ? '1h' : Number(minutes) <= 360 ? '6h' : '24h';
  const counts = useApi<Counts>(`history/counts${query({ minutes })}`, 5000);
  const queues = useApi<Api<'QueueList'>>('cluster/queues', 5000);
  const workers = useApi<Api<'WorkerList'>>('cluster/workers', 10_000);
  // The counters have whole minutes. The errors start with the first of those, so that both count the same failures.
  const since = counts.data?.minutes[0]?.time ?? (counts.error && `${minutes}m`);
  return (
    <Page
      title="Overview"
      actions={
        <>
          <Search />
          <SelectFilter name="minutes" label="Last" value={params['minutes']} options={SPANS} />
        </>
      }
    >
      <Verdict />
      <div class="columns">
        {' '}
        <Card title="Queues" aside={<All what="queues" total={queues.data?.queues.length} href={link('queues')} />}>
          <Loaded from={queues}>{(data) => <QueueDepths queues={data.queues} period={period} />}</Loaded>
        </Card>
        <Card
          title="Workers"
          aside={<All what="workers" total={workers.data?.workers.length} href={link('workers')} />}
        >
          <Loaded from={workers}>
            {(data) => (
              <>
                <WorkerLoads workers={data.workers} />
                <SilentWorkers names={data.silent_workers} />
              </>
            )}
          </Loaded>
        </Card>
      </div>
      <Totals counts={counts.data} queues={queues.data?.queues} workers={workers.data?.workers} />
      {workers.data && <LongestRunning workers={workers.data.workers} />}
      <Loaded from={counts}>{(data) => <Throughput counts={data} />}</Loaded>
      <div class="columns">
        <RecentErrors key={minutes} since={since} />
        <RunTimes period={period} />
      </div>
    </Page>
  );
}

/** Links from a card to its whole list, and says if the card has only the first rows. */
function All({ what, total = 0, href }: { what: string; total: number | undefined; href: string }) {
  return (
    <>
      {total > ROWS_SHOWN && (
        <span class="quiet">
          {ROWS_SHOWN} of <a href={href}>{count(total)}</a>
        </span>
      )}
      <a href={href}>All {what}</a>
    </>
  );
}

function Search() {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const search = new FormData(event.currentTarget as HTMLFormElement).get('search') as string;
    location.hash = link('tasks', { search: search.trim() });
  };
  return (
    <form role="search" onSubmit={submit}>
      <input
        name="search"
        type="search"
        aria-label="Find a task"
        placeholder="Find a task by id or argument"
        size={30}
      />
    </form>
  );
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const totalOf = ({ minutes }: Counts, name: 'succeeded' | 'failed' | 'retried'): number =>
  sum(minutes.map((minute) => minute[name]));

function Totals(props: { counts: Counts | undefined; queues: Queue[] | undefined; workers: Worker[] | undefined }) {
  const { counts, queues, workers } = props;
  const runs = (name: 'succeeded' | 'failed' | 'retried', step: string) => ({
    of: counts && totalOf(counts, name),
    href: link('tasks', { step, since: counts?.minutes[0]?.time }),
  });
  return (
    <div class="figures">
      <CountFigure label="Succeeded" {...runs('succeeded', 'SUCCESS')} />
      <CountFigure label="Failed" {...runs('failed', 'FAILURE')} isBad />
      <CountFigure label="Retried" {...runs('retried', 'RETRY')} />
      <CountFigure label="Waiting now" of={queues && sum(queues.map(waitingIn))} href={waitingLink(undefined, 'due')} />
      <CountFigure
        label="Running now"
        of={workers && sum(workers.map(({ running }) => running))}
        href={link('running')}
      />
      <Memory />
    </div>
  );
}

function Memory() {
  const servers = useContext(Health).data?.redis ?? [];
  const full = useConditions().flatMap(({ kind, subject }) => (kind.endsWith('-full') ? subject : []));
  if (servers.length === 0) return <Figure label="Redis memory">–</Figure>;
  return servers.map(({ name, used_bytes: used, max_bytes: max }) => (
    <Figure label={servers.length > 1 ? `Memory of the ${name}` : 'Redis memory'}>
      {used === null ? 'unknown' : bytes(used)}{' '}
      <small>{max ? `of ${bytes(max)}` : max === 0 ? 'no limit' : used !== null && 'limit unknown'}</small>
      {used !== null && Boolean(max) && (
        <progress class={full.includes(name) ? 'bad' : 'busy'} max={max ?? 0} value={used} aria-label="Share in use" />
      )}
    </Figure>
  ));
}

function LongestRunning({ workers }: { workers: readonly Worker[] }) {
  const rows = runningIn(workers).sort((a, b) => (a.started ?? Infinity) - (b.started ?? Infinity));
  return (
    <Card title="Running longest" aside={<a href={link('running')}>All running tasks</a>}>
      <Table
        label="Running longest"
        rows={rows.slice(0, ROWS_SHOWN)}
        keyOf={({ key }) => key}
        empty="No task is running."
        columns={runningColumns.map(({ sortBy: _, ...column }) => column)}
      />
    </Card>
  );
}

function Throughput({ counts }: { counts: Counts }) {
  const isKnown = ({ time, succeeded, failed, retried, wait }: Counts['minutes'][number]): boolean =>
    succeeded + failed + retried > 0 || wait !== null || wasWatched(Date.parse(time) / 1000, 60, counts);
  const column = (name: 'succeeded' | 'retried' | 'failed' | 'wait' | 'runtime'): (number | null)[] =>
    counts.minutes.map((minute) => (isKnown(minute) ? minute[name] : null));
  const latest = (name: 'wait' | 'runtime'): string => {
    const seconds = column(name).findLast((value) => value !== null);
    return seconds === undefined ? 'unknown' : duration(seconds);
  };
  const runs =
    (step: string): Series['linkTo'] =>
    (interval) =>
      link('tasks', { step, ...interval });
  const counted =
    (step: string): Series['linkTo'] =>
    (interval, value) =>
      counting(link('tasks', { step, ...interval }), value ?? 0);
  const times = counts.minutes.map(({ time }) => Date.parse(time) / 1000);
  return (
    <>
      <div class="columns">
        <Card title="Tasks per minute">
          <Chart
            summary={`${pluralize(totalOf(counts, 'succeeded'), 'task')} succeeded, ${count(totalOf(counts, 'failed'))} failed, ${count(totalOf(counts, 'retried'))} were retried`}
            times={times}
            step={60}
            format={count}
            isWhole
            isSum
            series={[
              { label: 'succeeded', tone: 'good', values: column('succeeded'), linkTo: counted('SUCCESS') },
              { label: 'retried', tone: 'warn', values: column('retried'), linkTo: counted('RETRY') },
              { label: 'failed', tone: 'bad', values: column('failed'), linkTo: counted('FAILURE') },
            ]}
          />
        </Card>
        <Card title="Mean wait and run time">
          <Chart
            summary={`Latest wait ${latest('wait')}, latest run time ${latest('runtime')}`}
            times={times}
            step={60}
            format={duration}
            series={[
              { label: 'wait', tone: 'warn', values: column('wait'), linkTo: runs('STARTED') },
              { label: 'run', tone: 'busy', values: column('runtime'), linkTo: runs('SUCCESS') },
            ]}
          />
        </Card>
      </div>
      <CoverageNotes of={counts.coverage} filter={{ since: counts.minutes[0]?.time }} />
    </>
  );
}

function RecentErrors({ since }: { since: string | undefined }) {
  const latest = useApi<Api<'ErrorGroupList'>>(
    since === undefined ? null : `history/error-groups${query({ since })}`,
    5000,
  );
  // `since` moves on every minute. The rows stay until the next response.
  const shown = useRef({ errors: latest, filter: { since } });
  if ((latest.data ?? latest.error) !== undefined) shown.current = { errors: latest, filter: { since } };
  const { errors, filter } = shown.current;
  return (
    <Card title="Errors" aside={<All what="errors" total={errors.data?.total} href={link('errors', filter)} />}>
      <Loaded from={errors}>
        {({ groups }) => (
          <ErrorGroups
            groups={groups.slice(0, ROWS_SHOWN)}
            filter={filter}
            empty="No failure is recorded for this period."
            isBrief
          />
        )}
      </Loaded>
    </Card>
  );
}

/** The task names whose run time has grown the most. */
function RunTimes({ period }: { period: string }) {
  const selection = { period, sort: 'trend' };
  const figures = useApi<Api<'TaskStatistics'>>(
    `statistics/tasks${query({ ...selection, limit: String(ROWS_SHOWN) })}`,
    10_000,
  );
  const { name, p95, trend } = figureColumns('name', figures.data?.from, period);
  return (
    <Card
      title="Run times"
      aside={<All what="statistics" total={figures.data?.total} href={link('statistics', selection)} />}
    >
      <Loaded from={figures}>
        {({ rows }) => (
          <Table
            label="Run times"
            rows={rows}
            keyOf={(row) => row.name}
            empty="No finished task is recorded for this period."
            columns={[name, p95, trend]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function QueueDepths({ queues, period }: { queues: readonly Queue[]; period: string }) {
  const trends = useApi<Api<'QueueStatistics'>>(`statistics/queues${query({ period })}`, 5000).data?.queues;
  const conditions = useConditions();
  const trendOf = ({ name }: Queue) => trends?.find((trend) => trend.name === name);
  return (
    <Table
      label="Queues"
      rows={worstFirst(queues, conditions).slice(0, ROWS_SHOWN)}
      keyOf={({ name }) => name}
      empty="There is no queue yet. A queue appears when a task is sent to it, or a worker consumes it."
      columns={[
        {
          title: 'Queue',
          kind: 'wide',
          cell: (queue) => <QueueStatus queue={queue} conditions={conditions} />,
        },
        {
          title: 'Waiting',
          kind: 'number',
          cell: (queue) => <Count of={waitingIn(queue)} href={waitingLink(queue.name, 'due')} />,
        },
        {
          title: 'Trend',
          cell: (queue) => <DepthSparkline name={queue.name} trend={trendOf(queue)} />,
        },
        {
          title: 'Until empty',
          kind: 'number',
          cell: (queue) => <TimeUntilEmpty queue={queue} trend={trendOf(queue)} />,
        },
      ]}
    />
  );
}

function WorkerLoads({ workers }: { workers: readonly Worker[] }) {
  return (
    <Table
      label="Workers"
      rows={workers
        .toSorted((a, b) => Number(a.lost_since === null) - Number(b.lost_since === null))
        .slice(0, ROWS_SHOWN)}
      keyOf={({ name }) => name}
      empty="No worker responds."
      columns={[
        {
          title: 'Worker',
          kind: 'wide',
          cell: (worker) =>
            worker.lost_since === null ? (
              <>
                <WorkerLink worker={worker} />
                {worker.sends_events === false && <span class="warn">sends no events</span>}{' '}
                <span class="quiet">{worker.queues.join(', ')}</span>
              </>
            ) : (
              <>
                <a href={link('workers', worker.name)}>{worker.name}</a> <State of="lost" />{' '}
                <RelativeTime time={worker.lost_since} />
              </>
            ),
        },
        {
          title: 'Running',
          kind: 'number',
          cell: (worker) => worker.lost_since === null && <RunningCount worker={worker} />,
        },
        {
          title: 'Accepted',
          kind: 'number',
          cell: (worker) => worker.lost_since === null && <AcceptedCount worker={worker} />,
        },
      ]}
    />
  );
}
