/** The states of a job's step. The console imports this file, so it must not need Node.js. */
export const STEP_STATES = ['running', 'completed', 'failed', 'paused', 'interrupted'] as const;
