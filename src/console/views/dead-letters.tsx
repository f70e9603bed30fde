import { post, query, useApi } from '../api.ts';
import type { Api, DeadLetter } from '../documents.ts';
import { count } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, Empty, DetailList, TextFilter, Loaded, Page, Pager, RelativeTime } from '../parts/basics.tsx';
import { link, type Route } from '../route.ts';

export function DeadLetters({ params: { queue, cursor } }: Route) {
  const page = useApi<Api<'DeadLetterList'>>(`dead-letters${query({ queue, cursor, limit: '20' })}`, 10_000);
  return (
    <Page title="Dead letters">
      <div class="filters" role="search">
        <TextFilter name="queue" label="Queue" value={queue} />
      </div>
      <Loaded from={page}>
        {({ dead_letters: letters, next_cursor }) => (
          <>
            {letters.length === 0 && (
              <div class="card">
                <Empty>
                  There are no dead letters. For tasks that ran and failed, see{' '}
                  <a href={link('tasks', { state: 'FAILURE' })}>failures</a>.
                </Empty>
              </div>
            )}
            {letters.map((letter) => (
              <Letter key={letter.id} letter={letter} />
            ))}
            <Pager cursor={cursor} next={next_cursor} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Letter({ letter: { id, time, queue, reason, task, task_id, size, message } }: { letter: DeadLetter }) {
  const on = `${task ?? 'message'} ${id}`;
  const actions = (
    <>
      <Action
        label="Send again"
        on={on}
        asks="Correct the cause first. A message that still cannot run comes back here."
        run={() => post('dead-letters/requeue', { ids: [id] })}
      />
      <Action
        label="Discard"
        on={on}
        isDangerous
        asks="This deletes the message. It cannot be undone."
        run={() => post('dead-letters/discard', { ids: [id] })}
      />
    </>
  );
  return (
    <Card title={task ?? 'Unreadable message'} aside={actions}>
      <DetailList
        items={{
          Reason: <span class="bad">{reason}</span>,
          Arrived: (
            <>
              <RelativeTime time={time} /> from {queue || 'an unknown queue'}, {count(size)} bytes
            </>
          ),
          Task: task_id && <a href={link('tasks', task_id)}>{task_id}</a>,
          Message: message && <code>{message}</code>,
        }}
      />
    </Card>
  );
}
