/** Buttons that revoke or reschedule tasks: one, a selection, or all that match a filter. */
import { path, post } from '../api.ts';
import type { Api } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { link } from '../route.ts';
import { Action, forEach, linked, type Outcome, type Values } from './action.tsx';
import { linkToTasks } from './count.tsx';
import type { Phrase } from './sentence.tsx';

export type TaskSelection = { readonly ids: readonly string[] } | { readonly filter: Values };

export const idsOf = (tasks: readonly { id: string }[] = []): string[] => tasks.map(({ id }) => id);

export const linkToChoice = (choice: TaskSelection): string =>
  'ids' in choice ? linkToTasks(choice.ids) : link('tasks', choice.filter);

/** True for the states of a task that is running or may still run. */
export const isOpen = (state: string): boolean =>
  ['PENDING', 'RECEIVED', 'STARTED', 'RETRY', 'REJECTED', 'PAUSED'].includes(state);

const TIME_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone;
const REVOKE_TEXT = 'Revoked tasks do not start. This cannot be undone.';

const phraseOfRunning = (ids: readonly string[] = []): Phrase => ({
  text: pluralize(ids.length, 'task'),
  href: linkToTasks(ids),
});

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
        return linked({ ...result, links: [phraseOfRunning(result.running)] }, linkToTasks(result.ids));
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
  const revoke = async (): Promise<Outcome> => linked(await post('history/revoke', { ids: [id] }), linkToTasks([id]));
  return <Action label="Revoke" on={on} isDangerous asks={asks} run={revoke} />;
}

/** Revokes tasks that wait, which the history may not know. */
export function RevokeWaiting({ tasks, on }: { tasks: readonly { id: string; queue: string | null }[]; on: string }) {
  // With a queue, the manager searches only that one for the messages.
  const [queue, other] = new Set(tasks.map((task) => task.queue));
  const ids = [...new Set(idsOf(tasks))];
  const revoke = async (): Promise<Outcome> => {
    const body = { ids, ...(queue && other === undefined && { queue }) };
    const { message, not_found, running } = await post<Api<'RevokeWaitingResult'>>('waiting/revoke', body);
    const others = not_found.filter((id) => !running?.includes(id));
    const links = [phraseOfRunning(running), { text: `${count(others.length)} of them`, href: linkToTasks(others) }];
    return linked({ message, links }, linkToTasks(ids));
  };
  return <Action label="Revoke" on={on} href={linkToTasks(ids)} isDangerous asks={REVOKE_TEXT} run={revoke} />;
}

interface ParkedProps {
  readonly tasks: readonly { id: string; queue: string }[];
  readonly on: string;
}

function move(tasks: ParkedProps['tasks'], to: { eta: string } | { countdown: 0 }, done: string): Promise<Outcome> {
  return forEach(tasks, ({ id, queue }) => post(path`waiting/${id}/reschedule`, { ...to, queue }), {
    noun: 'task',
    done,
    linkTo: (moved) => linkToTasks(idsOf(moved)),
  });
}

export function StartNow({ tasks, on }: ParkedProps) {
  return (
    <Action
      label="Run now"
      on={on}
      href={linkToTasks(idsOf(tasks))}
      asks="A task that is run now no longer waits for its scheduled time. Its limits still apply."
      run={() => move(tasks, { countdown: 0 }, 'released to run now')}
    />
  );
}

export function Reschedule({ tasks, on }: ParkedProps) {
  return (
    <Action
      label="Reschedule"
      on={on}
      href={linkToTasks(idsOf(tasks))}
      asks="A rescheduled task keeps its id and its arguments. If the new time has passed, it runs now."
      run={({ time = '' }) => move(tasks, { eta: new Date(time).toISOString() }, 'rescheduled')}
    >
      <label>
        New time, in {TIME_ZONE}
        <input name="time" type="datetime-local" required max="9999-01-01T00:00" />
      </label>
    </Action>
  );
}
