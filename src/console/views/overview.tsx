import { useContext, useRef } from 'preact/hooks';
import { query, useApi } from '../api.ts';
import type { Api, Counts, Queue, Worker } from '../documents.ts';
import { bytes, count, pluralize, duration } from '../format.ts';
import { Card, Empty, Loaded, Page, RelativeTime, State, Steady } from '../parts/basics.tsx';
import { Health, useConditions, Verdict } from '../parts/conditions.tsx';
import { Count, CountFigure, Figure } from '../parts/count.tsx';
import { Chart, RunsChart, type Series } from '../parts/chart.tsx';
import { CoverageNotes, wasWatched } from '../parts/coverage.tsx';
import { ErrorGroups } from '../parts/error-groups.tsx';
import { SelectFilter } from '../parts/filters.tsx';
import { NO_QUEUES, queueColumns, waitingIn, waitingLink, worstFirst } from '../parts/queue-parts.tsx';
import { Table, unsorted } from '../parts/table.tsx';
import { figureColumns } from '../parts/task-figures.tsx';
import { loadColumns, SilentWorkers, WorkerLink } from '../parts/worker-parts.tsx';
import { link, type Route } from '../route.ts';
import { useSteady } from '../steady.ts';
import { runningColumns, runningIn } from './running.tsx';

const SPANS = [
  ['15', '15 minutes'],
  ['', '1 hour'],
  ['360', '6 hours'],
  ['1440', '24 hours'],
] as const;
const ROWS_SHOWN = 5;
const QUEUES_SHOWN = 10;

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
      <div class="columns overview">
        <div class="column">
          <Card
            title="Queues"
            aside={<All what="queues" shown={QUEUES_SHOWN} total={queues.data?.queues.length} href={link('queues')} />}
          >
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
          <RecentErrors key={minutes} since={since} />
          <LongestRunning workers={workers.data?.workers ?? []} />
        </div>
        <div class="column">
          <Card title="Tasks per minute" aside={counts.data && <Totals counts={counts.data} />}>
            <Loaded from={counts}>{(data) => <Throughput counts={data} />}</Loaded>
          </Card>
          <Present queues={queues.data?.queues} workers={workers.data?.workers} />
          {counts.data && <CoverageNotes of={counts.data.coverage} filter={{ since }} />}
          {counts.data && <MeanTimes counts={counts.data} />}
          <RunTimes period={period} />
        </div>
      </div>
    </Page>
  );
}

/** Links from a card to its whole list, and says if the card has only the first rows. */
function All(props: { what: string; shown?: number; total: number | undefined; href: string }) {
  const { what, shown = ROWS_SHOWN, total = 0, href } = props;
  return (
    <>
      {total > shown && (
        <span class="quiet">
          {shown} of <a href={href}>{count(total)}</a>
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

function Totals({ counts }: { counts: Counts }) {
  const runs = (name: 'succeeded' | 'failed' | 'retried', step: string) => ({
    of: totalOf(counts, name),
    href: link('tasks', { step, since: counts.minutes[0]?.time }),
  });
  if (counts.minutes.every(({ succeeded, failed, retried }) => succeeded + failed + retried === 0)) return null;
  return (
    <div class="totals">
      <span class="quiet">In all:</span>
      <CountFigure label="Succeeded" {...runs('succeeded', 'SUCCESS')} />
      <CountFigure label="Failed" {...runs('failed', 'FAILURE')} isBad />
      <CountFigure label="Retried" {...runs('retried', 'RETRY')} />
    </div>
  );
}

function Present({ queues, workers }: { queues: Queue[] | undefined; workers: Worker[] | undefined }) {
  const approvals = useApi<Api<'ApprovalCount'>>('cluster/approvals', 10_000).data?.count ?? 0;
  return (
    <div class="figures">
      <CountFigure label="Waiting now" of={queues && sum(queues.map(waitingIn))} href={waitingLink(undefined, 'due')} />
      <CountFigure
        label="Running now"
        of={workers && sum(workers.map(({ running }) => running))}
        href={link('running')}
      />
      <Memory />
      <Steady>
        {approvals > 0 && <CountFigure label="Approvals" of={approvals} href={link('jobs', { waits_for: 'value' })} />}
      </Steady>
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
      <small>{max ? `of ${bytes(max)}` : used !== null && 'no limit reported'}</small>
      {used !== null && Boolean(max) && (
        <progress class={full.includes(name) ? 'bad' : 'busy'} max={max ?? 0} value={used} aria-label="Share in use" />
      )}
    </Figure>
  ));
}

function LongestRunning({ workers }: { workers: readonly Worker[] }) {
  const rows = runningIn(workers).sort((a, b) => (a.started ?? Infinity) - (b.started ?? Infinity));
  if (useSteady(rows.length === 0)) return null;
  return (
    <Card title="Running longest" aside={<a href={link('running')}>All running tasks</a>}>
      <Table
        label="Running longest"
        rows={rows.slice(0, ROWS_SHOWN)}
        keyOf={({ key }) => key}
        empty="No task is running."
        columns={runningColumns.map(unsorted)}
      />
    </Card>
  );
}

/** Returns a figure for each minute, or null for a minute that the manager has not seen. */
function valuesOf(counts: Counts, name: 'succeeded' | 'retried' | 'failed' | 'wait' | 'runtime'): (number | null)[] {
  const isKnown = ({ time, succeeded, failed, retried, wait }: Counts['minutes'][number]): boolean =>
    succeeded + failed + retried > 0 || wait !== null || wasWatched(Date.parse(time) / 1000, 60, counts);
  return counts.minutes.map((minute) => (isKnown(minute) ? minute[name] : null));
}

const timesOf = ({ minutes }: Counts): number[] => minutes.map(({ time }) => Date.parse(time) / 1000);

function Throughput({ counts }: { counts: Counts }) {
  const succeeded = totalOf(counts, 'succeeded');
  const failed = totalOf(counts, 'failed');
  const retried = totalOf(counts, 'retried');
  if (useSteady(succeeded + failed + retried === 0))
    return <Empty>No finished task is recorded for this period.</Empty>;
  return (
    <RunsChart
      summary={`${pluralize(succeeded, 'task')} succeeded, ${count(failed)} failed, ${count(retried)} were retried`}
      times={timesOf(counts)}
      step={60}
      valuesOf={(end) => valuesOf(counts, end)}
    />
  );
}

function MeanTimes({ counts }: { counts: Counts }) {
  const [waits, runTimes] = [valuesOf(counts, 'wait'), valuesOf(counts, 'runtime')];
  const latest = (values: readonly (number | null)[]): string => {
    const seconds = values.findLast((value) => value !== null);
    return seconds === undefined ? 'unknown' : duration(seconds);
  };
  const runs =
    (step: string): Series['linkTo'] =>
    (interval) =>
      link('tasks', { step, ...interval });
  const hasEnded = counts.minutes.some(({ succeeded, failed, retried }) => succeeded + failed + retried > 0);
  if (useSteady(!hasEnded && waits.every((value) => value === null))) return null;
  return (
    <Card title="Mean wait and run time">
      <Chart
        summary={`Latest wait ${latest(waits)}, latest run time ${latest(runTimes)}`}
        times={timesOf(counts)}
        step={60}
        format={duration}
        series={[
          { label: 'wait', tone: 'warn', values: waits, linkTo: runs('STARTED') },
          { label: 'run', tone: 'busy', values: runTimes, linkTo: runs('SUCCESS') },
        ]}
      />
    </Card>
  );
}

function RecentErrors({ since }: { since: string | undefined }) {
  const latest = useApi<Api<'ErrorGroupList'>>(
    since === undefined ? null : `history/error-groups${query({ since })}`,
    5000,
  );
  // `since` changes every minute, which starts a new request. Keep the previous rows until its response arrives.
  const shown = useRef({ errors: latest, filter: { since } });
  if ((latest.data ?? latest.error) !== undefined) shown.current = { errors: latest, filter: { since } };
  const { errors, filter } = shown.current;
  if (useSteady(errors.error === undefined && !errors.data?.total)) return null;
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
  if (useSteady(figures.error === undefined && !figures.data?.total)) return null;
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
  const columns = queueColumns(conditions, ({ name }) => trends?.find((trend) => trend.name === name));
  return (
    <Table
      label="Queues"
      rows={worstFirst(queues, conditions).slice(0, QUEUES_SHOWN)}
      keyOf={({ name }) => name}
      empty={NO_QUEUES}
      columns={[
        unsorted(columns.name),
        {
          title: 'Waiting',
          kind: 'number',
          cell: (queue) => <Count of={waitingIn(queue)} href={waitingLink(queue.name, 'due')} />,
        },
        unsorted(columns.longestWait),
        { ...columns.trend, kind: 'number' },
        columns.untilEmpty,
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
        ...loadColumns.map(unsorted),
      ]}
    />
  );
}
