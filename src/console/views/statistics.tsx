import { query, useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { count, percent, pluralize } from '../format.ts';
import { Card, Loaded, Page } from '../parts/basics.tsx';
import { CoverageNotes } from '../parts/coverage.tsx';
import { periodsFrom, SelectFilter, TextFilter, useSuggestions } from '../parts/filters.tsx';
import { Table } from '../parts/table.tsx';
import { figureColumns } from '../parts/task-figures.tsx';
import { DEFAULT_PERIOD, setParams, type Route } from '../route.ts';

const GROUPINGS = [
  ['', 'task name'],
  ['queue', 'queue'],
] as const;

export function Statistics({ params }: Route) {
  const { period = DEFAULT_PERIOD, search, sort = 'count', order = sort === 'name' ? 'asc' : 'desc' } = params;
  const by = params['by'] === 'queue' ? 'queue' : 'name';
  const figures = useApi<Api<'TaskStatistics'>>(
    `statistics/tasks${query({ period, by, search, sort, order })}`,
    10_000,
  );
  const suggestions = useSuggestions()[by === 'name' ? 'names' : 'queues'];
  // The manager sorts, because it returns only the first rows of what may be thousands.
  const columns = Object.entries(figureColumns(by, figures.data?.from, params['period']));
  const sorting = {
    title: columns.find(([field]) => field === sort)?.[1].title ?? '',
    isDescending: order === 'desc',
  };
  return (
    <Page title="Statistics">
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="part of a name" suggestions={suggestions} />
        <SelectFilter name="by" label="By" value={params['by']} options={GROUPINGS} />
        <SelectFilter name="period" label="Last" value={period} options={periodsFrom('1h')} />
      </div>
      <Loaded from={figures}>
        {({ from, rows, total, accuracy, coverage }) => (
          <>
            <CoverageNotes of={coverage} filter={{ step: 'FINISHED', since: from }} />
            <Card title={pluralize(total, by === 'name' ? 'task name' : 'queue')}>
              <Table
                label="Statistics"
                rows={rows}
                keyOf={({ name }) => name}
                empty="No task has finished in this period."
                columns={columns.map(([, column]) => column)}
                sorting={{
                  current: sorting,
                  change: ({ title, isDescending }) =>
                    setParams({
                      sort: columns.find(([, column]) => column.title === title)?.[0],
                      order: isDescending ? 'desc' : 'asc',
                    }),
                }}
              />
              <p class="prose quiet">
                {total > rows.length && `These are the first ${count(rows.length)} in this order. `}
                p50 and p95 are run times, accurate to {percent(accuracy)}. The trend compares p95 with the period
                before.
              </p>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
