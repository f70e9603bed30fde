/** Lists the tasks whose ids are in the address. A number links here if no filter selects exactly its tasks. */
import { useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Card, Loaded, Page } from '../parts/basics.tsx';
import { Shortfall } from '../parts/count.tsx';
import { Pager } from '../parts/filters.tsx';
import { TaskLink } from '../parts/task-link.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import type { Route } from '../route.ts';

/** The ids of a page must fit into the address of one request. */
const PAGE_SIZE = 50;

export function Selection({ params: { ids: text, cursor } }: Route) {
  const all = parseIds(text);
  const start = Number(cursor) || 0;
  const ids = all.slice(start, start + PAGE_SIZE);
  const route = `history/tasks?actions=true&${new URLSearchParams(ids.map((id) => ['id', id])).toString()}`;
  const page = useApi<Api<'PastTaskList'>>(ids.length === 0 ? null : route);
  return (
    <Page title="Counted tasks">
      <Card title={pluralize(all.length, 'task')}>
        <Shortfall listed={all.length}>The ids of the others are not known.</Shortfall>
        {ids.length > 0 && (
          <Loaded from={page}>
            {({ tasks }) => (
              <>
                {tasks.length > 0 && <TaskTable tasks={tasks} empty="" />}
                <Unrecorded ids={ids.filter((id) => !tasks.some((task) => task.id === id))} />
              </>
            )}
          </Loaded>
        )}
        <Pager
          cursor={cursor}
          next={start + PAGE_SIZE < all.length ? String(start + PAGE_SIZE) : null}
          labels={['First page', 'Next page']}
        />
      </Card>
    </Page>
  );
}

function Unrecorded({ ids }: { ids: readonly string[] }) {
  if (ids.length === 0) return null;
  return (
    <>
      <p class="prose quiet">
        The history has no event of these tasks. Open one to look for it in the queues and results.
      </p>
      <ul class="rows bordered" aria-label="Tasks without events">
        {ids.map((id) => (
          <li key={id}>
            <TaskLink id={id} />
          </li>
        ))}
      </ul>
    </>
  );
}

function parseIds(text = ''): string[] {
  try {
    return [...new Set((JSON.parse(text) as unknown[]).filter((id) => typeof id === 'string'))];
  } catch {
    return [];
  }
}
