import { useApi } from '../api.ts';
import type { Api, Counts, Queue } from '../documents.ts';
import { absolute, count, pluralize, duration } from '../format.ts';
import { Card, SelectFilter, Empty, Loaded, Page, State, Table } from '../parts/basics.tsx';
import { Chart } from '../parts/chart.tsx';
import { link, type Route } from '../route.ts';

const SPANS = [
  ['15', '15 minutes'],
  ['', '1 hour'],
  ['360', '6 hours'],
  ['1440', '24 hours'],
] as const;
const GAPS = {
  'no-recorder': 'no manager was running',
  disconnected: 'the manager was disconnected from Redis',
  'fell-behind': 'the manager fell behind',
};

export function Overview({ params }: Route) {
  const minutes = params['minutes'] ?? '60';
  const counts = useApi<Counts>(`history/counts?minutes=${encodeURIComponent(minutes)}`, 5000);
  const queues = useApi<Api<'QueueList'>>('cluster/queues', 5000);
  const workers = useApi<Api<'WorkerList'>>('cluster/workers', 10_000);
  const warnings = useApi<Api<'WarningList'>>('cluster/warnings', 300_000);
  return (
    <Page
      title="Overview"
      actions={<SelectFilter name="minutes" label="Last" value={params['minutes']} options={SPANS} />}
    >
      <Loaded from={counts}>
        {(data) => <Throughput counts={data} since={`${minutes}m`} queues={queues.data?.queues} />}
      </Loaded>
      <div class="columns">
        <Card title="Queues" aside={<a href={link('queues')}>All queues</a>}>
          <Loaded from={queues}>{(data) => <QueueDepths queues={data.queues} />}</Loaded>
        </Card>
        <Card title="Workers" aside={<a href={link('workers')}>All workers</a>}>
          <Loaded from={workers}>
            {(data) => (
              <Table
                label="Workers"
                rows={data.workers.slice(0, 8)}
                keyOf={({ name }) => name}
                empty={
                  <>
                    No workers are responding. Start one with <code>celeriac worker -E</code>.
                  </>
                }
                columns={[
                  {
                    title: 'Worker',
                    kind: 'wide',
                    cell: ({ name }) => <a href={link('tasks', { worker: name })}>{name}</a>,
                  },
                  {
                    title: 'Running',
                    kind: 'number',
                    cell: ({ active, concurrency }) => `${active.length} of ${concurrency ?? '?'}`,
                  },
                  { title: 'Accepted', kind: 'number', cell: ({ accepted }) => count(accepted) },
                ]}
              />
            )}
          </Loaded>
        </Card>
      </div>
      <Card title="Warnings of celeriac doctor">
        <Loaded from={warnings}>
          {(data) =>
            data.warnings.length === 0 ? (
              <Empty>The checks of Redis, settings and workers found nothing.</Empty>
            ) : (
              <ul class="rows">
                {data.warnings.map(({ cost, text }) => (
                  <li>
                    <span class={`state ${cost === 'loses' ? 'bad' : 'warn'}`}>{cost}</span> {text}
                  </li>
                ))}
              </ul>
            )
          }
        </Loaded>
      </Card>
    </Page>
  );
}

const waitingIn = ({ queued, limited }: Queue): number => queued + limited;

function Throughput({
  counts: { minutes, gaps, is_recording },
  since,
  queues,
}: {
  counts: Counts;
  since: string;
  queues: Queue[] | undefined;
}) {
  const column = <Name extends keyof Counts['minutes'][number]>(name: Name) => minutes.map((minute) => minute[name]);
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const [succeeded, failed, retried] = [sum(column('succeeded')), sum(column('failed')), sum(column('retried'))];
  const times = column('time').map((time) => Date.parse(time) / 1000);
  return (
    <>
      <div class="figures">
        <Figure label="Succeeded" value={succeeded} href={link('tasks', { state: 'SUCCESS', since })} />
        <Figure label="Failed" value={failed} href={link('tasks', { state: 'FAILURE', since })} isBad={failed > 0} />
        <Figure label="Retried" value={retried} href={link('tasks', { state: 'RETRY' })} />
        <Figure label="Waiting now" value={queues && sum(queues.map(waitingIn))} href={link('queues')} />
      </div>
      {!is_recording && (
        <p class="hint">
          No manager is recording events. Check <code>celeriac_history_max_bytes</code> and the manager's log.
        </p>
      )}
      {is_recording && succeeded + failed + retried === 0 && (
        <p class="hint">
          No task has finished in this period, or no worker sends events. Start workers with <code>-E</code>.
        </p>
      )}
      {gaps.slice(-3).map(({ from, to, reason }) => (
        <p class="hint">
          No events from {absolute(from)} to {absolute(to)}: {GAPS[reason]}.
        </p>
      ))}
      <div class="columns">
        <Card title="Tasks per minute">
          <Chart
            summary={`${pluralize(succeeded, 'task')} succeeded, ${count(failed)} failed, ${count(retried)} were retried`}
            times={times}
            format={count}
            isWhole
            series={[
              { label: 'succeeded', tone: 'good', values: column('succeeded') },
              { label: 'retried', tone: 'warn', values: column('retried') },
              { label: 'failed', tone: 'bad', values: column('failed') },
            ]}
          />
        </Card>
        <Card title="Mean wait and run time">
          <Chart
            summary={`Latest wait ${duration(column('wait').findLast((value) => value !== null) ?? null)}, latest run time ${duration(column('runtime').findLast((value) => value !== null) ?? null)}`}
            times={times}
            format={duration}
            series={[
              { label: 'wait', tone: 'warn', values: column('wait') },
              { label: 'run', tone: 'busy', values: column('runtime') },
            ]}
          />
        </Card>
      </div>
    </>
  );
}

function Figure({
  label,
  value,
  href,
  isBad = false,
}: {
  label: string;
  value: number | undefined;
  href: string;
  isBad?: boolean;
}) {
  return (
    <a class="card figure" href={href}>
      <span>{label}</span> <strong class={isBad ? 'bad' : undefined}>{value === undefined ? '–' : count(value)}</strong>
    </a>
  );
}

function QueueDepths({ queues }: { queues: readonly Queue[] }) {
  const deepest = queues.toSorted((a, b) => waitingIn(b) - waitingIn(a)).slice(0, 8);
  return (
    <Table
      label="Queues"
      rows={deepest}
      keyOf={({ name }) => name}
      empty="There is no queue yet. Send a task, or start a worker."
      columns={[
        {
          title: 'Queue',
          kind: 'wide',
          cell: (queue) => (
            <>
              {queue.name} {queue.paused_since !== null && <State of="paused" />}
            </>
          ),
        },
        { title: 'Waiting', kind: 'number', cell: (queue) => count(waitingIn(queue)) },
        { title: 'Oldest', kind: 'number', cell: (queue) => duration(queue.oldest_seconds) },
        {
          title: 'Consumers',
          kind: 'number',
          cell: ({ consumers }) => consumers.length || <span class="bad">none</span>,
        },
      ]}
    />
  );
}
