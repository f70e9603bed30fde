import { path, useApi } from '../api.ts';
import type { Api, RelatedTask, Step, Whereabouts } from '../documents.ts';
import { absolute, duration } from '../format.ts';
import { Card, Code, DetailList, Loaded, Page, State, toneOf } from '../parts/basics.tsx';
import { Canvas, type CanvasTask } from '../parts/canvas.tsx';
import { isFinalState, Rerun, Revoke } from '../parts/task-actions.tsx';
import { link, type Route } from '../route.ts';

export function TaskView({ id }: Route) {
  const taskHistory = useApi<Api<'PastTaskDocument'>>(path`history/tasks/${id}`);
  // Poll the `why` route (where the task is, and what it waits for) only every 15 seconds. It scans the queues in Redis
  // for the task's message, which is expensive.
  const why = useApi<Whereabouts>(path`tasks/${id}/why`, 15_000);
  const task = taskHistory.data?.task;
  const name = task?.name ?? why.data?.task_name ?? 'Task';
  const state = task?.state ?? why.data?.state ?? 'PENDING';
  const awaited = awaitedIn(why.data);
  // The graph of related tasks comes from recorded events. A task that has not been sent yet, such as a chord's
  // callback, has no events. Use the history of the first task that it waits for, which is in the same canvas.
  const awaitedHistory = useApi<Api<'PastTaskDocument'>>(
    task === undefined && awaited[0] ? path`history/tasks/${awaited[0].task_id}` : null,
  );
  const canvas = canvasOf(id, name, (taskHistory.data ?? awaitedHistory.data)?.relatives ?? [], awaited);
  const isKnown = task !== undefined || (why.data !== undefined && why.data.place !== 'unknown');
  return (
    <Page
      title={name}
      actions={
        isKnown &&
        (state === 'FAILURE' ? (
          <Rerun id={id} on={name} />
        ) : (
          !isFinalState(state) && <Revoke choice={{ ids: [id] }} on={name} />
        ))
      }
    >
      <Card title="Where it is" aside={why.data && <State of={why.data.place} />}>
        <Loaded from={why}>
          {({ summary, advice }) => (
            <p class="prose">
              {summary} {advice !== null && <strong>{advice}</strong>}
            </p>
          )}
        </Loaded>
      </Card>
      <div class="columns">
        <Card title="Details">
          <DetailList
            items={{
              Id: <code>{id}</code>,
              State: <State of={state} />,
              Queue: task?.queue,
              Worker: task?.worker && <a href={link('tasks', { worker: task.worker })}>{task.worker}</a>,
              Arguments: task?.args && <code>{task.args}</code>,
              Keywords: task?.kwargs && <code>{task.kwargs}</code>,
              Result: task?.result && <code>{task.result}</code>,
              Error: task?.exception && <code class="bad">{task.exception}</code>,
              Ran: typeof task?.runtime === 'number' ? duration(task.runtime) : null,
            }}
          />
        </Card>
        <Card title="Attempts">
          {taskHistory.error?.status === 404 ? (
            <p class="empty">
              No event of this task is recorded. No worker has received it yet, or its worker runs without{' '}
              <code>-E</code>.
            </p>
          ) : (
            <Loaded from={taskHistory}>{(data) => <Timeline steps={data.task.steps} />}</Loaded>
          )}
        </Card>
      </div>
      {canvas.length > 1 && (
        <Card title="Canvas">
          <Canvas tasks={canvas} current={id} />
        </Card>
      )}
      {task?.traceback && (
        <Card title="Traceback">
          <Code>{task.traceback}</Code>
        </Card>
      )}
    </Page>
  );
}

function Timeline({ steps }: { steps: readonly Step[] }) {
  const start = Date.parse(steps[0]?.time ?? '');
  return (
    <ol class="timeline">
      {steps.map(({ state, time, worker, exception }, at) => (
        <li class={toneOf(state)}>
          <time dateTime={time}>{at === 0 ? absolute(time) : `+${duration((Date.parse(time) - start) / 1000)}`}</time>
          <span>
            <strong>{state === 'PENDING' ? 'sent' : state.toLowerCase()}</strong> <span class="quiet">{worker}</span>{' '}
            {exception !== null && <code>{exception}</code>}
          </span>
        </li>
      ))}
    </ol>
  );
}

function awaitedIn(why: Whereabouts | undefined): { task_id: string; place: string }[] {
  const waitsFor = why?.waits_for;
  if (waitsFor?.kind === 'task') return [{ task_id: waitsFor.task_id, place: 'pending' }];
  return waitsFor?.kind === 'chord' ? waitsFor.missing : [];
}

/**
 * Returns the tasks for the canvas graph. It merges the tasks that were already sent (`relatives`, from the event
 * history) with the tasks that this task is waiting for (`awaited`, from `GET /tasks/{id}/why`).
 */
function canvasOf(
  id: string,
  name: string,
  relatives: readonly RelatedTask[],
  awaited: ReturnType<typeof awaitedIn>,
): CanvasTask[] {
  const tasks = new Map<string, CanvasTask>(relatives.map((task) => [task.id, task]));
  for (const { task_id, place } of awaited)
    if (!tasks.has(task_id)) tasks.set(task_id, { id: task_id, name: null, state: place, parent_id: null });
  const own = tasks.get(id) ?? { id, name, state: 'PENDING', parent_id: null };
  return [...tasks.set(id, { ...own, waitsFor: awaited.map(({ task_id }) => task_id) }).values()];
}
