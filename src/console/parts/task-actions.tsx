/** Buttons that rerun or revoke one task, or all tasks that match a filter. */
import { post } from '../api.ts';
import type { ActionResult } from '../documents.ts';
import { Action, type Values } from './action.tsx';

type TaskSelection = { readonly ids: readonly string[] } | { readonly filter: Values };

export const isFinalState = (state: string): boolean => ['SUCCESS', 'FAILURE', 'REVOKED'].includes(state);

export function Rerun({ id, on }: { id: string; on: string }) {
  return (
    <Action
      label="Run again"
      on={on}
      asks="The task runs again under its id. Leave the fields empty to keep its arguments."
      run={(values) => rerun(id, values)}
    >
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

/**
 * Reruns a task with the arguments that the user typed. The input is inserted into the request body verbatim, because a
 * round trip through `JSON.parse` would round large integers.
 */
async function rerun(id: string, values: Values): Promise<ActionResult> {
  const members = Object.entries(values).flatMap(([name, text = '']) => {
    if (text.trim() === '') return [];
    try {
      JSON.parse(text);
    } catch {
      throw new Error(`Nothing was sent: ${name} is not JSON.`);
    }
    return `"${name}": ${text}`;
  });
  return post('history/rerun', `{${[`"ids": ${JSON.stringify([id])}`, ...members].join(', ')}}`);
}

export function Revoke({ choice, on, label = 'Revoke' }: { choice: TaskSelection; on: string; label?: string }) {
  return (
    <Action
      label={label}
      on={on}
      isDangerous
      asks="Revoked tasks do not start. This cannot be undone."
      run={({ terminate }) => post('history/revoke', { ...choice, terminate: terminate !== undefined })}
    >
      <label class="check">
        <input type="checkbox" name="terminate" /> Also terminate running tasks
      </label>
    </Action>
  );
}
