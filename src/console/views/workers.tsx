import { path, post, useApi } from '../api.ts';
import type { Api, Worker } from '../documents.ts';
import { count, duration, shortId } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, Empty, DetailList, Loaded, Page } from '../parts/basics.tsx';
import { link } from '../route.ts';

const MAX_ACTIVE_SHOWN = 10;

export function Workers() {
  const response = useApi<Api<'WorkerList'>>('cluster/workers');
  return (
    <Page title="Workers">
      <Loaded from={response}>
        {({ workers }) =>
          workers.length === 0 ? (
            <div class="card">
              <Empty>
                No workers are responding. Start one with <code>celeriac worker -E</code> or{' '}
                <code>celery worker -E</code>.
              </Empty>
            </div>
          ) : (
            <div class="columns">
              {workers.map((worker) => (
                <WorkerCard key={worker.name} worker={worker} />
              ))}
            </div>
          )
        }
      </Loaded>
    </Page>
  );
}

function WorkerCard({ worker: { name, pool, concurrency, uptime, accepted, queues, active } }: { worker: Worker }) {
  const actions = (
    <>
      {queues.length > 0 && (
        <Action
          label="Cancel a queue"
          on={name}
          asks="The worker takes no more tasks from this queue until its restart."
          run={(values) => post(path`cluster/workers/${name}/cancel-queue`, values)}
        >
          <label>
            Queue
            <select name="queue">
              {queues.map((queue) => (
                <option value={queue}>{queue}</option>
              ))}
            </select>
          </label>
        </Action>
      )}
      <Action
        label="Shut down"
        on={name}
        isDangerous
        asks="The worker exits after finishing its running tasks. The console cannot start it again."
        run={() => post(path`cluster/workers/${name}/shutdown`)}
      />
    </>
  );
  const running = (
    <>
      {active.length} of {concurrency ?? '?'}
      {active.slice(0, MAX_ACTIVE_SHOWN).map((task) => (
        <div key={task.id} class="running">
          <a href={link('tasks', task.id)}>
            {task.name} <span class="id">{shortId(task.id)}</span>
          </a>{' '}
          {task.started !== null && (
            <span class="quiet">for {duration(Math.max(0, Date.now() / 1000 - task.started))}</span>
          )}
        </div>
      ))}
    </>
  );
  return (
    <Card title={name} aside={actions}>
      <DetailList
        items={{
          Pool: pool && <code>{pool}</code>,
          Queues: queues.join(', ') || 'none',
          Uptime: duration(uptime),
          Accepted: <a href={link('tasks', { worker: name })}>{count(accepted)} tasks</a>,
          Running: running,
        }}
      />
    </Card>
  );
}
