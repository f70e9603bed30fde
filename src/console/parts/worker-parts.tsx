/** Links and figures of workers, which several views show. */
import type { Worker } from '../documents.ts';
import { count } from '../format.ts';
import { link } from '../route.ts';
import { Count } from './count.tsx';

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

export function RunningCount({ worker: { name, running, concurrency } }: { worker: Worker }) {
  return (
    <>
      <Count of={running} href={link('running', { worker: name })} /> of{' '}
      {concurrency === null ? '?' : count(concurrency)}
    </>
  );
}

/** A worker accepts a task when it starts it, and counts from its own start. */
export function AcceptedCount({ worker: { name, accepted, processes } }: { worker: Worker }) {
  const since = processes[0]?.started ?? undefined;
  return <Count of={accepted} href={link('tasks', { step: 'STARTED', worker: name, since })} />;
}
