import { query, useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { Card, Loaded, Page } from '../parts/basics.tsx';
import { CoverageNotes, reachOf } from '../parts/coverage.tsx';
import { ErrorGroups } from '../parts/error-groups.tsx';
import { ActiveFilters, HistoryFilters, IntervalFilter, TextFilter } from '../parts/filters.tsx';
import { ANY_TIME, link, type Route } from '../route.ts';

export function Errors({ params }: Route) {
  const { search, name, queue, worker, since, until } = params;
  const filter = { search, name, queue, worker, since, until };
  const list = useApi<Api<'ErrorGroupList'>>(`history/error-groups${query(filter)}`, 5000);
  const empty = (
    <>
      No failure matches.{' '}
      {since !== undefined && (
        <a href={link('errors', { ...filter, since: ANY_TIME, until: undefined })}>Search the whole history</a>
      )}
      <ActiveFilters />
    </>
  );
  return (
    <Page title="Errors">
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="id, argument or error" />
        <HistoryFilters params={params} />
      </div>
      <IntervalFilter params={params} />
      <Loaded from={list}>
        {({ groups, total, coverage }) => (
          <>
            <CoverageNotes of={coverage} filter={{ ...filter, state: 'FAILURE' }} />
            <Card
              title={pluralize(total, 'distinct error')}
              aside={<a href={link('tasks', { ...filter, state: 'FAILURE' })}>All failed tasks</a>}
            >
              <ErrorGroups groups={groups} filter={filter} empty={empty} />
              <p class="prose quiet">
                {total > groups.length && `These are the first ${count(groups.length)}. `}
                {reachOf(coverage.failures_since ?? coverage.since)} An error may be older than that.
              </p>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
