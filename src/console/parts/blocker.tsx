/** Shows the earlier task of a chain or chord that holds up the task of this page, with the actions on that earlier task. */
import { useEffect, useRef } from 'preact/hooks';
import { path, revision, useApi } from '../api.ts';
import type { Api, Job, Whereabouts } from '../documents.ts';
import { Card, State } from './basics.tsx';
import { JobActions } from './job-actions.tsx';
import { labelOfJob, stateOfJob, successorSentences, waitText } from './job-parts.tsx';
import { TaskLink } from './task-link.tsx';
import { TaskActions } from './task-table.tsx';

/** @param props.isFinal - true if a chord has counted that task's failure, and stays failed whatever becomes of it */
export function Blocker({ of, isFinal }: { of: NonNullable<Whereabouts['blocked_by']>; isFinal: boolean }) {
  const { task_id: id, task_name: name, is_job: isJob, state, place } = of;
  const job = useApi<Job>(isJob ? path`jobs/${id}?actions=true` : null).data;
  const recorded = useApi<Api<'PastTaskDocument'>>(isJob ? null : path`history/tasks/${id}`).data?.task;
  const current = job === undefined ? recorded?.state : stateOfJob(job);
  useRefreshOnChange(current);
  // Without events, the history has only failed tasks.
  const task = { id, name, state: state ?? 'PENDING', args: null, kwargs: null, ...recorded, actions: of.actions };
  const actions = isJob ? job && <JobActions jobs={[job]} on={labelOfJob(job)} /> : <TaskActions task={task} />;
  return (
    <Card title="Held up by" aside={!isFinal && actions}>
      <p class="empty">
        <TaskLink id={id} name={name ?? 'task'} isJob={isJob} /> <State of={current ?? state ?? place} />{' '}
        <span class="quiet">{job && [waitText(job), successorSentences(job)]}</span>
      </p>
    </Card>
  );
}

/** Hook that reloads the page's data when the state changes, because its searches are polled rarely. */
function useRefreshOnChange(state: string | undefined): void {
  const last = useRef(state);
  useEffect(() => {
    if (last.current !== undefined && state !== undefined) revision.set(revision.value + 1);
    last.current = state;
  }, [state]);
}
