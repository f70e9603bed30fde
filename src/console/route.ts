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

function read(): Route {
  const [, view = '', id = '', search = ''] = /^#\/([^/?]*)\/?([^?]*)(.*)$/u.exec(location.hash) ?? [];
  return { view, id: safeDecode(id), params: Object.fromEntries(new URLSearchParams(search)) };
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
  const next = { ...params, cursor: undefined, ...(!('cursor' in changes) && { counted: undefined }), ...changes };
  location.hash = id === '' ? link(view, next) : link(view, id, next);
}
