import { useApi } from '../api.ts';
import type { Api, Queue, QueueTrend } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Card, Loaded, Page } from '../parts/basics.tsx';
import { useConditions } from '../parts/conditions.tsx';
import { Count } from '../parts/count.tsx';
import {
  countOf,
  DepthSparkline,
  LongestWait,
  QueueActions,
  QueueStatus,
  Rate,
  rateLink,
  TimeUntilEmpty,
  WaitingCount,
  worstFirst,
} from '../parts/queue-parts.tsx';
import { Table, type Column } from '../parts/table.tsx';
import { DEFAULT_PERIOD, link } from '../route.ts';
import { Limits } from './limits.tsx';

export function Queues() {
  const queues = useApi<Api<'QueueList'>>('cluster/queues');
  const trends =
    useApi<Api<'QueueStatistics'>>(`statistics/queues?period=${DEFAULT_PERIOD}&limit=200`, 5000).data?.queues ?? [];
  return (
    <Page title="Queues and limits">
      <Card title="Queues" aside={<a href={link('waiting')}>All waiting tasks</a>}>
        <Loaded from={queues}>{(data) => <QueueTable queues={data.queues} trends={trends} />}</Loaded>
      </Card>
      <Limits />
    </Page>
  );
}

function QueueTable({ queues, trends }: { queues: readonly Queue[]; trends: readonly QueueTrend[] }) {
  const conditions = useConditions();
  const trendOf = ({ name }: Queue) => trends.find((trend) => trend.name === name);
  const waiting = (title: string, state: 'queued' | 'limited' | 'scheduled' | 'reserved'): Column<Queue> => ({
    title,
    kind: 'number',
    cell: (queue) => <WaitingCount queue={queue} state={state} />,
    sortBy: (queue) => countOf(queue, state),
  });
  const flow = (queue: Queue, direction: 'in' | 'out') => {
    const shown = <Rate trend={trendOf(queue)} of={direction} />;
    return (
      <span class="line">
        {trendOf(queue)?.rates[direction] ? <a href={rateLink(queue.name, direction)}>{shown}</a> : shown}{' '}
        <span class="quiet">{direction} </span>
      </span>
    );
  };
  return (
    <Table
      label="Queues"
      rows={worstFirst(queues, conditions)}
      keyOf={({ name }) => name}
      empty="There is no queue yet. A queue appears when a task is sent to it, or a worker consumes it."
      pageSize={100}
      selection={{
        labelOf: ({ name }) => name,
        actions: (selected) => <QueueActions queues={selected} on={pluralize(selected.length, 'queue')} />,
      }}
      columns={[
        {
          title: 'Queue',
          kind: 'wide',
          cell: (queue) => (
            <div class="lines">
              <QueueStatus queue={queue} conditions={conditions} />
            </div>
          ),
          sortBy: ({ name }) => name,
        },
        waiting('Queued', 'queued'),
        waiting('Limited', 'limited'),
        waiting('Scheduled or suspended', 'scheduled'),
        waiting('Reserved', 'reserved'),
        {
          title: 'Dead letters',
          kind: 'number',
          cell: ({ name, dead_letters }) => <Count of={dead_letters} href={link('dead-letters', { queue: name })} />,
          sortBy: ({ dead_letters }) => dead_letters,
        },
        {
          title: 'Longest wait',
          kind: 'number',
          cell: (queue) => <LongestWait queue={queue} />,
          sortBy: ({ oldest_seconds }) => oldest_seconds,
        },
        {
          title: 'Trend',
          cell: (queue) => <DepthSparkline name={queue.name} trend={trendOf(queue)} />,
        },
        {
          title: 'Rates',
          kind: 'number',
          cell: (queue) =>
            (trendOf(queue)?.rates.source ?? 'unknown') === 'unknown' ? (
              <Rate trend={undefined} of="in" />
            ) : (
              [flow(queue, 'in'), flow(queue, 'out')]
            ),
        },
        {
          title: 'Until empty',
          kind: 'number',
          cell: (queue) => <TimeUntilEmpty queue={queue} trend={trendOf(queue)} />,
        },
        { title: 'Actions', kind: 'end', cell: (queue) => <QueueActions queues={[queue]} on={queue.name} /> },
      ]}
    />
  );
}
