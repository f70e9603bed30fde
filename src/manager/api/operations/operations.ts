/** The list of all routes of the API, in the order of the OpenAPI document. */
import { DEAD_LETTER_OPERATIONS } from './dead-letters.ts';
import { HISTORY_OPERATIONS } from './history.ts';
import { INCIDENT_OPERATIONS } from './incidents.ts';
import { JOB_STEP_OPERATIONS } from './job-steps.ts';
import { JOB_OPERATIONS } from './jobs.ts';
import { LIMIT_OPERATIONS } from './limits.ts';
import { MONITORING_OPERATIONS } from './monitoring.ts';
import type { Operation } from './operation.ts';
import { QUEUE_OPERATIONS } from './queues.ts';
import { SCHEDULE_OPERATIONS } from './schedules.ts';
import { STATISTICS_OPERATIONS } from './statistics.ts';
import { SYSTEM_OPERATIONS } from './system.ts';
import { WAITING_OPERATIONS } from './waiting.ts';
import { WARNING_OPERATIONS } from './warnings.ts';
import { WORKER_OPERATIONS } from './workers.ts';

export const OPERATIONS: readonly Operation[] = [
  ...JOB_OPERATIONS,
  ...JOB_STEP_OPERATIONS,
  ...SYSTEM_OPERATIONS,
  ...HISTORY_OPERATIONS,
  ...STATISTICS_OPERATIONS,
  ...INCIDENT_OPERATIONS,
  ...WAITING_OPERATIONS,
  ...QUEUE_OPERATIONS,
  ...LIMIT_OPERATIONS,
  ...WORKER_OPERATIONS,
  ...WARNING_OPERATIONS,
  ...DEAD_LETTER_OPERATIONS,
  ...SCHEDULE_OPERATIONS,
  ...MONITORING_OPERATIONS,
];
