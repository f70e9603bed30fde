import type { ComponentChildren } from 'preact';
import { path, post, useApi } from '../api.ts';
import type { Api, Job, Task, Whereabouts } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Action } from '../parts/action.tsx';
import { Card, Code, DetailList, Loaded, Page, State, Unknown } from '../parts/basics.tsx';
import { Canvas } from '../parts/canvas.tsx';
import { linkToTasks } from '../parts/count.tsx';
import { Unknowns } from '../parts/coverage.tsx';
import { canResume, Restart, Resume } from '../parts/job-actions.tsx';
import { Menu } from '../parts/menu.tsx';
import { QueueLink } from '../parts/queue-parts.tsx';
import { canRerun, Requeue, Rerun } from '../parts/rerun-actions.tsx';
import { Scope } from '../parts/scope.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { Advice, Sentence } from '../parts/sentence.tsx';
import { isRevocable, Reschedule, Revoke, RevokeLost, RevokeWaiting, StartNow } from '../parts/task-actions.tsx';
import { isEmpty, TaskLink } from '../parts/task-link.tsx';
import { linksOf } from '../parts/task-phrases.ts';
import { durationOf, Timeline } from '../parts/timeline.tsx';
import { link, type Route } from '../route.ts';
import { useSteady } from '../steady.ts';

/** The routes `why` and `workflow` scan the queues in Redis for messages, so they are polled rarely. */
const SEARCH_EVERY_MS = 15_000;
const MAX_BLOCKING_SHOWN = 10;
const LOST_PART_ADVICE =
  'Its chord cannot succeed, because the lost message had its body. Revoke this task to end the chord, so that a caller ' +
  'that waits for it gets an error. Then send the whole chord again. Running only this task again does not run the ' +
  'body, and can leave that caller waiting.';

export function TaskView({ id }: Route) {
  const recorded = useApi<Api<'PastTaskDocument'>>(path`history/tasks/${id}`);
  const task = recorded.data?.task;
  // Both searches begin when the recorded state is known, and run again at once when the state changes.
  const searchRoute = (search: string) => ((recorded.data ?? recorded.error) ? path`tasks/${id}/${search}` : null);
  const why = useApi<Whereabouts>(searchRoute('why'), SEARCH_EVERY_MS, task?.state);
  const state = why.data?.task_state ?? task?.state ?? null;
  const related = useApi<Api<'WorkflowDocument'>>(searchRoute('workflow'), SEARCH_EVERY_MS, state);
  const workflow = related.data;
  const drawn = workflow?.tasks.find((each) => each.id === id);
  const isUnsent = drawn?.is_sent === false;
  // One search answers before the other. Until both have, the graph must not contradict the state above it.
  const isOutdated = (why.isStale || related.isStale) && drawn !== undefined && drawn.state !== state;
  const knownName = task?.name ?? why.data?.task_name ?? drawn?.name ?? null;
  const name = knownName ?? 'Task';
  const queue = task?.queue ?? why.data?.queue ?? null;
  const exception = state === 'SUCCESS' ? null : (task?.exception ?? why.data?.exception ?? null);
  const isLostPart =
    state === 'LOST' &&
    workflow?.chords.some(({ group_id, size }) => group_id === drawn?.group_id && size !== null) === true;
  // The main action depends on these searches, and must not change under the pointer.
  const { data, error } = state === 'LOST' ? related : state === 'FAILURE' ? recorded : why;
  // This route answers for any task with a stored state, but only a job has a time of creation.
  const hasFailed = state === 'FAILURE' || state === 'LOST';
  const stored = useApi<Job>(hasFailed ? path`jobs/${id}` : null, SEARCH_EVERY_MS);
  const job = stored.data?.created_at == null ? undefined : stored.data;
  const isKnown = state !== null && (data ?? error) && (!hasFailed || (stored.data ?? stored.error));
  const [main, ...others] = isKnown ? actionsOf({ id, name, state, queue, task, job, isLostPart, why: why.data }) : [];
  return (
    <Page
      title={name}
      status={
        state !== null && (
          <>
            <State of={state} /> {task?.state === state && durationOf(task)}{' '}
            <Scope of={task?.scope ?? why.data?.scope} />
          </>
        )
      }
      actions={
        main && (
          <>
            {main}
            <Menu on={name}>{others}</Menu>
          </>
        )
      }
    >
      {exception !== null && (
        <p class="explanation">
          <code class="bad">{exception}</code>
        </p>
      )}
      {why.data === undefined ? (
        <p class={why.error ? 'quiet' : 'quiet loading'}>{why.error?.message ?? 'Looking for the task…'}</p>
      ) : (
        <Explanation why={why.data} workflow={workflow} />
      )}
      {job !== undefined && (
        <p class="explanation">
          It is a job. <a href={link('jobs', id)}>Open the job</a>
        </p>
      )}
      {isLostPart && <p class="hint">{LOST_PART_ADVICE}</p>}
      {(!isUnsent || Boolean(task?.steps.length)) && (
        <Card title="Timeline">
          {recorded.error?.status === 404 || task?.steps.length === 0 ? (
            <p class="empty">
              No event of this task is recorded. No worker has received it yet, its{' '}
              <a href={link('workers')}>worker sends no events</a>, or it is older than the history.
            </p>
          ) : (
            <Loaded from={recorded}>{(data) => <Timeline steps={data.task.steps} shownError={exception} />}</Loaded>
          )}
        </Card>
      )}
      {workflow !== undefined &&
        (workflow.tasks.length > 1 || workflow.chords.length > 0 || drawn?.has_failed_chord) && (
          <Card title="Canvas" aside={isOutdated && <span class="quiet loading">Updating…</span>}>
            <div class={isOutdated ? 'outdated' : undefined}>
              <Workflow workflow={workflow} current={id} isExplained={why.data?.waits_for?.kind === 'chord'} />
            </div>
          </Card>
        )}
      {workflow === undefined && (
        <p class={related.error ? 'quiet' : 'quiet loading'}>
          {related.error?.message ?? 'Looking for a chain or chord…'}
        </p>
      )}
      <Card
        title="Details"
        aside={knownName !== null && <a href={link('statistics', knownName)}>Statistics of this task type</a>}
      >
        <Details id={id} task={task} why={why.data} isUnsent={isUnsent} />
      </Card>
      {task?.traceback && (
        <Card title="Traceback">
          <Code>{task.traceback}</Code>
        </Card>
      )}
    </Page>
  );
}

/** Says where the task is and what it waits for. The header has its name and its outcome. */
function Explanation({ why, workflow }: { why: Whereabouts; workflow: Api<'WorkflowDocument'> | undefined }) {
  const { task_id: id, task_name: name, summary, place, resumed_as, note } = why;
  if (place === 'ended' && resumed_as === null)
    return note === null || why.reason === 'stored' ? null : (
      <p class="explanation">
        <Advice>{note}</Advice>
      </p>
    );
  const text = summary.replace(`Task ${name === null ? id : `${name}[${id}]`}`, 'This task');
  const counts = why.counts.map((each) => ({ ...each, at: each.at + text.length - summary.length }));
  return (
    <p class="explanation">
      <Sentence links={linksOf(counts, { why, workflow })}>{text}</Sentence> {why.task_state === 'UNKNOWN' && note}{' '}
      {nextStepOf(why)}
    </p>
  );
}

interface Situation {
  readonly id: string;
  readonly name: string;
  readonly state: Task['state'];
  readonly queue: string | null;
  readonly task: Task | undefined;
  readonly why: Whereabouts | undefined;
  /** Set if the task is a job that has failed or was lost. */
  readonly job: Job | undefined;
  /** True if the task was lost, and a chord still waits for it. */
  readonly isLostPart: boolean;
}

/** Returns the actions that apply to the task, the main one first. */
function actionsOf({ id, name, state, queue, task, job, why, isLostPart }: Situation): ComponentChildren[] {
  if (job?.status === 'failed')
    return (canResume(job) ? [Resume, Restart] : [Restart]).map((Again) => <Again jobs={[job]} on={name} />);
  if (state === 'LOST' && task === undefined) return [];
  const known = task ?? { id, name: why?.task_name, args: null, kwargs: null, worker: null };
  if (canRerun({ state, worker: known.worker, exception: task?.exception ?? why?.exception ?? null })) {
    const revoke = state === 'LOST' && <RevokeLost id={id} on={name} />;
    const again = [
      <Rerun task={known} on={name} />,
      <SendTask name={known.name ?? ''} queue={queue ?? ''} replaced={known} />,
    ];
    return isLostPart ? [revoke, ...again] : [...again, revoke];
  }
  if (!isRevocable(state) || why?.will_be_discarded) return [];
  const hasStarted = state === 'STARTED' || state === 'PAUSED';
  const revoke = hasStarted ? (
    <Revoke choice={{ ids: [id] }} on={name} />
  ) : (
    <RevokeWaiting tasks={[{ id, queue }]} on={name} />
  );
  return [...(why === undefined ? [] : remediesOf(why, name)), revoke];
}

/** Returns the actions that end the task's wait. */
function remediesOf(
  { task_id: id, waits_for: waitsFor, queue, place, worker, waiting_steps: steps }: Whereabouts,
  on: string,
): ComponentChildren[] {
  if (waitsFor?.kind === 'recovery' && worker?.is_alive === false) return [<Requeue id={id} on={on} />];
  if (queue === null) return [];
  if (waitsFor?.kind === 'queue-resume')
    return [<Action label="Resume the queue" on={queue} run={() => post(path`cluster/queues/${queue}/resume`)} />];
  const isParked = waitsFor?.kind === 'time' && place === 'scheduled' && worker === null && steps === undefined;
  return isParked ? [StartNow, Reschedule].map((Move) => <Move tasks={[{ id, queue }]} on={on} />) : [];
}

function Details(props: { id: string; task: Task | undefined; why: Whereabouts | undefined; isUnsent: boolean }) {
  const { id, task, why, isUnsent } = props;
  const queue = task?.queue ?? why?.queue ?? null;
  return (
    <DetailList
      items={{
        Id: <code>{id}</code>,
        Queue:
          queue === null ? (
            isUnsent ? (
              'None, because it was not sent'
            ) : (
              <Unknown why="Python reports the queue only if the sender does" setting="task_send_sent_event" />
            )
          ) : (
            <QueueLink name={queue} />
          ),
        Worker: task?.worker && <a href={link('tasks', { worker: task.worker })}>{task.worker}</a>,
        Arguments: task?.args && <code>{task.args}</code>,
        Keywords: task?.kwargs && !isEmpty(task.kwargs) ? <code>{task.kwargs}</code> : null,
        Result: task?.result && <code>{task.result}</code>,
      }}
    />
  );
}

/** Returns the link that corresponds to the advice of `celeriac why`. */
function nextStepOf(why: Whereabouts): ComponentChildren {
  const { task_id: id, waits_for: waitsFor, queue, worker, dead_letter, resumed_as } = why;
  if (why.will_be_discarded !== null) return null;
  if (resumed_as !== null) return <a href={link('jobs', resumed_as)}>Open the resumed job</a>;
  if (dead_letter !== null) return <a href={link('dead-letters', { queue: queue ?? '' })}>Open the dead letters</a>;
  if (worker?.is_alive === false) return <a href={link('workers', worker.name)}>Open the worker</a>;
  switch (waitsFor?.kind) {
    case 'job-resume':
      return <a href={link('jobs', id)}>Open the job</a>;
    case 'time':
      return worker !== null && 'That worker keeps it in memory, so it cannot be run now.';
    case 'limit': {
      if (waitsFor.reason === 'token')
        return (
          <Advice>Each worker applies the task's option rateLimit by itself. The console cannot change it.</Advice>
        );
      const holder = waitsFor.holders.find(({ task_id }) => task_id !== null)?.task_id;
      return (
        <>
          {holder && <a href={link('tasks', holder)}>Open a task that has a permit</a>}{' '}
          <a href={link('queues')}>Open the limits</a>
        </>
      );
    }
    case 'unique':
      return waitsFor.holder !== null && <a href={link('tasks', waitsFor.holder)}>Open that task</a>;
    case 'task':
      return <a href={link('tasks', waitsFor.task_id)}>Open that task</a>;
    case 'recovery':
      return <a href={link('workers')}>Open the workers</a>;
    case 'chord':
    case undefined:
      return null;
    default:
      return queue !== null && <a href={link('queues', queue)}>Open the queue</a>;
  }
}

/** @param props.isExplained - true if the head of the page says what the workflow waits for */
function Workflow(props: { workflow: Api<'WorkflowDocument'>; current: string; isExplained: boolean }) {
  const { workflow, current, isExplained } = props;
  const blocking = useSteady(workflow.tasks.filter(({ is_blocking }) => is_blocking));
  return (
    <>
      <p class="prose" hidden={isExplained && !workflow.is_truncated}>
        <Sentence links={linksOf(workflow.counts, { workflow })}>{workflow.summary}</Sentence>{' '}
        {workflow.is_truncated && (
          <>
            Only{' '}
            <a href={linkToTasks(workflow.tasks.map(({ id }) => id))}>{pluralize(workflow.tasks.length, 'task')}</a> are
            drawn, the blocking ones first.
          </>
        )}
      </p>
      {blocking.length > 0 && (
        <ul class="rows bordered" aria-label="Blocking tasks">
          {blocking.slice(0, MAX_BLOCKING_SHOWN).map(({ id, name, state, worker, queue, exception, note }) => (
            <li key={id}>
              <State of={state ?? 'unknown'} /> <TaskLink id={id} name={name} />{' '}
              <span class="quiet">
                {queue !== null && `in queue ${queue}`} {worker !== null && `on ${worker}`} {id !== current && note}
              </span>{' '}
              {id !== current && exception !== null && <code class="bad">{exception}</code>}
            </li>
          ))}
          {blocking.length > MAX_BLOCKING_SHOWN && (
            <li class="quiet">
              and{' '}
              <a href={linkToTasks(blocking.slice(MAX_BLOCKING_SHOWN).map(({ id }) => id))}>
                {blocking.length - MAX_BLOCKING_SHOWN} more
              </a>
            </li>
          )}
        </ul>
      )}
      <Canvas workflow={workflow} current={current} />
      <Unknowns items={workflow.unknowns} />
    </>
  );
}
