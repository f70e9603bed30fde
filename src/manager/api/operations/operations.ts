/** The list of all routes of the API, in the order of the OpenAPI document. */
import { QUEUE_AND_WORKER_OPERATIONS } from './queues-and-workers.ts';
import { DEAD_LETTER_OPERATIONS } from './dead-letters.ts';
import { HISTORY_OPERATIONS } from './history.ts';
import { JOB_OPERATIONS } from './jobs.ts';
import { MONITORING_OPERATIONS } from './monitoring.ts';
import type { Operation } from './operation.ts';
import { SCHEDULE_OPERATIONS } from './schedules.ts';
import { SYSTEM_OPERATIONS } from './system.ts';

export const OPERATIONS: readonly Operation[] = [
  ...JOB_OPERATIONS,
  ...SYSTEM_OPERATIONS,
  ...HISTORY_OPERATIONS,
  ...QUEUE_AND_WORKER_OPERATIONS,
  ...DEAD_LETTER_OPERATIONS,
  ...SCHEDULE_OPERATIONS,
  ...MONITORING_OPERATIONS,
];
