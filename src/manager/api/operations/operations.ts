/** The list of all operator routes: history, queues and workers, dead letters, and schedules. */
import { QUEUE_AND_WORKER_OPERATIONS } from './queues-and-workers.ts';
import { DEAD_LETTER_OPERATIONS } from './dead-letters.ts';
import { HISTORY_OPERATIONS } from './history.ts';
import type { Operation } from './operation.ts';
import { SCHEDULE_OPERATIONS } from './schedules.ts';

export const OPERATIONS: readonly Operation[] = [
  ...HISTORY_OPERATIONS,
  ...QUEUE_AND_WORKER_OPERATIONS,
  ...DEAD_LETTER_OPERATIONS,
  ...SCHEDULE_OPERATIONS,
];
