/** The names of the tasks that every app has. */

/** Sends a value to a job. Python has no such task. */
export const SEND_TO_JOB = 'celeriac.send_to_job';

export function isBuiltinTask(name: string): boolean {
  return name.startsWith('celery.') || name === SEND_TO_JOB;
}
