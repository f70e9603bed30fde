/** Buttons that rerun, revoke or start tasks: one, a selection, or all that match a filter. */
import { useEffect, useState } from 'preact/hooks';
import { path, post, preview, type ApiError, type Resource } from '../api.ts';
import type { ActionResult, Task } from '../documents.ts';
import { pluralize } from '../format.ts';
import { jsonBody } from '../json-body.ts';
import { Action, Check, detailsOf, forEach, Warning, type Values } from './action.tsx';
import { argumentsOf } from './task-link.tsx';

type TaskSelection = { readonly ids: readonly string[] } | { readonly filter: Values };

export const isRevocable = (state: string): boolean =>
  ['PENDING', 'RECEIVED', 'STARTED', 'RETRY', 'REJECTED', 'PAUSED'].includes(state);

/** Reruns one task, optionally with other arguments. */
export function Rerun({ task, on }: { task: Pick<Task, 'id' | 'args' | 'kwargs'>; on: string }) {
  const choice = { ids: [task.id] };
  return (
    <Action
      label="Run again"
      on={on}
      asks="The task runs again under its id. Leave the fields empty to keep its arguments."
      run={async (values) => post('history/rerun', jsonBody(choice, values))}
    >
      <RerunWarnings choice={choice} total={1} />
      {argumentsOf(task) !== '' && (
        <p>
          Its arguments: <code>{argumentsOf(task)}</code>
        </p>
      )}
      <label>
        Other positional arguments, as JSON
        <input name="args" placeholder="[1, 2]" spellcheck={false} />
      </label>
      <label>
        Keyword arguments to change, as JSON
        <input name="kwargs" placeholder={'{"to": "ann@example.com"}'} spellcheck={false} />
      </label>
    </Action>
  );
}

export function RerunMany({ choice, total, label }: { choice: TaskSelection; total: number; label: string }) {
  const on = pluralize(total, 'task');
  return (
    <Action
      label={label}
      on={on}
      asks="The tasks run again under their ids, with their arguments."
      run={() => post('history/rerun', choice)}
    >
      <RerunWarnings choice={choice} total={total} />
    </Action>
  );
}

/** Asks the manager how many of the tasks would run, and what a rerun would leave out or refuse. */
function RerunWarnings({ choice, total }: { choice: TaskSelection; total: number }) {
  const [dryRun, setDryRun] = useState<Resource<ActionResult>>({ data: undefined, error: undefined });
  useEffect(() => {
    preview<ActionResult>('history/rerun', { ...choice, dry_run: true }).then(
      (data) => setDryRun({ data, error: undefined }),
      (error: unknown) => setDryRun({ data: undefined, error: error as ApiError }),
    );
  }, []);
  const outcome = dryRun.data;
  // The manager checks only the first tasks of a long list.
  const checked = (outcome?.sent?.length ?? 0) + (outcome?.refused?.length ?? 0);
  return (
    <Check of={[dryRun]}>
      {outcome && (
        <>
          <p>
            <strong>
              {checked > 0 && checked < total && `Of the first ${checked}: `}
              {outcome.message}
            </strong>
          </p>
          {detailsOf(outcome).map((text) => (
            <Warning>{text}</Warning>
          ))}
        </>
      )}
    </Check>
  );
}

const REVOKE_TEXT = 'Revoked tasks do not start. This cannot be undone.';

export function Revoke({ choice, on, label = 'Revoke' }: { choice: TaskSelection; on: string; label?: string }) {
  return (
    <Action
      label={label}
      on={on}
      isDangerous
      asks={`${REVOKE_TEXT} Running tasks continue, unless you terminate them.`}
      run={({ terminate }) => post('history/revoke', { ...choice, terminate: terminate !== undefined })}
    >
      <label class="check">
        <input type="checkbox" name="terminate" /> Also terminate running tasks
      </label>
    </Action>
  );
}

/** Gives up a task whose worker died with it. */
export function RevokeLost({ id, on }: { id: string; on: string }) {
  const asks = 'The task ends as revoked, and cannot be run again. If it is a part of a chord, its chord fails.';
  return <Action label="Revoke" on={on} isDangerous asks={asks} run={() => post('history/revoke', { ids: [id] })} />;
}

/** Revokes tasks that wait, which the history may not know. */
export function RevokeWaiting({ tasks, on }: { tasks: readonly { id: string; queue: string | null }[]; on: string }) {
  // With a queue, the manager searches only that one for the messages.
  const [queue, other] = new Set(tasks.map((task) => task.queue));
  const body = { ids: tasks.map(({ id }) => id), ...(queue && other === undefined && { queue }) };
  return <Action label="Revoke" on={on} isDangerous asks={REVOKE_TEXT} run={() => post('waiting/revoke', body)} />;
}

export function StartNow({ tasks, on }: { tasks: readonly { id: string; queue: string }[]; on: string }) {
  return (
    <Action
      label="Run now"
      on={on}
      asks="A task that is run now no longer waits for its scheduled time. Its limits still apply."
      run={() =>
        forEach(
          tasks,
          ({ id, queue }) => post(path`waiting/${id}/start`, { queue }),
          (succeeded) => `${pluralize(succeeded, 'task')} released to run now.`,
        )
      }
    />
  );
}
