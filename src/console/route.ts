/**
 * Hash-based routing. The view and its filters are stored in the URL fragment, such as `#/tasks/ID?state=failure`, so
 * the console works under any path prefix.
 */
import { query } from './api.ts';
import { Store } from './store.ts';

export interface Route {
  readonly view: string;
  /** Id of the selected item, such as a task or a queue. Empty in a list view. */
  readonly id: string;
  readonly params: Readonly<Record<string, string | undefined>>;
}

/** The period on which every view opens. */
export const DEFAULT_PERIOD = '1h';

/**
 * A list of the history opens on the default period if its address has no filter, and otherwise covers any time. This
 * value of `since` asks for any time without another filter.
 */
export const ANY_TIME = 'any';

const isHistory = (view: string, id: string): boolean => id === '' && (view === 'tasks' || view === 'errors');

function read(): Route {
  const [, view = '', id = '', search = ''] = /^#\/([^/?]*)\/?([^?]*)(.*)$/u.exec(location.hash) ?? [];
  const params: Record<string, string | undefined> = Object.fromEntries(new URLSearchParams(search));
  if (isHistory(view, id) && search === '') params['since'] = DEFAULT_PERIOD;
  if (params['since'] === ANY_TIME) params['since'] = undefined;
  return { view, id: safeDecode(id), params };
}

function safeDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export const route = new Store(read());
addEventListener('hashchange', () => route.set(read()));

/** Returns the address of a list view with filters, or of one item if `target` is its id. */
export function link(view: string, target: string | Route['params'] = {}, params: Route['params'] = {}): string {
  return typeof target === 'string'
    ? `#/${view}/${encodeURIComponent(target)}${query(params)}`
    : `#/${view}${query(target)}`;
}

/** Updates the given filters of the current view and resets pagination to the first page. */
export function setParams(changes: Route['params']): void {
  const { view, id, params } = route.value;
  const next: Record<string, string | undefined> = {
    ...params,
    cursor: undefined,
    ...(!('cursor' in changes) && { counted: undefined }),
    ...changes,
  };
  if (isHistory(view, id)) {
    // A search must not miss a task because of a period that the user has not chosen.
    if ('search' in changes && !location.hash.includes('?')) next['since'] = undefined;
    if (query(next) === '') next['since'] = ANY_TIME;
  }
  location.hash = id === '' ? link(view, next) : link(view, id, next);
}
