/** A job's whole life under each setting that changes what a run stores, or when it acknowledges its message. */
import { useRedis } from '../../../support/fixture.ts';
import { describeJobLife, type Variant } from '../../../support/job-stages.ts';

const server = useRedis();

const VARIANTS: Variant[] = [
  {},
  { settings: { task_ignore_result: true }, pool: 'prefork' },
  { settings: { task_ignore_result: true, task_store_errors_even_if_ignored: true } },
  { taskOptions: { ignoreResult: true, acksLate: false } },
  { taskOptions: { ignoreResult: true }, pool: 'prefork' },
  { callOptions: { ignoreResult: true } },
  { callOptions: { ignoreResult: true }, pool: 'prefork' },
  { settings: { task_track_started: true, result_extended: true, result_expires: null } },
  { settings: { result_serializer: 'msgpack', accept_content: ['json', 'msgpack'], result_compression: 'gzip' } },
  { settings: { task_acks_late: true, task_reject_on_worker_lost: true } },
  { taskOptions: { acksLate: false } },
];

for (const variant of VARIANTS) describeJobLife(server, variant);
