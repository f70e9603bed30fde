import { post, query, useApi } from '../api.ts';
import type { ActionResult, Api, DeadLetter } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { Action, linked } from '../parts/action.tsx';
import { Empty, Loaded, Page, RelativeTime } from '../parts/basics.tsx';
import { linkToTasks, Shortfall } from '../parts/count.tsx';
import { ActiveFilters, Pager, TextFilter, useSuggestions } from '../parts/filters.tsx';
import { Menu } from '../parts/menu.tsx';
import { QueueLink } from '../parts/queue-parts.tsx';
import { Scope } from '../parts/scope.tsx';
import { Advice } from '../parts/sentence.tsx';
import { Table } from '../parts/table.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { ANY_TIME, link, type Route } from '../route.ts';

export function DeadLetters({ params: { queue, cursor } }: Route) {
  const page = useApi<Api<'DeadLetterList'>>(`dead-letters${query({ queue, cursor, limit: '20' })}`, 10_000);
  const suggestions = useSuggestions();
  return (
    <Page title="Dead letters">
      <div class="filters" role="search">
        <TextFilter name="queue" label="Queue" value={queue} suggestions={suggestions.queues} />
      </div>
      <div class="card">
        <Loaded from={page}>
          {({ dead_letters: letters, next_cursor }) => (
            <>
              <Shortfall listed={cursor === undefined && next_cursor === null ? letters.length : null}>
                The others have been sent again or discarded since.
              </Shortfall>
              {letters.length === 0 && queue !== undefined ? (
                <Empty>
                  No dead letter matches. <ActiveFilters />
                </Empty>
              ) : (
                <LetterTable letters={letters} />
              )}
              <Pager cursor={cursor} next={next_cursor} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  );
}

const labelOf = ({ id, task }: DeadLetter): string => `${task ?? 'message'} ${id}`;

function LetterTable({ letters }: { letters: readonly DeadLetter[] }) {
  return (
    <Table
      label="Dead letters"
      rows={letters}
      keyOf={({ id }) => id}
      empty={
        <>
          There are no dead letters. For tasks that ran and failed, see{' '}
          <a href={link('errors', { since: ANY_TIME })}>errors</a>.
        </>
      }
      selection={{
        labelOf,
        actions: (selected) => <LetterActions letters={selected} on={pluralize(selected.length, 'message')} />,
      }}
      columns={[
        {
          title: 'Task',
          kind: 'name',
          cell: ({ task, task_id: id }) =>
            id === null ? (task ?? 'Unreadable message') : <TaskLink id={id} name={task ?? 'unknown'} />,
        },
        {
          title: 'Reason',
          kind: 'wide',
          cell: ({ reason, message, size, scope }) => (
            <div class="lines">
              <Scope of={scope} />
              <span class="bad">
                <Advice>{reason}</Advice>
              </span>
              <details>
                <summary>Message of {count(size)} bytes</summary>
                <code>{message ?? 'The arguments are hidden.'}</code>
              </details>
            </div>
          ),
        },
        { title: 'Queue', cell: ({ queue }) => (queue === '' ? 'unknown' : <QueueLink name={queue} />) },
        { title: 'Arrived', kind: 'number', cell: ({ time }) => <RelativeTime time={time} /> },
        { title: 'Actions', kind: 'end', cell: (letter) => <LetterActions letters={[letter]} on={labelOf(letter)} /> },
      ]}
    />
  );
}

function LetterActions({ letters, on }: { letters: readonly DeadLetter[]; on: string }) {
  const ids = letters.map(({ id }) => id);
  const taskIds = letters.flatMap(({ task_id }) => task_id ?? []);
  // An unreadable message is no task, and only this list has it.
  const href = taskIds.length === 0 ? link('dead-letters') : linkToTasks(taskIds, ids.length);
  return (
    <>
      <Action
        label="Send again"
        on={on}
        asks="Correct the cause first. A message that still cannot run comes back here."
        run={async () => linked(await post<ActionResult>('dead-letters/requeue', { ids }), href)}
      />
      <Menu on={on}>
        <Action
          label="Discard"
          on={on}
          isDangerous
          asks="A discarded message is deleted, and its task leaves the errors unless it is a job. This cannot be undone."
          run={() => post('dead-letters/discard', { ids })}
        />
      </Menu>
    </>
  );
}
