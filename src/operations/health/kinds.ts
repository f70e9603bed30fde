/** The kinds and severities of conditions. The console's types depend on this file, so it imports nothing. */

/**
 * - `critical`: work has stopped or is being lost
 * - `warning`: work is late, fails in part, or is at risk
 * - `info`: worth knowing, but not an incident
 */
export const SEVERITIES = ['critical', 'warning', 'info'] as const;

export const CONDITION_KINDS = [
  // The subject is `broker` or `results`.
  'redis-full',
  'redis-nearly-full',
  'redis-refuses-writes',
  'redis-evicts',
  // The subject is a queue.
  'unconsumed-queue',
  'stalled-queue',
  'growing-queue',
  // The subject is a task name.
  'failing-task',
  'retrying-task',
  'slow-task',
  'dropped-task',
  'unstored-result',
  'blocked-call',
  // The subject is a worker.
  'lost-worker',
  'crashing-worker',
  'failing-worker',
  'blocked-worker',
  'no-events',
  'wrong-clock',
  // The subject is a periodic task.
  'overdue-schedule',
  'failed-schedule',
  'duplicated-schedule',
  // The subject is the id of a lost part, or of the chord's group if no part is known.
  'hung-chord',
  // The subject is the check that has no result.
  'unknown',
  // These have no subject.
  'no-workers',
  'no-beat',
  'missing-results',
  'abandoned-tasks',
  'visibility-timeout',
  'dead-letters',
  'other',
] as const;

export type Severity = (typeof SEVERITIES)[number];
export type ConditionKind = (typeof CONDITION_KINDS)[number];
