/** Links and figures of workers, which several views show. */
import type { Worker } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { link } from '../route.ts';
import { Count } from './count.tsx';
import type { Column } from './table.tsx';

/** Names the workers that no table lists, because they did not reply and are not yet known to be lost. */
export function SilentWorkers({ names }: { names: readonly string[] }) {
  if (names.length === 0) return null;
  return <p class="prose warn">No reply from {names.join(', ')}. Such a worker is busy, or has just died.</p>;
}

export function WorkerLink({ worker: { name, processes } }: { worker: Worker }) {
  return (
    <>
      <a href={link('tasks', { worker: name })}>{name}</a>{' '}
      {processes.length > 1 && (
        <a class="warn line" href={link('workers')}>
          {processes.length} workers have this name
        </a>
      )}
    </>
  );
}

/** The numbers of running and accepted tasks. They are left out for a lost worker. */
export const loadColumns: readonly Column<Worker>[] = [
  {
    title: 'Running',
    kind: 'number',
    cell: (worker) => worker.lost_since === null && <RunningCount worker={worker} />,
    sortBy: ({ running }) => running,
  },
  {
    title: 'Accepted',
    kind: 'number',
    cell: (worker) => worker.lost_since === null && <AcceptedCount worker={worker} />,
    sortBy: ({ accepted }) => accepted,
  },
];

function RunningCount({ worker: { name, running, concurrency } }: { worker: Worker }) {
  const tasks = <Count of={running} href={link('running', { worker: name })} />;
  if (concurrency !== null && running > concurrency) {
    return (
      <span title="Not every started task holds a slot. One that has returned counts until its result is stored.">
        {tasks} unfinished <span class="quiet line">{pluralize(concurrency, 'slot')}</span>
      </span>
    );
  }
  return (
    <>
      {tasks} of {concurrency === null ? '?' : count(concurrency)}
    </>
  );
}

/** A worker accepts a task when it starts it, and counts from its own start. */
function AcceptedCount({ worker: { name, accepted, processes } }: { worker: Worker }) {
  const since = processes[0]?.started ?? undefined;
  return <Count of={accepted} href={link('tasks', { step: 'STARTED', worker: name, since })} />;
}
