/**
 * Header that marks the rerun of a failed task, or the restart of a job. Such a call is never dropped as a duplicate
 * (worker/request/continuation.ts).
 */
export const RERUN_HEADER = 'celeriac_rerun';

export function isMarkedAsRerun(headers: Readonly<Record<string, unknown>>): boolean {
  return headers[RERUN_HEADER] === true;
}
