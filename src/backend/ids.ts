import { BackendError } from '../errors.ts';

/**
 * Validates a task or group id. Celery also rejects empty ids, because all tasks without an id would share one
 * result. @throws BackendError
 */
export function checkedId(id: string, what: 'task' | 'group'): string {
  // Ids come from messages, so check the type at runtime. Otherwise a null would become the id "null".
  if (typeof id !== 'string' || id === '') throw new BackendError(`the ${what} id must be a non-empty string`);
  return id;
}
