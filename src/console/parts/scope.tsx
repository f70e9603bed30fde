/** Shows a task's scope, which is its values for `celeriac_scope_headers`, and lets an operator enter one. */
import type { Task } from '../documents.ts';
import type { Values } from './action.tsx';

const PREFIX = 'scope:';

export function Scope({ of: scope = {} }: { of: Task['scope'] }) {
  return Object.entries(scope).map(([name, value]) => (
    <>
      <span class="scope">
        {name}: {value}
      </span>{' '}
    </>
  ));
}

export function ScopeFields(props: {
  names: readonly string[];
  isRequired: boolean;
  onInput?: (values: Values) => void;
}) {
  const { names, isRequired, onInput } = props;
  return names.map((name) => (
    <label>
      Scope header {name}
      <input
        name={PREFIX + name}
        required={isRequired}
        placeholder={'acme, 42, "42" as text, or null for none'}
        autocomplete="off"
        spellcheck={false}
        onInput={({ currentTarget: { form } }) =>
          onInput?.(Object.fromEntries(new FormData(form ?? undefined)) as Values)
        }
      />
    </label>
  ));
}

/** Returns the scope in a dialog's values, or undefined if none was entered. */
export function enteredScope(values: Values): Record<string, unknown> | undefined {
  const headers = Object.entries(values).flatMap(([field, text = '']) =>
    field.startsWith(PREFIX) && text.trim() !== '' ? [[field.slice(PREFIX.length), valueOf(text.trim())] as const] : [],
  );
  return headers.length === 0 ? undefined : Object.fromEntries(headers);
}

/** Reads JSON only if nothing is lost, so that ids such as `1e3` or one of 20 digits stay as they were typed. */
function valueOf(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value) === text ? value : text;
  } catch {
    return text;
  }
}
