/** The locations of a task that `app.why(id)` can report. */
export const TASK_PLACES = [
  'queued',
  'scheduled',
  'limited',
  'reserved',
  'running',
  'paused',
  'dead-letter',
  'ended',
  'unknown',
] as const;

/** The states of a task that `app.control.listWaiting()` can report. */
export const WAITING_STATES = ['queued', 'scheduled', 'limited', 'reserved'] as const;
