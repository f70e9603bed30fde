/** The page of one task name: its runs and run times over time, its errors, and its latest tasks. */
import { query, useApi } from '../api.ts';
import type { Api, TaskFigures } from '../documents.ts';
import { absolute, count, duration, percent } from '../format.ts';
import { Card, Empty, Loaded, Page, Steady } from '../parts/basics.tsx';
import { Chart, RunsChart, type Series } from '../parts/chart.tsx';
import { ConditionsOf } from '../parts/conditions.tsx';
import { CountFigure, counting, Figure } from '../parts/count.tsx';
import { CoverageNotes, wasWatched } from '../parts/coverage.tsx';
import { ErrorGroups } from '../parts/error-groups.tsx';
import { periodsFrom, SelectFilter } from '../parts/filters.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { atLeast } from '../parts/task-figures.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { DEFAULT_PERIOD, link, type Route } from '../route.ts';
import { lastingRise } from '../series.ts';

type Statistics = Api<'TaskStatistics'>;

export function TaskTypeView({ id: name, params }: Route) {
  const { period = DEFAULT_PERIOD } = params;
  const response = useApi<Statistics>(`statistics/tasks${query({ name, period })}`, 10_000);
  const actions = (
    <>
      <SelectFilter name="period" label="Last" value={period} options={periodsFrom('1h')} />
      <SendTask name={name} />
    </>
  );
  return (
    <Page title={`Task type ${name}`} actions={actions}>
      <ConditionsOf type="task" name={name} />
      <Loaded from={response}>
        {(statistics) => {
          const { rows, from: since, coverage } = statistics;
          const [row] = rows;
          // These two notes count the tasks of all names, so they would mislead on the page of one name.
          const missing = coverage.missing.filter(({ what }) => what !== 'wait' && what !== 'name');
          return (
            <>
              <CoverageNotes of={{ ...coverage, missing }} filter={{ since }} />
              {row === undefined ? (
                <div class="card">
                  <Empty>No run of this task is recorded for this period.</Empty>
                </div>
              ) : (
                <>
                  <Totals row={row} since={since} />
                  <Charts row={row} statistics={statistics} />
                </>
              )}
              <Latest name={name} since={since} />
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

function Totals({ row, since }: { row: TaskFigures; since: string }) {
  const tasks = (filter: Route['params']): string => link('tasks', { name: row.name, since, ...filter });
  return (
    <div class="figures">
      <CountFigure label="Finished" of={row.count} href={tasks({ step: 'FINISHED' })} />
      <Figure label="Failed" href={counting(tasks({ step: 'FAILURE' }), row.failed)}>
        <span class={row.failed > 0 ? 'bad' : undefined}>{count(row.failed)}</span>{' '}
        {row.failed > 0 && <small>{percent(row.failure_rate ?? 0)}</small>}
      </Figure>
      <CountFigure label="Retried" of={row.retried} href={tasks({ step: 'RETRY' })} />
      {(['p50', 'p95'] as const).map((field) => (
        <Figure label={field} href={tasks(atLeast(row[field] ?? 0))}>
          {duration(row[field])}{' '}
          {typeof row.previous?.[field] === 'number' && <small>was {duration(row.previous[field])}</small>}
        </Figure>
      ))}
    </div>
  );
}

function Charts({ row, statistics: { from, step, coverage } }: { row: TaskFigures; statistics: Statistics }) {
  const { name, steps = [] } = row;
  const timeAt = (index: number): number => Date.parse(from) / 1000 + index * step;
  const times = steps.map((_figures, at) => timeAt(at));
  const runs = (end: 'succeeded' | 'retried' | 'failed'): Series['values'] =>
    steps.map((figures, at) =>
      figures.count + figures.retried > 0 || wasWatched(timeAt(at), step, coverage) ? figures[end] : null,
    );
  const percentile = (label: 'p50' | 'p95', tone: string): Series => ({
    label,
    tone,
    values: steps.map((figures) => figures[label]),
    linkTo: (interval, value) => link('tasks', { name, ...atLeast(value ?? 0), ...interval }),
  });
  const latest = duration(row.series.p95.findLast((value) => value !== null) ?? null);
  const rise = lastingRise(row.series.p95);
  const slower = rise && (
    <span class="bad">
      Slower since {absolute(timeAt(rise.at) * 1000, { hasSeconds: false })}: p95 rose from {duration(rise.before)} to{' '}
      {latest}
    </span>
  );
  return (
    <div class="columns">
      <Card title="Runs" aside={<span class="quiet">in steps of {duration(step)}</span>}>
        <RunsChart
          summary={`${count(row.succeeded)} succeeded, ${count(row.failed)} failed, ${count(row.retried)} were retried`}
          times={times}
          step={step}
          valuesOf={runs}
          name={name}
        />
      </Card>
      <Card title="Run time" aside={slower}>
        {row.p95 === null ? (
          <Empty>Only successful runs report a run time.</Empty>
        ) : (
          <Chart
            summary={`Latest p95 ${latest}`}
            times={times}
            step={step}
            format={duration}
            series={[percentile('p95', 'warn'), percentile('p50', 'busy')]}
          />
        )}
      </Card>
    </div>
  );
}

function Latest({ name, since }: { name: string; since: string }) {
  const groups =
    useApi<Api<'ErrorGroupList'>>(`history/error-groups${query({ name, since })}`, 10_000).data?.groups ?? [];
  const latest = useApi<Api<'PastTaskList'>>(`history/tasks${query({ name, limit: '10', actions: 'true' })}`, 5000);
  return (
    <>
      <Steady>
        {groups.length > 0 && (
          <Card title="Errors">
            <ErrorGroups groups={groups} filter={{ name, since }} empty="" />
          </Card>
        )}
      </Steady>
      <Card title="Latest tasks" aside={<a href={link('tasks', { name })}>All tasks of this type</a>}>
        <Loaded from={latest}>
          {({ tasks }) => <TaskTable tasks={tasks} empty="The history has no task of this name." />}
        </Loaded>
      </Card>
    </>
  );
}
