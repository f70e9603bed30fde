/** Shows the answer of `why` on the page of a task or job: what it waits for, and what ends that wait. */
import type { ComponentChildren } from 'preact';
import { path, post } from '../api.ts';
import type { Api, Whereabouts } from '../documents.ts';
import { link } from '../route.ts';
import { Action } from './action.tsx';
import { Requeue } from './rerun-actions.tsx';
import { Advice, Sentence } from './sentence.tsx';
import { Reschedule, StartNow } from './task-actions.tsx';
import { linksOf } from './task-phrases.ts';

/** The routes `why` and `workflow` scan the queues in Redis for messages, so they are polled rarely. */
export const SEARCH_EVERY_MS = 15_000;

interface ExplanationProps {
  readonly why: Whereabouts;
  readonly workflow?: Api<'WorkflowDocument'> | undefined;
  readonly noun?: 'task' | 'job';
}

/** Says where the task is and what it waits for. The header has its name and its outcome. */
export function Explanation({ why, workflow, noun = 'task' }: ExplanationProps) {
  const { task_id: id, task_name: name, summary, place, resumed_as, blocked_by, note } = why;
  if (place === 'ended' && resumed_as === null && blocked_by === undefined)
    return note === null || why.reason === 'stored' ? null : (
      <p class="explanation">
        <Advice>{note}</Advice>
      </p>
    );
  const text = summary.replace(`Task ${name === null ? id : `${name}[${id}]`}`, `This ${noun}`);
  const counts = why.counts.map((each) => ({ ...each, at: each.at + text.length - summary.length }));
  return (
    <p class="explanation">
      <Sentence links={linksOf(counts, { why, workflow })}>{text}</Sentence> {why.task_state === 'UNKNOWN' && note}{' '}
      {adviceOf(why)}
    </p>
  );
}

/** Returns the link that corresponds to the advice of `celeriac why`. */
function adviceOf(why: Whereabouts): ComponentChildren {
  const { task_id: id, waits_for: waitsFor, queue, worker, dead_letter, resumed_as } = why;
  if (why.will_be_discarded !== null || why.blocked_by !== undefined) return null;
  if (resumed_as !== null) return <a href={link('jobs', resumed_as)}>Open that job</a>;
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

/** Returns the actions that end the task's wait. @param why - read with `actions=true` */
export function remediesOf({ task_id: id, queue, actions = [] }: Whereabouts, on: string): ComponentChildren[] {
  if (actions.includes('requeue')) return [<Requeue id={id} on={on} />];
  if (queue === null) return [];
  if (actions.includes('resume-queue'))
    return [<Action label="Resume the queue" on={queue} run={() => post(path`cluster/queues/${queue}/resume`)} />];
  return actions.includes('reschedule')
    ? [StartNow, Reschedule].map((Move) => <Move tasks={[{ id, queue }]} on={on} />)
    : [];
}
