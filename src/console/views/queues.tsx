import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Limit, Queue } from '../documents.ts';
import { count, pluralize, duration } from '../format.ts';
import { Action, type Values } from '../parts/action.tsx';
import { Card, Empty, Loaded, Page, State, Table } from '../parts/basics.tsx';
import { link } from '../route.ts';

const amount = (value: number) => (value === 0 ? <span class="quiet">0</span> : count(value));

export function Queues() {
  const queues = useApi<Api<'QueueList'>>('cluster/queues');
  const limits = useApi<Api<'LimitList'>>('cluster/limits', 5000);
  return (
    <Page title="Queues and limits">
      <Card title="Queues">
        <Loaded from={queues}>
          {(data) => (
            <Table
              label="Queues"
              rows={data.queues}
              keyOf={({ name }) => name}
              empty="There is no queue yet. Send a task, or start a worker."
              columns={[
                {
                  title: 'Queue',
                  kind: 'name',
                  cell: (queue) => (
                    <>
                      {queue.name} {queue.paused_since !== null && <State of="paused" />}
                    </>
                  ),
                },
                { title: 'Queued', kind: 'number', cell: ({ queued }) => amount(queued) },
                { title: 'Limited', kind: 'number', cell: ({ limited }) => amount(limited) },
                { title: 'Scheduled', kind: 'number minor', cell: ({ scheduled }) => amount(scheduled) },
                { title: 'Reserved', kind: 'number minor', cell: ({ reserved }) => amount(reserved) },
                {
                  title: 'Dead letters',
                  kind: 'number minor',
                  cell: ({ name, dead_letters }) =>
                    dead_letters === 0 ? (
                      amount(0)
                    ) : (
                      <a href={link('dead-letters', { queue: name })}>{count(dead_letters)}</a>
                    ),
                },
                { title: 'Oldest', kind: 'number', cell: ({ oldest_seconds }) => duration(oldest_seconds) },
                {
                  title: 'Consumers',
                  kind: 'wide minor',
                  cell: ({ consumers }) => consumers.join(', ') || <span class="bad">none</span>,
                },
                { title: 'Actions', kind: 'end', cell: (queue) => <QueueActions queue={queue} /> },
              ]}
            />
          )}
        </Loaded>
      </Card>
      <Loaded from={limits}>
        {(data) =>
          data.limits.length > 0 ? (
            data.limits.map((limit) => <LimitCard key={limit.name} limit={limit} />)
          ) : (
            <Card title="Limits">
              <Empty>
                No running worker has a limit. The task option <code>limits</code> sets one across all workers.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function QueueActions({ queue: { name, paused_since, queued, limited } }: { queue: Queue }) {
  const run = (verb: string) => () => post<ActionResult>(path`cluster/queues/${name}/${verb}`);
  const asks = `This deletes the messages that are queued or limited, now ${pluralize(queued + limited, 'message')}. It cannot be undone.`;
  return (
    <>
      {paused_since === null ? (
        <Action label="Pause" on={name} run={run('pause')} />
      ) : (
        <Action label="Resume" on={name} run={run('resume')} />
      )}
      <Action label="Purge" on={name} isDangerous asks={asks} run={run('purge')} />
    </>
  );
}

function LimitCard({ limit: { name, concurrency, rate, keys } }: { limit: Limit }) {
  const change = ({ what, value = '' }: Values) =>
    post<ActionResult>(path`cluster/limits/${name}`, { what, value: value.trim() || null });
  const aside = (
    <>
      <span class="quiet">{[concurrency !== null && `${concurrency} at once`, rate].filter(Boolean).join(' · ')}</span>
      <Action
        label="Change"
        on={name}
        asks="The change applies to all workers and persists across restarts."
        run={change}
      >
        <label>
          What
          <select name="what">
            <option value="concurrency">concurrency</option>
            <option value="rate">rate</option>
            <option value="reset">reset to the code's values</option>
          </select>
        </label>
        <label>
          Value; empty for no limit
          <input name="value" placeholder="5, or 100/m" />
        </label>
      </Action>
    </>
  );
  return (
    <Card title={`Limit ${name}`} aside={aside}>
      <Table
        label={`Keys of ${name}`}
        rows={keys.slice(0, 20)}
        keyOf={({ key }) => key}
        empty="No task runs or waits under this limit."
        columns={[
          { title: 'Key', kind: 'wide', cell: ({ key }) => (key === '*' ? 'all tasks' : <code>{key}</code>) },
          { title: 'Running', kind: 'number', cell: ({ running }) => amount(running) },
          { title: 'Waiting', kind: 'number', cell: ({ waiting }) => amount(waiting) },
        ]}
      />
    </Card>
  );
}
