import type { ComponentChildren } from 'preact';
import { path, useApi } from '../api.ts';
import type { Api, Job, Task, Whereabouts } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Card, Code, DetailList, Loaded, Page, State, Unknown } from '../parts/basics.tsx';
import { Blocker } from '../parts/blocker.tsx';
import { Canvas } from '../parts/canvas.tsx';
import { linkToTasks } from '../parts/count.tsx';
import { Unknowns } from '../parts/coverage.tsx';
import { canResume, Restart, Resume } from '../parts/job-actions.tsx';
import { successorSentences } from '../parts/job-parts.tsx';
import { Menu } from '../parts/menu.tsx';
import { QueueLink } from '../parts/queue-parts.tsx';
import { canRerun, isChordError, Rerun } from '../parts/rerun-actions.tsx';
import { Scope } from '../parts/scope.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { Sentence } from '../parts/sentence.tsx';
import { isRevocable, Revoke, RevokeLost, RevokeWaiting } from '../parts/task-actions.tsx';
import { isEmpty, TaskLink } from '../parts/task-link.tsx';
import { linksOf } from '../parts/task-phrases.ts';
import { durationOf, Timeline } from '../parts/timeline.tsx';
import { Explanation, remediesOf, SEARCH_EVERY_MS } from '../parts/whereabouts.tsx';
import { link, type Route } from '../route.ts';
import { useSteady } from '../steady.ts';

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
  const isUnsent = drawn?.is_sent === false || why.data?.blocked_by !== undefined;
  // One search answers before the other. Until both have, the graph must not contradict the state above it.
  const isOutdated = (why.isStale || related.isStale) && drawn !== undefined && drawn.state !== state;
  const knownName = task?.name ?? why.data?.task_name ?? drawn?.name ?? null;
  const name = knownName ?? 'Task';
  const queue = task?.queue ?? why.data?.queue ?? null;
  const blocker = why.data?.blocked_by;
  const hasChordFailed = isChordError(why.data?.exception ?? null);
  const isExplained = why.data?.waits_for?.kind === 'chord' || (blocker !== undefined && !hasChordFailed);
  // A task that has not run has only a copy of its blocker's error. So if no worker is recorded, wait for the search to
  // show whose error it is.
  const isUndecided = state === 'FAILURE' && !task?.worker && !(why.data ?? why.error);
  const hasOwnError = !blocker && !isUndecided;
  const exception = state === 'SUCCESS' || !hasOwnError ? null : (task?.exception ?? why.data?.exception ?? null);
  const isLostPart =
    state === 'LOST' &&
    workflow?.chords.some(({ group_id, size }) => group_id === drawn?.group_id && size !== null) === true;
  // The main action depends on these searches, and must not change under the pointer.
  const { data, error } = state === 'LOST' ? related : state === 'FAILURE' ? recorded : why;
  // This route answers for any task with a stored state, but only a job has a time of creation.
  const hasFailed = state === 'FAILURE' || state === 'LOST';
  const stored = useApi<Job>(hasFailed || why.data?.resumed_as ? path`jobs/${id}` : null, SEARCH_EVERY_MS);
  const job = stored.data?.created_at == null ? undefined : stored.data;
  const isKnown = state !== null && !isUndecided && (data ?? error) && (!hasFailed || (stored.data ?? stored.error));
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
        (job === undefined || why.data.resumed_as === null) && <Explanation why={why.data} workflow={workflow} />
      )}
      {job !== undefined && (
        <p class="explanation">
          It is a job. {successorSentences(job)}
          <a href={link('jobs', id)}>Open the job</a>
        </p>
      )}
      {blocker && <Blocker key={blocker.task_id} of={blocker} isFinal={hasChordFailed} />}
      {isLostPart && <p class="hint">{LOST_PART_ADVICE}</p>}
      {!isUndecided && (!isUnsent || task?.steps.some(({ is_derived }) => !(blocker && is_derived))) && (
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
              <Workflow workflow={workflow} current={id} isExplained={isExplained} />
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
      {task?.traceback && hasOwnError && (
        <Card title="Traceback">
          <Code>{task.traceback}</Code>
        </Card>
      )}
    </Page>
  );
}

interface Situation {
  readonly id: string;
  readonly name: string;
  readonly state: Task['state'];
  readonly queue: string | null;
  readonly task: Task | undefined;
  readonly why: Whereabouts | undefined;
  /** Set if the task is a job that has failed, was lost or was resumed. */
  readonly job: Job | undefined;
  /** True if the task was lost, and a chord still waits for it. */
  readonly isLostPart: boolean;
}

/** Returns the actions that apply to the task, the main one first. */
function actionsOf({ id, name, state, queue, task, job, why, isLostPart }: Situation): ComponentChildren[] {
  if (state === 'FAILURE' && why?.blocked_by) return [];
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
