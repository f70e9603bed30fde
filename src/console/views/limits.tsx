import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Limit } from '../documents.ts';
import { Action, type Values } from '../parts/action.tsx';
import { Card, Count, Empty, Loaded } from '../parts/basics.tsx';
import { Table } from '../parts/table.tsx';
import { link } from '../route.ts';

export function Limits() {
  const limits = useApi<Api<'LimitList'>>('cluster/limits', 5000);
  return (
    <Loaded from={limits}>
      {(data) =>
        data.limits.length > 0 ? (
          data.limits.map((limit) => <LimitCard key={limit.name} limit={limit} />)
        ) : (
          <Card title="Limits">
            <Empty>
              No running worker has a limit. The task option <code>limits</code> sets one across all celeriac workers.
            </Empty>
          </Card>
        )
      }
    </Loaded>
  );
}

function LimitCard({ limit }: { limit: Limit }) {
  const { name, concurrency, rate, keys } = limit;
  const aside = (
    <>
      <span class="quiet">{[concurrency !== null && `${concurrency} at once`, rate].filter(Boolean).join(' · ')}</span>
      <Action
        label="Change"
        on={name}
        asks="The change applies to all workers and persists across restarts. An empty field means no limit."
        run={(values) => change(limit, values)}
      >
        <label>
          Tasks at once
          <input name="concurrency" type="number" min={0} defaultValue={String(concurrency ?? '')} />
        </label>
        <label>
          Rate
          <input name="rate" placeholder="100/m" defaultValue={rate ?? ''} />
        </label>
      </Action>
      <Action
        label="Reset"
        on={name}
        asks="The limit returns to the values in the code."
        run={() => post(path`cluster/limits/${name}`, { what: 'reset' })}
      />
    </>
  );
  const queue = /^queue\/(.*)/su.exec(name)?.[1];
  const searchFor = (key: string) => ({ queue, search: key === '*' ? undefined : key });
  return (
    <Card title={`Limit ${name}`} aside={aside}>
      <Table
        label={`Keys of ${name}`}
        rows={keys}
        keyOf={({ key }) => key}
        pageSize={20}
        empty="No task runs or waits under this limit."
        columns={[
          { title: 'Key', kind: 'wide', cell: ({ key }) => (key === '*' ? 'all tasks' : <code>{key}</code>) },
          {
            title: 'Running',
            kind: 'number',
            cell: ({ key, running }) => (
              <Count of={running} href={link('tasks', { ...searchFor(key), state: 'STARTED' })} />
            ),
            sortBy: ({ running }) => running,
          },
          {
            title: 'Reserved',
            kind: 'number',
            cell: ({ key, reserved }) => <Count of={reserved} href={link('tasks', searchFor(key))} />,
            sortBy: ({ reserved }) => reserved,
          },
          {
            title: 'Waiting',
            kind: 'number',
            cell: ({ key, waiting }) => (
              <Count of={waiting} href={link('waiting', { ...searchFor(key), state: 'limited' })} />
            ),
            sortBy: ({ waiting }) => waiting,
          },
        ]}
      />
    </Card>
  );
}

/** Sends only the fields that the user changed, so that the others keep following the code. */
async function change(limit: Limit, { concurrency = '', rate = '' }: Values): Promise<ActionResult> {
  const wanted = { concurrency: concurrency === '' ? null : Number(concurrency), rate: rate.trim() || null };
  const changes = (['concurrency', 'rate'] as const).filter((field) => wanted[field] !== limit[field]);
  if (changes.length === 0) return { message: 'Nothing was changed.' };
  return post(path`cluster/limits/${limit.name}`, Object.fromEntries(changes.map((field) => [field, wanted[field]])));
}
