import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Limit } from '../documents.ts';
import { Action, type Values } from '../parts/action.tsx';
import { Card, Empty, Loaded, RelativeTime } from '../parts/basics.tsx';
import { Count } from '../parts/count.tsx';
import { Menu } from '../parts/menu.tsx';
import { SettingLink } from '../parts/sentence.tsx';
import { Table, type Column } from '../parts/table.tsx';
import { link } from '../route.ts';
import { useSteady } from '../steady.ts';

export function Limits() {
  const limits = useApi<Api<'LimitList'>>('cluster/limits', 5000);
  return <Loaded from={limits}>{(data) => <LimitCards {...data} />}</Loaded>;
}

function LimitCards({ limits, is_truncated: isTruncated }: Api<'LimitList'>) {
  const shown = useSteady(limits).map((held) => limits.find(({ name }) => name === held.name) ?? held);
  if (shown.length === 0)
    return (
      <Card title="Limits">
        <Empty>
          No running worker has a limit. The task option <SettingLink name="limits" /> sets one across all celeriac
          workers.
        </Empty>
      </Card>
    );
  return (
    <>
      {shown.map((limit) => (
        <LimitCard key={limit.name} limit={limit} />
      ))}
      {isTruncated && <p class="quiet">There may be more keys. Those with waiting tasks are listed first.</p>}
    </>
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
        asks="The change applies to all workers and persists across restarts. An empty field means no limit. To stop the tasks, pause their queue."
        run={(values) => change(limit, values)}
      >
        <label>
          Tasks at once
          <input name="concurrency" type="number" min={1} defaultValue={String(concurrency ?? '')} />
        </label>
        <label>
          Rate
          <input name="rate" placeholder="100/m" defaultValue={rate ?? ''} />
        </label>
      </Action>
      <Menu on={name}>
        <Action
          label="Reset"
          on={name}
          asks="The limit returns to the values in the code, and is no longer postponed."
          run={() => post(path`cluster/limits/${name}`, { what: 'reset' })}
        />
      </Menu>
    </>
  );
  const permits = (title: string, state: 'running' | 'reserved'): Column<Limit['keys'][number]> => ({
    title,
    kind: 'number',
    cell: (row) => <Count of={row[state]} href={link('permits', name, { key: row.key, state })} />,
    sortBy: (row) => row[state],
  });
  return (
    <Card title={`Limit ${name}`} aside={aside}>
      <Table
        label={`Keys of ${name}`}
        rows={keys}
        keyOf={({ key }) => key}
        pageSize={20}
        empty="No task runs or waits under this limit."
        columns={[
          { title: 'Key', kind: 'wide', cell: (row) => keyCell(row) },
          permits('Running', 'running'),
          permits('Reserved', 'reserved'),
          {
            title: 'Waiting',
            kind: 'number',
            cell: ({ key, waiting }) => (
              <Count of={waiting} href={link('waiting', { limit_name: name, limit_key: key })} />
            ),
            sortBy: ({ waiting }) => waiting,
          },
        ]}
      />
    </Card>
  );
}

function keyCell({ key, postponed_until: until }: Limit['keys'][number]) {
  return (
    <>
      {key === '*' ? 'all tasks' : <code>{key}</code>}
      {until !== undefined && (
        <span class="quiet">
          {' '}
          postponed, resumes <RelativeTime time={until} />
        </span>
      )}
    </>
  );
}

/** Sends only the fields that the user changed, so that the others keep following the code. */
async function change(limit: Limit, { concurrency = '', rate = '' }: Values): Promise<ActionResult> {
  const wanted = { concurrency: concurrency === '' ? null : Number(concurrency), rate: rate.trim() || null };
  const changes = (['concurrency', 'rate'] as const).filter((field) => wanted[field] !== limit[field]);
  if (changes.length === 0) return { message: 'Nothing was changed.' };
  return post(path`cluster/limits/${limit.name}`, Object.fromEntries(changes.map((field) => [field, wanted[field]])));
}
