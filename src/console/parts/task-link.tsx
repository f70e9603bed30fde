import { shortId } from '../format.ts';
import { link } from '../route.ts';

interface Named {
  readonly id: string;
  readonly name: string | null;
}

/** Names a task in the title of a dialog, and for screen readers. */
export const labelOfTask = ({ id, name }: Named): string => `${name ?? 'task'} ${shortId(id)}`;

export function TaskLink({ id, name, isJob = false }: { id: string; name?: string | null; isJob?: boolean }) {
  return (
    <a href={link(isJob ? 'jobs' : 'tasks', id)}>
      {name ?? (isJob ? 'job' : 'task')} <span class="id">{shortId(id)}</span>
    </a>
  );
}

/** True if the recorded positional or keyword arguments are known to be empty. */
export const isEmpty = (text: string | null): boolean => text === '()' || text === '[]' || text === '{}';

/** Returns a call's arguments as one line, without the empty parts. */
export const argumentsOf = ({ args, kwargs }: { args: string | null; kwargs: string | null }): string =>
  [args, kwargs].filter((text) => text !== null && !isEmpty(text)).join(' ');
