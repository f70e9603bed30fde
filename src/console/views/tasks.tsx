import { useEffect } from 'preact/hooks';
import { path, query, useApi } from '../api.ts';
import type { Api, Coverage, Task, Whereabouts } from '../documents.ts';
import { pluralize, duration, shortId } from '../format.ts';
import { Card, Loaded, Page, State, Steady } from '../parts/basics.tsx';
import { Count, Shortfall } from '../parts/count.tsx';
import { CoverageNotes, reachOf } from '../parts/coverage.tsx';
import {
  ActiveFilters,
  HistoryFilters,
  IntervalFilter,
  LinkedFilter,
  optionsOf,
  Pager,
  SelectFilter,
  TextFilter,
} from '../parts/filters.tsx';
import { Menu } from '../parts/menu.tsx';
import { RerunAll } from '../parts/rerun-actions.tsx';
import { SendTask } from '../parts/send-task.tsx';
import { SettingLink } from '../parts/sentence.tsx';
import { isOpen, Revoke } from '../parts/task-actions.tsx';
import { TaskTable } from '../parts/task-table.tsx';
import { WaitingTasks } from '../parts/waiting-tasks.tsx';
import { SEARCH_EVERY_MS } from '../parts/whereabouts.tsx';
import { ANY_TIME, link, type Route } from '../route.ts';

// prettier-ignore
const STATES = optionsOf([
  'FAILURE', 'SUCCESS', 'FINISHED', 'STARTED', 'RECEIVED', 'PENDING', 'RETRY', 'REVOKED', 'REJECTED', 'IGNORED', 'PAUSED',
  'RESUMED', 'LOST', 'UNKNOWN',
]);

const VERBS: Readonly<Record<string, string>> = {
  PENDING: 'was sent',
  STARTED: 'started',
  SUCCESS: 'succeeded',
  FAILURE: 'failed',
  FINISHED: 'succeeded or failed',
  RETRY: 'ended in a retry',
};

export function Tasks({ params }: Route) {
  const { cursor, search, name, queue, worker, since, until, error, group, min_runtime, lacks, among } = params;
  const state = params['state']?.toUpperCase();
  const step = params['step']?.toUpperCase();
  const filter = { search, state, step, name, queue, worker, since, until, error, group, min_runtime, lacks };
  const page = useApi<Api<'PastTaskList'>>(
    `history/tasks${query({ ...filter, cursor, limit: '50', actions: 'true' })}`,
  );
  useTaskWithId(
    Object.values({ ...filter, search: '', since: '' }).some(Boolean) ? undefined : search,
    page.data?.tasks,
  );
  return (
    <Page title="Tasks" actions={<SendTask />}>
      <div class="filters" role="search">
        <TextFilter name="search" label="Search" value={search} hint="id, argument, result or error" />
        <SelectFilter name="state" label="State" value={state} options={STATES} />
        <HistoryFilters params={params} />
      </div>
      {(error ?? group) !== undefined && (
        <LinkedFilter names={['error', 'group']}>Only the failures with one error.</LinkedFilter>
      )}
      {min_runtime !== undefined && (
        <LinkedFilter names={['min_runtime']}>
          Only tasks that ran for {duration(Number(min_runtime))} or longer.
        </LinkedFilter>
      )}
      {step !== undefined && (
        <LinkedFilter names={['step']}>
          Only tasks with a run that {VERBS[step] ?? `was ${step.toLowerCase()}`}, whatever became of them.
          {step === 'PENDING' && (
            <>
              {' '}
              The history can list only those whose sender has <SettingLink name="task_send_sent_event" />.
            </>
          )}
        </LinkedFilter>
      )}
      <IntervalFilter params={params} />
      {lacks !== undefined && <LinkedFilter names={['lacks']}>Only tasks whose {lacks} is not known.</LinkedFilter>}
      {among === 'rare-names' && (
        <p class="hint">The statistics do not record which tasks their rows leave out. Those tasks are among these.</p>
      )}
      {/* A task that no worker has received has no events, so a search also looks in the queues. */}
      {search !== undefined && (state ?? step ?? worker) === undefined && cursor === undefined && (
        <WaitingTasks title="Waiting" filter={{ search, name, queue }} />
      )}
      <Loaded from={page}>
        {({
          tasks,
          total,
          total_by_state: byState,
          failed_jobs: jobs = 0,
          total_steps: runs,
          next_cursor,
          coverage,
        }) => {
          // On the first page, set `until` to the time of the newest task shown. Bulk actions then exclude tasks that
          // changed after the page was loaded, which the user has not seen.
          const choice = { filter: { ...filter, until: until ?? (cursor === undefined ? tasks[0]?.time : undefined) } };
          const all = pluralize(total, 'task');
          const failed = (state ?? step) === 'FAILURE' ? (byState['FAILURE'] ?? 0) : 0;
          const aside = total > 0 && (
            <>
              {failed > 0 && (
                <a href={link('errors', { search, name, queue, worker, since: since ?? ANY_TIME, until })}>
                  Group by error
                </a>
              )}
              {failed > 0 && <RerunAll total={failed} jobs={jobs} choice={choice} />}
              {isOpen(state ?? '') && (
                <Menu on={all}>
                  <Revoke label="Revoke all" on={all} choice={choice} />
                </Menu>
              )}
            </>
          );
          return (
            <>
              <CoverageNotes of={coverage} filter={filter} />
              <Card title={`${all} in the history`} aside={aside}>
                <Shortfall listed={state === undefined ? (runs ?? total) : total}>
                  {runs === null || state !== undefined
                    ? 'The others have changed their state since, or have left the history.'
                    : whyFewer(since, coverage)}
                </Shortfall>
                {runs !== null && state === undefined && <Outcomes runs={runs} byState={byState} filter={filter} />}
                <TaskTable
                  tasks={tasks}
                  empty={
                    isBefore(until, coverage) ? (
                      'The history does not reach back to this interval, so it cannot list its tasks.'
                    ) : (
                      <NoTasks filter={filter} />
                    )
                  }
                />
                <div class="card-foot">
                  <p class="prose quiet">
                    {reachOf((state === 'FAILURE' ? coverage.failures_since : null) ?? coverage.since)}{' '}
                    {search !== undefined && 'Long arguments are stored and searched only in part.'}
                  </p>
                  <Pager cursor={cursor} next={next_cursor} />
                </div>
              </Card>
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

/** Hook that opens the page of the task whose whole id was searched for. The history lacks a task that was not sent. */
function useTaskWithId(search: string | undefined, matches: readonly Task[] | undefined): void {
  const isWord = search !== undefined && /^\S+$/u.test(search);
  // Finding a task reads all queues, so a word that matches other tasks is not looked up unless it is a UUID.
  const mayBeId =
    isWord && (shortId(search) !== search || matches?.length === 0 || matches?.some(({ id }) => id === search));
  const why = useApi<Whereabouts>(mayBeId ? path`tasks/${search}/why` : null, 4 * SEARCH_EVERY_MS).data;
  const id = why !== undefined && (why.place !== 'unknown' || why.task_state !== null) ? why.task_id : null;
  useEffect(() => {
    if (id !== null) location.replace(link('tasks', id));
  }, [id]);
}

const isBefore = (until: string | undefined, { since }: Coverage): boolean =>
  Date.parse(until ?? '') < (since === null ? Infinity : Date.parse(since));

/** Explains why the history has fewer runs than a statistic or a worker has counted. */
function whyFewer(since: string | undefined, { since: reach, missing }: Coverage): string {
  if (missing.some(({ what }) => what === 'older'))
    return `The count covers more than the history keeps. ${reachOf(reach)}`;
  if (reach !== null && Date.parse(since ?? '') < Date.parse(reach))
    return `The count may begin before the history. ${reachOf(reach)}`;
  return 'The history lacks runs whose events were not sent or not recorded, and the early attempts of a task that was retried very often.';
}

/** Says how many runs the listed tasks have, and what their states are now. */
function Outcomes(props: { runs: number; byState: Readonly<Record<string, number>>; filter: Route['params'] }) {
  const { runs, byState, filter } = props;
  const states = Object.entries(byState).sort(([a], [b]) => (a < b ? -1 : 1));
  return (
    <Steady>
      {runs > 0 && (
        <p class="prose outcomes">
          <span>{pluralize(runs, 'such run')}. The tasks are now:</span>{' '}
          {states.map(([state, total]) => (
            <span>
              <State of={state} /> <Count of={total} href={link('tasks', { ...filter, state })} />{' '}
            </span>
          ))}
        </p>
      )}
    </Steady>
  );
}

function NoTasks({ filter }: { filter: Route['params'] }) {
  const all = link('tasks', { since: ANY_TIME });
  if (filter['since'] !== undefined && !Object.values({ ...filter, since: undefined }).some(Boolean))
    return (
      <>
        No task is recorded for this period. See <a href={all}>the whole history</a>, or{' '}
        <a href={link('waiting')}>the waiting tasks</a>.
      </>
    );
  return Object.values(filter).some(Boolean) ? (
    <>
      No task matches in the history. <a href={all}>Clear the filters</a>. <ActiveFilters />
    </>
  ) : (
    <>
      No worker has reported a task yet. <a href={link('waiting')}>See the waiting tasks</a>.
    </>
  );
}
