import { absolute, count } from '../format.ts';
import { Page } from '../parts/basics.tsx';
import { LinkedFilter, optionsOf, SelectFilter, TextFilter, useSuggestions } from '../parts/filters.tsx';
import { WaitingTasks } from '../parts/waiting-tasks.tsx';
import { link, type Route } from '../route.ts';

const STATES = [
  ...optionsOf(['queued', 'limited', 'reserved']),
  ['due', 'queued or limited'],
  ['scheduled', 'scheduled or suspended'],
] as const;

const PROBLEMS: Readonly<Record<string, string>> = {
  unreadable: 'Only messages whose task name cannot be read.',
  abandoned: 'Only tasks that a dead worker holds, or that were taken longer ago than the visibility timeout.',
};

export function Waiting({ params }: Route) {
  return (
    <Page title="Waiting tasks" actions={<a href={link('jobs', { waits_for: 'value' })}>Jobs that wait for a value</a>}>
      <FilteredWaitingTasks params={params} />
    </Page>
  );
}

/** The waiting tasks with their filters: those of one queue, or of all. */
export function FilteredWaitingTasks({ params, ofQueue }: Pick<Route, 'params'> & { ofQueue?: string }) {
  const { search, state, name, queue, limit_name, limit_key, problem, at } = params;
  const first = /^[1-9]\d*$/u.test(params['first'] ?? '') ? Number(params['first']) : Infinity;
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
      {problem !== undefined && <LinkedFilter names={['problem']}>{PROBLEMS[problem]}</LinkedFilter>}
      {first < Infinity && <LinkedFilter names={['first']}>Only the first {count(first)}.</LinkedFilter>}
      {at !== undefined && (
        <p class="hint">
          The tasks that waited at {absolute(at)} cannot be listed, because only their number was recorded. These are
          the tasks that wait now. The others may be among those that{' '}
          <a href={link('tasks', { step: 'STARTED', queue: ofQueue ?? queue, since: at })}>have started since</a>.
        </p>
      )}
      <WaitingTasks
        first={first}
        title={ofQueue === undefined ? 'In the queues' : 'In this queue'}
        filter={{ search, state, name, queue: ofQueue ?? queue, limit_name, limit_key, problem }}
      />
    </>
  );
}
