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
