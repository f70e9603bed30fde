/** Buttons that rerun, revoke or start tasks: one, a selection, or all that match a filter. */
import { useEffect, useState } from 'preact/hooks';
import { path, post, preview, type ApiError, type Resource } from '../api.ts';
import type { ActionResult, Api, Task } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { jsonBody } from '../json-body.ts';
import { link } from '../route.ts';
import { Action, Check, detailsOf, forEach, linked, Warning, type Outcome, type Values } from './action.tsx';
import { linkToTasks } from './count.tsx';
import { Sentence } from './sentence.tsx';
import { argumentsOf } from './task-link.tsx';

type TaskSelection = { readonly ids: readonly string[] } | { readonly filter: Values };

const idsOf = (tasks: readonly { id: string }[] = []): string[] => tasks.map(({ id }) => id);

const linkToChoice = (choice: TaskSelection): string =>
  'ids' in choice ? linkToTasks(choice.ids) : link('tasks', choice.filter);

/** Links the numbers of the tasks that were sent again, and of those that were refused. */
function withRerunLinks(result: ActionResult): Outcome {
  const refused = idsOf(result.refused);
  const links = [{ text: `${count(refused.length)} refused`, href: linkToTasks(refused) }];
  return linked({ ...result, links }, linkToTasks(idsOf(result.sent)));
}

const rerun = (body: object | string): Promise<Outcome> =>
  post<ActionResult>('history/rerun', body).then(withRerunLinks);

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
      run={async (values) => rerun(jsonBody(choice, values))}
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
      href={linkToChoice(choice)}
      asks="The tasks run again under their ids, with their arguments."
      run={() => rerun(choice)}
    >
      <RerunWarnings choice={choice} total={total} />
    </Action>
  );
}

/** Takes a task's message from a dead worker. The task may never have started, and may not be due yet. */
export function Requeue({ id, on }: { id: string; on: string }) {
  const choice = { ids: [id] };
  return (
    <Action
      label="Return to its queue"
      on={on}
      asks="The task's message returns to its queue now, without waiting for a worker to recover it."
      run={() => rerun(choice)}
    >
      <RerunWarnings choice={choice} total={1} />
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
  const outcome = dryRun.data && withRerunLinks(dryRun.data);
  // The manager checks only the first tasks of a long list.
  const checked = [...idsOf(outcome?.sent), ...idsOf(outcome?.refused)];
  return (
    <Check of={[dryRun]}>
      {outcome && (
        <>
          <p>
            <strong>
              {checked.length > 0 && checked.length < total && (
                <>
                  Of the first <a href={linkToTasks(checked)}>{count(checked.length)}</a>:{' '}
                </>
              )}
              <Sentence links={outcome.links}>{outcome.message}</Sentence>
            </strong>
          </p>
          {detailsOf(outcome).map((detail) => (
            <Warning>{detail}</Warning>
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
      href={linkToChoice(choice)}
      isDangerous
      asks={`${REVOKE_TEXT} Running tasks continue, unless you terminate them.`}
      run={async ({ terminate }) => {
        const result = await post<Api<'RevokeResult'>>('history/revoke', {
          ...choice,
          terminate: terminate !== undefined,
        });
        return linked(result, linkToTasks(result.ids));
      }}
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
  const ids = [...new Set(idsOf(tasks))];
  const revoke = async (): Promise<Outcome> => {
    const body = { ids, ...(queue && other === undefined && { queue }) };
    const { message, not_found: others } = await post<ActionResult & { not_found: string[] }>('waiting/revoke', body);
    const links = [{ text: `${count(others.length)} of them`, href: linkToTasks(others) }];
    return linked({ message, links }, linkToTasks(ids));
  };
  return <Action label="Revoke" on={on} href={linkToTasks(ids)} isDangerous asks={REVOKE_TEXT} run={revoke} />;
}

export function StartNow({ tasks, on }: { tasks: readonly { id: string; queue: string }[]; on: string }) {
  return (
    <Action
      label="Run now"
      on={on}
      href={linkToTasks(idsOf(tasks))}
      asks="A task that is run now no longer waits for its scheduled time. Its limits still apply."
      run={() =>
        forEach(tasks, ({ id, queue }) => post(path`waiting/${id}/start`, { queue }), {
          noun: 'task',
          done: 'released to run now',
          linkTo: (released) => linkToTasks(idsOf(released)),
        })
      }
    />
  );
}
