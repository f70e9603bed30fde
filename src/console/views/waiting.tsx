import { Page } from '../parts/basics.tsx';
import { LinkedFilter, optionsOf, SelectFilter, TextFilter, useSuggestions } from '../parts/filters.tsx';
import { WaitingTasks } from '../parts/waiting-tasks.tsx';
import type { Route } from '../route.ts';

const STATES = [...optionsOf(['queued', 'scheduled', 'limited', 'reserved']), ['due', 'queued or limited'] as const];

export function Waiting({ params }: Route) {
  return (
    <Page title="Waiting tasks">
      <FilteredWaitingTasks params={params} />
    </Page>
  );
}

/** The waiting tasks with their filters: those of one queue, or of all. */
export function FilteredWaitingTasks({ params, ofQueue }: Pick<Route, 'params'> & { ofQueue?: string }) {
  const { search, state, name, queue, limit_name, limit_key } = params;
  const suggestions = useSuggestions();
  return (
    <>
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="id or argument" />
        <SelectFilter name="state" label="State" value={state} options={STATES} />
        <TextFilter name="name" label="Name" value={name} hint="mails.*" suggestions={suggestions.names} />
        {ofQueue === undefined && (
          <TextFilter name="queue" label="Queue" value={queue} suggestions={suggestions.queues} />
        )}
      </div>
      {limit_name !== undefined && (
        <LinkedFilter names={['limit_name', 'limit_key']}>
          Only tasks that wait for the limit <code>{limit_name}</code>
          {limit_key !== undefined && limit_key !== '*' && (
            <>
              {' '}
              with the key <code>{limit_key}</code>
            </>
          )}
          .
        </LinkedFilter>
      )}
      <WaitingTasks
        title={ofQueue === undefined ? 'In the queues' : 'In this queue'}
        filter={{ search, state, name, queue: ofQueue ?? queue, limit_name, limit_key }}
      />
    </>
  );
}
