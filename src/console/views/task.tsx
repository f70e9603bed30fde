import type { ComponentChildren } from 'preact';
import { path, useApi } from '../api.ts';
import type { Api, Job, Task, Whereabouts } from '../documents.ts';
import { pluralize } from '../format.ts';
import { Warning } from '../parts/action.tsx';
import { Card, Code, DetailList, Loaded, Page, State, Unknown } from '../parts/basics.tsx';
import { Blocker } from '../parts/blocker.tsx';
import { Canvas } from '../parts/canvas.tsx';
import { linkToTasks } from '../parts/count.tsx';
import { Unknowns } from '../parts/coverage.tsx';
import { JobActions } from '../parts/job-actions.tsx';
import { labelOfJob, Refusals, successorSentences } from '../parts/job-parts.tsx';
import { Menu } from '../parts/menu.tsx';
import { QueueLink } from '../parts/queue-parts.tsx';
import { Rerun } from '../parts/rerun-actions.tsx';
import { Scope } from '../parts/scope.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { Advice, Sentence } from '../parts/sentence.tsx';
import { Revoke, RevokeLost, RevokeWaiting } from '../parts/task-actions.tsx';
import { isEmpty, TaskLink } from '../parts/task-link.tsx';
import { linksOf } from '../parts/task-phrases.ts';
import { durationOf, Timeline } from '../parts/timeline.tsx';
import { Explanation, remediesOf, SEARCH_EVERY_MS } from '../parts/whereabouts.tsx';
import { link, type Route } from '../route.ts';
import { useSteady } from '../steady.ts';

const MAX_BLOCKING_SHOWN = 10;

export function TaskView({ id }: Route) {
  const recorded = useApi<Api<'PastTaskDocument'>>(path`history/tasks/${id}`);
  const task = recorded.data?.task;
  // Both searches begin when the recorded state is known, and run again at once when the state changes.
  const searchRoute = (search: string) => ((recorded.data ?? recorded.error) ? path`tasks/${id}/` + search : null);
  const why = useApi<Whereabouts>(searchRoute('why?actions=true'), SEARCH_EVERY_MS, task?.state);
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
  const hasChordFailed = /^ChordError\(["']Dependency /u.test(why.data?.exception ?? '');
  const isExplained = why.data?.waits_for?.kind === 'chord' || (blocker !== undefined && !hasChordFailed);
  // A task that has not run has only a copy of its blocker's error. So if no worker is recorded, wait for the search to
  // show whose error it is.
  const isUndecided = state === 'FAILURE' && !task?.worker && !(why.data ?? why.error);
  const hasOwnError = !blocker && !isUndecided;
  const exception = state === 'SUCCESS' || !hasOwnError ? null : (task?.exception ?? why.data?.exception ?? null);
  const job = useApi<Job>(why.data?.is_job ? path`jobs/${id}?actions=true` : null, undefined, state).data;
  const [main, ...others] = why.data === undefined ? [] : actionsOf(why.data, { name, queue, task });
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
        job !== undefined ? (
          <>
            {main}
            {others}
            <JobActions jobs={[job]} on={labelOfJob(job)} />
          </>
        ) : (
          main && (
            <>
              {main}
              <Menu on={name}>{others}</Menu>
            </>
          )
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
      {job !== undefined && why.data?.waits_for?.kind !== 'job-resume' && (
        <p class="explanation">
          It is a job. {successorSentences(job)}
          <a href={link('jobs', id)}>Open the job</a>
        </p>
      )}
      {job !== undefined && <Refusals job={job} />}
      {why.data?.warnings?.map((text) => (
        <Warning>
          <Advice>{text}</Advice>
        </Warning>
      ))}
      {blocker && <Blocker key={blocker.task_id} of={blocker} isFinal={hasChordFailed} />}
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

/** Returns the buttons of the actions that the task allows, the main one first. */
function actionsOf(
  why: Whereabouts,
  known: { name: string; queue: string | null; task: Task | undefined },
): ComponentChildren[] {
  const { task_id: id, task_state: state, actions = [] } = why;
  const { name, queue, task = { id, name: why.task_name, args: null, kwargs: null } } = known;
  const revoke =
    state === 'LOST' ? (
      <RevokeLost id={id} on={name} />
    ) : state === 'STARTED' ? (
      <Revoke choice={{ ids: [id] }} on={name} />
    ) : (
      <RevokeWaiting tasks={[{ id, queue }]} on={name} />
    );
  const buttons: Partial<Record<string, ComponentChildren>> = {
    rerun: <Rerun task={task} on={name} />,
    send: <SendTask name={task.name ?? ''} queue={queue ?? ''} replaced={task} />,
    revoke,
  };
  return [...remediesOf(why, name), ...actions.flatMap((action) => buttons[action] ?? [])];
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
