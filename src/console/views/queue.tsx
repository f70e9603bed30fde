import { path, query, useApi } from '../api.ts';
import type { Api, QueueTrend } from '../documents.ts';
import { count, percent, rate } from '../format.ts';
import { Card, DetailList, Empty, Loaded, Page, RelativeTime } from '../parts/basics.tsx';
import { ConditionsOf } from '../parts/conditions.tsx';
import { Count, CountFigure, Figure } from '../parts/count.tsx';
import { Chart, type Series } from '../parts/chart.tsx';
import { CoverageNotes } from '../parts/coverage.tsx';
import { periodsFrom, SelectFilter } from '../parts/filters.tsx';
import {
  QueueActions,
  Rate,
  rateLink,
  TimeUntilEmpty,
  WaitingCount,
  waitingIn,
  waitingLink,
} from '../parts/queue-parts.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { Table } from '../parts/table.tsx';
import { DEFAULT_PERIOD, link, type Route } from '../route.ts';
import { FilteredWaitingTasks } from './waiting.tsx';

export function QueueView({ id: name, params }: Route) {
  const { period = DEFAULT_PERIOD } = params;
  const queues = useApi<Api<'QueueList'>>('cluster/queues', 5000);
  const statistics = useApi<Api<'QueueStatistics'>>(`statistics/queues${query({ queue: name, period })}`, 5000);
  const queue = queues.data?.queues.find((each) => each.name === name);
  const trend = statistics.data?.queues[0];
  const actions = (
    <>
      <SelectFilter name="period" label="Last" value={period} options={periodsFrom('15m')} />
      <SendTask queue={name} />
      {queue && <QueueActions queues={[queue]} on={name} />}
    </>
  );
  return (
    <Page title={`Queue ${name}`} actions={actions}>
      <ConditionsOf type="queue" name={name} />
      <div class="figures">
        <CountFigure label="Waiting now" of={queue && waitingIn(queue)} href={waitingLink(name, 'due')} />
        <Figure label="In" href={rateLink(name, 'in')}>
          <Rate trend={trend} of="in" />
        </Figure>
        <Figure label="Out" href={rateLink(name, 'out')}>
          <Rate trend={trend} of="out" />
        </Figure>
        <Figure label="Until empty">
          <TimeUntilEmpty queue={queue} trend={trend} />
        </Figure>
      </div>
      <Loaded from={statistics}>
        {({ from, step, coverage }) => (
          <>
            <CoverageNotes of={coverage} />
            {trend && <Charts key={period} trend={trend} start={Date.parse(from) / 1000} step={step} />}
          </>
        )}
      </Loaded>
      <div class="columns">
        <Composition queue={name} />
        <Card title="Details">
          <Loaded from={queues}>
            {() =>
              queue === undefined ? (
                <Empty>No message waits in this queue, and no responding worker consumes it.</Empty>
              ) : (
                <DetailList
                  items={{
                    Consumers: (
                      <a href={link('workers')} class={queue.consumers.length === 0 ? 'bad' : undefined}>
                        {queue.consumers.join(', ') || 'none'}
                      </a>
                    ),
                    Paused: queue.paused_since && <RelativeTime time={queue.paused_since} />,
                    Queued: <WaitingCount queue={queue} state="queued" />,
                    Limited: <WaitingCount queue={queue} state="limited" />,
                    'Scheduled or suspended': <WaitingCount queue={queue} state="scheduled" />,
                    Reserved: <WaitingCount queue={queue} state="reserved" />,
                    'Dead letters': <Count of={queue.dead_letters} href={link('dead-letters', { queue: name })} />,
                  }}
                />
              )
            }
          </Loaded>
        </Card>
      </div>
      <FilteredWaitingTasks params={params} ofQueue={name} />
    </Page>
  );
}

function Charts({ trend, start, step }: { trend: QueueTrend; start: number; step: number }) {
  const { name: queue, series, rates } = trend;
  const times = series.depth.map((_depth, at) => start + at * step);
  const depths = series.depth.filter((depth) => depth !== null);
  const [first, last] = [depths[0], depths.at(-1)];
  // Only the last point describes the present. Redis no longer has the messages of an earlier one, so its link adds
  // `at`.
  const waiting: Series['linkTo'] = ({ since, until }) =>
    link('waiting', { queue, state: 'due', at: Date.parse(until) < Date.now() ? since : undefined });
  const runs =
    (state: string): Series['linkTo'] =>
    (interval) =>
      link('tasks', { step: state, queue, ...interval });
  const latest = (value: number | null): string => (value === null ? 'unknown' : rate(value));
  return (
    <div class="columns">
      <Card title="Waiting tasks over time">
        <Chart
          summary={
            first === undefined || last === undefined
              ? 'The depth is unknown'
              : `The depth went from ${count(first)} to ${count(last)}`
          }
          times={times}
          step={step}
          format={count}
          isWhole
          series={[{ label: 'waiting', tone: 'warn', values: series.depth, linkTo: waiting }]}
        />
      </Card>
      <Card title="Rates in and out">
        <Chart
          summary={`In ${latest(rates.in)}, out ${latest(rates.out)}`}
          times={times}
          step={step}
          format={rate}
          series={[
            { label: 'in', tone: 'busy', values: series.in, linkTo: runs('PENDING') },
            { label: 'out', tone: 'good', values: series.out, linkTo: runs('STARTED') },
          ]}
        />
      </Card>
    </div>
  );
}

function Composition({ queue }: { queue: string }) {
  const sample = useApi<Api<'QueueSample'>>(path`cluster/queues/${queue}/sample`, 5000);
  const { is_sample: isSample = false, sampled = 0, total = 0 } = sample.data ?? {};
  const linkTo = (name: string | null): string =>
    name === null ? link('waiting', { queue, state: 'due', problem: 'unreadable' }) : waitingLink(queue, 'due', name);
  return (
    <Card
      title="Tasks that fill it"
      aside={
        isSample && (
          <span class="quiet">
            estimated from {count(sampled)} of <Count of={total} href={waitingLink(queue, 'due')} />
          </span>
        )
      }
    >
      <Loaded from={sample}>
        {({ names }) => (
          <Table
            label="Tasks that fill the queue"
            rows={names}
            keyOf={({ name }) => name ?? ''}
            pageSize={5}
            empty="The queue is empty."
            columns={[
              {
                title: 'Task',
                kind: 'wide',
                cell: ({ name }) => <a href={linkTo(name)}>{name ?? 'Unreadable messages'}</a>,
              },
              {
                title: 'Share',
                cell: ({ name, share }) => (
                  <span class="progress">
                    <progress max={1} value={share} aria-label="Share" /> <a href={linkTo(name)}>{percent(share)}</a>
                  </span>
                ),
              },
              {
                title: 'Waiting',
                kind: 'number',
                cell: ({ name, share }) => (
                  <>
                    {isSample && '≈ '}
                    <Count of={Math.round(share * total)} href={linkTo(name)} />
                  </>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
