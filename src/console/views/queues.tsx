import { useApi } from '../api.ts';
import type { Api, Queue, QueueTrend } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Card, Loaded, Page } from '../parts/basics.tsx';
import { useConditions } from '../parts/conditions.tsx';
import { Count } from '../parts/count.tsx';
import {
  countOf,
  NO_QUEUES,
  QueueActions,
  queueColumns,
  Rate,
  rateLink,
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
  const columns = queueColumns(conditions, trendOf);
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
      empty={NO_QUEUES}
      pageSize={100}
      selection={{
        labelOf: ({ name }) => name,
        actions: (selected) => <QueueActions queues={selected} on={pluralize(selected.length, 'queue')} />,
      }}
      columns={[
        columns.name,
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
        columns.longestWait,
        columns.trend,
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
        columns.untilEmpty,
        { title: 'Actions', kind: 'end', cell: (queue) => <QueueActions queues={[queue]} on={queue.name} /> },
      ]}
    />
  );
}
