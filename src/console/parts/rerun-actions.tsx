/** Buttons that run failed or lost tasks again: one, a selection, or all that match a filter. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { post, preview, type ApiError, type Resource } from '../api.ts';
import type { ActionResult, Task } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { jsonBody } from '../json-body.ts';
import { link } from '../route.ts';
import { Action, Check, detailsOf, linked, Warning, type Outcome } from './action.tsx';
import { linkToTasks } from './count.tsx';
import { enteredScope, ScopeFields } from './scope.tsx';
import { Sentence } from './sentence.tsx';
import { idsOf, linkToChoice, type TaskSelection } from './task-actions.tsx';
import { argumentsOf } from './task-link.tsx';

/** The manager asks all workers about each lost task, which takes seconds. So one request has only this many. */
const LOST_PER_REQUEST = 3;
/** A dry run checks several lost tasks at once, so it can have more. */
const MAX_LOST_CHECKED = 50;

const TYPING_PAUSE_MS = 400;

const MANY_TEXT = 'The tasks run again from their start, under their ids and with their arguments.';

/** Links the numbers of the tasks that were sent again, and of those that were refused. */
function withLinks(result: ActionResult): Outcome {
  const refused = idsOf(result.refused);
  const links = [{ text: `${count(refused.length)} refused`, href: linkToTasks(refused) }];
  return linked({ ...result, links }, linkToTasks(idsOf(result.sent)));
}

const rerun = (body: object | string): Promise<Outcome> => post<ActionResult>('history/rerun', body).then(withLinks);

/** Reruns selected rows. If a request fails, its tasks are reported and the other requests are still sent. */
export function RerunSelected(props: { tasks: readonly Pick<Task, 'id' | 'state'>[]; label?: string }) {
  const { tasks, label = 'Run again' } = props;
  const allLost = idsOf(tasks.filter(({ state }) => state === 'LOST'));
  const allFailed = idsOf(tasks.filter(({ state }) => state !== 'LOST'));
  const checked = { ids: [...allLost.slice(0, MAX_LOST_CHECKED), ...allFailed] };
  const run = async (): Promise<Outcome> => {
    // The manager leaves out a task whose sender runs again, but only if it sees both in one request. So before the
    // selection is split into several requests, one dry run finds those tasks.
    const isSplit = allLost.length > LOST_PER_REQUEST;
    const dryRun = isSplit ? await preview<ActionResult>('history/rerun', { ...checked, dry_run: true }) : undefined;
    const refused = (dryRun?.refused ?? []).filter(({ reason }) => reason.includes(' cannot run again with others: '));
    const isLeft = (id: string): boolean => !refused.some((each) => each.id === id);
    const lost = allLost.filter(isLeft);
    const first = [...allFailed.filter(isLeft), ...lost.slice(0, LOST_PER_REQUEST)];
    const { sent = [], refused: others = [] } = first.length === 0 ? {} : await rerun({ ids: first });
    refused.push(...others);
    for (let at = LOST_PER_REQUEST; at < lost.length; at += LOST_PER_REQUEST) {
      const ids = lost.slice(at, at + LOST_PER_REQUEST);
      const result = await rerun({ ids }).catch((error: unknown): Partial<Outcome> => {
        return { refused: ids.map((id) => ({ id, reason: (error as Error).message })) };
      });
      sent.push(...(result.sent ?? []));
      refused.push(...(result.refused ?? []));
    }
    const rest = refused.length === 0 ? '' : `, ${count(refused.length)} refused`;
    return withLinks({ message: `${pluralize(sent.length, 'task')} sent again${rest}.`, sent, refused });
  };
  return (
    <Action
      label={label}
      on={pluralize(tasks.length, 'task')}
      href={linkToTasks(idsOf(tasks))}
      asks={MANY_TEXT}
      run={run}
    >
      <RerunWarnings choice={checked} total={tasks.length} />
    </Action>
  );
}

/** Reruns one task, optionally with other arguments. */
export function Rerun({ task, on }: { task: Pick<Task, 'id' | 'args' | 'kwargs'>; on: string }) {
  const choice = { ids: [task.id] };
  const text = argumentsOf(task) !== '' && <code>{argumentsOf(task)}</code>;
  return (
    <Action
      label="Run again"
      on={on}
      asks="The task runs again from its start, under its id."
      run={async ({ args, kwargs, ...others }) =>
        rerun(jsonBody({ ...choice, scope: enteredScope(others) }, { args, kwargs }))
      }
    >
      <RerunWarnings choice={choice} total={1} takesScope>
        <p>Leave the fields empty to keep its arguments{text ? <>: {text}</> : '.'}</p>
        <label>
          Other positional arguments, as JSON
          <input name="args" placeholder="[1, 2]" spellcheck={false} />
        </label>
        <label>
          Keyword arguments to change, as JSON
          <input name="kwargs" placeholder={'{"to": "ann@example.com"}'} spellcheck={false} />
        </label>
      </RerunWarnings>
    </Action>
  );
}

/**
 * Reruns the failures that match a filter. A job cannot be rerun, so a link leads to the list that has its actions.
 * @param props.jobs - the number of jobs among the total
 * @param props.name - the task's name, if all have the same
 */
export function RerunAll(props: { choice: TaskSelection; total: number; jobs: number; name?: string | undefined }) {
  const { choice, total, jobs, name } = props;
  const on = pluralize(total, 'task');
  return (
    <>
      {jobs > 0 && (
        <a href={link('jobs', { status: 'failed', task_name: name, continued: 'false' })}>Open failed jobs</a>
      )}{' '}
      {jobs < total && (
        <Action label="Run all again" on={on} href={linkToChoice(choice)} asks={MANY_TEXT} run={() => rerun(choice)}>
          <RerunWarnings choice={choice} total={total} />
        </Action>
      )}
    </>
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

interface RerunWarningsProps {
  readonly choice: TaskSelection;
  readonly total: number;
  /** The dialog's fields. They are left out if no task would run. */
  readonly children?: ComponentChildren;
  /** If true, the dialog asks for a scope that the task needs. Several tasks may each need another one. */
  readonly takesScope?: boolean;
}

/** Asks the manager how many of the tasks would run, and what a rerun would leave out or refuse. */
function RerunWarnings({ choice, total, children, takesScope = false }: RerunWarningsProps) {
  const [scope, setScope] = useState<object>();
  const dryRun = useDryRun(choice, scope);
  const scopeNames = useRef<string[] | undefined>(undefined);
  if (takesScope) scopeNames.current ??= dryRun.data?.refused?.[0]?.needs_scope;
  const outcome = dryRun.data && withLinks(dryRun.data);
  // The manager checks only some tasks of a long list.
  const checked = [...idsOf(outcome?.sent), ...idsOf(outcome?.refused)];
  const isPartial = checked.length > 0 && checked.length < total;
  const isRefused = outcome?.sent?.length === 0 && checked.length >= total;
  return (
    <>
      <ScopeFields names={scopeNames.current ?? []} isRequired onInput={(values) => setScope(enteredScope(values))} />
      <Check of={[dryRun]} isRefused={isRefused}>
        {outcome && (
          <>
            {isPartial && (
              <Warning>
                Only <a href={linkToTasks(checked)}>{count(checked.length)}</a> of the tasks were checked. The others
                are sent too, and may have other consequences. To check them all, select fewer.
              </Warning>
            )}
            <p>
              <strong>
                <Sentence links={outcome.links}>{outcome.message}</Sentence>
              </strong>
            </p>
            {detailsOf(outcome).map((detail) => (
              <Warning>{detail}</Warning>
            ))}
          </>
        )}
      </Check>
      {(!isRefused || scopeNames.current !== undefined) && children}
    </>
  );
}

/** Hook that checks a rerun, and checks it again for each new scope. It never returns the result for an earlier one. */
function useDryRun(choice: TaskSelection, scope: object | undefined): Resource<ActionResult> {
  const [latest, setLatest] = useState<Partial<Resource<ActionResult>> & { scope?: object | undefined }>({});
  useEffect(() => {
    let isCurrent = true;
    const check = (): void =>
      void preview<ActionResult>('history/rerun', { ...choice, scope, dry_run: true }).then(
        (data) => isCurrent && setLatest({ scope, data }),
        (error: unknown) => isCurrent && setLatest({ scope, error: error as ApiError }),
      );
    const timer = setTimeout(check, scope === undefined ? 0 : TYPING_PAUSE_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [scope]);
  const { data, error } = latest.scope === scope ? latest : {};
  return { data, error };
}
