/** Lists the tasks that have the permits of a limit. */
import { path, query, useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { Card, Loaded, Page, State } from '../parts/basics.tsx';
import { Shortfall } from '../parts/count.tsx';
import { LinkedFilter, optionsOf, SelectFilter } from '../parts/filters.tsx';
import { Table } from '../parts/table.tsx';
import { Revoke } from '../parts/task-actions.tsx';
import { labelOfTask, TaskLink } from '../parts/task-link.tsx';
import type { Route } from '../route.ts';

const STATES = optionsOf(['running', 'reserved']);

export function Permits({ id: limit, params: { key, state } }: Route) {
  const list = useApi<Api<'PermitHolderList'>>(path`cluster/limits/${limit}/holders` + query({ key, state }));
  return (
    <Page title={`Permits of limit ${limit}`}>
      <div class="filters" role="search">
        <SelectFilter name="state" label="State" value={state} options={STATES} />
      </div>
      {key !== undefined && key !== '*' && (
        <LinkedFilter names={['key']}>
          Only the key <code>{key}</code>.
        </LinkedFilter>
      )}
      <Loaded from={list}>
        {({ holders, total }) => (
          <Card title={pluralize(total, 'permit')}>
            <Shortfall listed={total}>The others have been released since.</Shortfall>
            <HolderTable holders={holders} />
            <p class="prose quiet">
              {total > holders.length && `These are the first ${count(holders.length)}. `}A reserved permit is kept for
              a task that is not running: it is between two attempts or paused, or its worker has died.
            </p>
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

function HolderTable({ holders }: Pick<Api<'PermitHolderList'>, 'holders'>) {
  return (
    <Table
      label="Permits"
      rows={holders.map((holder, at) => ({ ...holder, key: holder.id ?? String(at) }))}
      keyOf={({ key }) => key}
      pageSize={50}
      empty="No task has such a permit."
      selection={{
        labelOf: ({ key, name }) => labelOfTask({ id: key, name }),
        actions(selected) {
          const ids = selected.flatMap(({ id }) => id ?? []);
          return ids.length > 0 && <Revoke choice={{ ids }} on={pluralize(ids.length, 'task')} />;
        },
      }}
      columns={[
        { title: 'State', cell: ({ state }) => <State of={state} /> },
        {
          title: 'Task',
          kind: 'wide',
          cell: ({ id, name }) => (id === null ? 'A task whose id was not recorded' : <TaskLink id={id} name={name} />),
        },
        { title: 'Worker', cell: ({ worker }) => worker ?? '–' },
      ]}
    />
  );
}
