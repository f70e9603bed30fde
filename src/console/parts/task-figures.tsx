/** Columns of the statistics by task name or queue. Each number links to the tasks that it counts. */
import type { TaskFigures } from '../documents.ts';
import { duration, percent } from '../format.ts';
import { link, type Route } from '../route.ts';
import { Unknown } from './basics.tsx';
import { Count, counting } from './count.tsx';
import { Sparkline } from './sparkline.tsx';
import type { Column } from './table.tsx';

/** Changes of p95 below this factor are within the noise and the accuracy of the histograms. */
const NOTABLE_FACTOR = 1.25;

/** Selects the tasks behind a percentile. It is accurate to 5%, so the filter starts a little lower. */
export const atLeast = (seconds: number): Route['params'] => ({
  step: 'SUCCESS',
  min_runtime: String(Number((seconds * 0.94).toPrecision(3))),
});

/**
 * @param since - the start of the period, as the response has it
 * @param period - passed on to the page of a task type or queue
 */
export function figureColumns(by: 'name' | 'queue', since: string | undefined, period?: string) {
  const pageOf = ({ name }: TaskFigures): string => link(by === 'name' ? 'statistics' : 'queues', name, { period });
  const tasksOf = ({ name }: TaskFigures, more: Route['params'] = {}): string =>
    link('tasks', { [by]: name, step: 'FINISHED', since, ...more });
  const percentile = (field: 'p50' | 'p95'): Column<TaskFigures> => ({
    title: field,
    kind: 'number',
    cell(row) {
      const seconds = row[field];
      if (row.succeeded === 0) return <span class="quiet">–</span>;
      return seconds === null ? (
        <Unknown why="No event reported a run time" />
      ) : (
        <a href={tasksOf(row, atLeast(seconds))}>{duration(seconds)}</a>
      );
    },
  });
  return {
    name: {
      title: by === 'name' ? 'Task' : 'Queue',
      kind: 'wide',
      cell: (row) => <a href={pageOf(row)}>{row.name}</a>,
    },
    count: { title: 'Count', kind: 'number', cell: (row) => <Count of={row.count} href={tasksOf(row)} /> },
    failed: {
      title: 'Failed',
      kind: 'number',
      cell: (row) => <Count of={row.failed} href={tasksOf(row, { step: 'FAILURE' })} />,
    },
    failure_rate: {
      title: 'Failure rate',
      kind: 'number',
      cell: (row) =>
        row.failure_rate ? (
          <a class="bad" href={counting(tasksOf(row, { step: 'FAILURE' }), row.failed)}>
            {percent(row.failure_rate)}
          </a>
        ) : (
          <span class="quiet">{row.failure_rate === null ? '–' : '0%'}</span>
        ),
    },
    wait: {
      title: 'Mean wait',
      kind: 'number',
      cell: (row) =>
        row.wait === null ? (
          <Unknown why="No event says when these tasks were sent" setting="task_send_sent_event" />
        ) : (
          <a href={tasksOf(row, { step: 'STARTED' })}>{duration(row.wait)}</a>
        ),
    },
    p50: percentile('p50'),
    p95: percentile('p95'),
    trend: {
      title: 'Trend of p95',
      kind: 'number',
      cell: (row) => <Trend row={row} href={by === 'name' ? pageOf(row) : tasksOf(row, atLeast(row.p95 ?? 0))} />,
    },
  } satisfies Record<string, Column<TaskFigures>>;
}

function Trend({ row: { name, p95, previous, series }, href }: { row: TaskFigures; href: string }) {
  const factor = p95 !== null && previous?.p95 ? p95 / previous.p95 : null;
  const times = (value: number): string => `${Number(value.toPrecision(2))}×`;
  return (
    <a class="trend" href={href}>
      {factor !== null && (
        <span title={`p95 was ${duration(previous?.p95 ?? null)} in the period before`}>
          {factor >= NOTABLE_FACTOR ? (
            <span class="bad">{times(factor)} slower</span>
          ) : factor <= 1 / NOTABLE_FACTOR ? (
            <span class="good">{times(1 / factor)} faster</span>
          ) : (
            <span class="quiet">steady</span>
          )}
        </span>
      )}
      <Sparkline values={series.p95} label={`p95 of ${name} over time`} />
    </a>
  );
}
