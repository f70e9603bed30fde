/** Settings for routing, sending, acknowledging and limiting tasks. */

import {
  amount,
  anything,
  count,
  dict,
  amountOrInfinity,
  flag,
  name,
  nullable,
  queues,
  routes,
  serializer,
  text,
} from '../kinds.ts';
import { INERT, optional, row, SECONDS } from '../row.ts';

export const TASKS = {
  task_default_queue: row(
    name,
    'celery',
    'Queue for tasks that do not specify one. Also the default exchange and routing key.',
  ),
  task_default_exchange: optional(name, 'Exchange of the default queue; null: task_default_queue.'),
  task_default_exchange_type: row(name, 'direct', 'Type of the default exchange.'),
  task_default_routing_key: optional(name, 'Routing key of the default queue; null: task_default_queue.'),
  task_default_queue_type: row(text, 'classic', 'AMQP queue type.', INERT),
  task_create_missing_queue_type: row(text, 'classic', 'AMQP queue type.', INERT),
  task_create_missing_queues: row(
    flag,
    true,
    'Create queues that are used but not configured, each with an exchange and a routing key of its name.',
  ),
  task_create_missing_queue_exchange_type: optional(
    name,
    'Exchange type of automatically created queues; null: direct.',
  ),
  task_queues: optional(
    queues,
    'Queues to consume and to send to: a dict by name, or a list of names, queue objects and `new Broadcast(name)`; null: the default queue.',
  ),
  task_routes: optional(routes, 'Routes tasks to queues by name, glob or regular expression, or with a function.'),
  task_queue_max_priority: optional(count(), 'AMQP queue argument.', INERT),
  task_default_priority: optional(
    count(),
    'Priority for tasks that do not specify one, 0 to 9. With Redis, 0 is the highest.',
  ),
  task_inherit_parent_priority: row(flag, false, 'Tasks inherit the priority of the task that sends them.'),
  task_default_delivery_mode: row(anything, 2, 'delivery_mode in the message. It makes no difference in Redis.'),
  task_serializer: row(serializer, 'json', 'Serializer for task arguments.'),
  task_compression: optional(name, 'Compression of messages: gzip, zlib, zstd or brotli.'),
  task_repr_maxlevels: row(
    nullable(count()),
    3,
    'How many levels of the arguments are printed into a message (argsrepr, kwargsrepr); 0 or null: all.',
  ),
  task_protocol: row(
    count(1),
    2,
    'Version of the message protocol. celeriac always sends version 2, which every Celery since 3.1.25 reads, and reads both.',
    INERT,
  ),
  task_publish_retry: row(flag, true, 'Clients retry sending if the broker is unavailable. Workers always retry.'),
  task_publish_retry_policy: row(
    dict,
    { max_retries: 3, interval_start: 0, interval_max: 1, interval_step: 0.2 },
    'How many times a client retries sending, and with which delays in seconds, before the call fails. max_retries null or omitted: no limit.',
    {
      options: {
        max_retries: nullable(amountOrInfinity),
        interval_start: amount,
        interval_step: amount,
        interval_max: amount,
        retry_errors: null,
        timeout: null,
      },
    },
  ),
  task_acks_late: row(
    flag,
    false,
    'Acknowledge a task after its run, not before. If its worker dies, the task runs again.',
  ),
  task_acks_on_failure_or_timeout: row(
    flag,
    true,
    'Tasks that acknowledge late are also acknowledged if they failed or reached their time limit.',
  ),
  task_acks_on_failure: optional(
    flag,
    'Like task_acks_on_failure_or_timeout, but only for failures; null: use that setting.',
  ),
  task_acks_on_timeout: optional(
    flag,
    'Like task_acks_on_failure_or_timeout, but only for time limits; null: use that setting.',
  ),
  task_reject_on_worker_lost: optional(
    flag,
    'Requeue a task if its process dies. Applies to tasks that acknowledge late.',
  ),
  task_retry_on_worker_lost: row(
    flag,
    false,
    'If the process of a task dies, retry the task after its default_retry_delay, up to its max_retries. Also for tasks that acknowledge early.',
  ),
  task_dead_letter_queue: optional(
    name,
    'Keep permanently failed tasks, with their error. `celeriac dead-letter` lists them under this name and can send them again; null: do not keep them.',
  ),
  task_dead_letter_routing_key: optional(
    text,
    'celeriac does not store dead letters in a queue, so it needs no routing key.',
    INERT,
  ),
  task_ignore_result: row(flag, false, 'Do not store results.'),
  task_store_errors_even_if_ignored: row(flag, false, 'Store errors also for tasks whose results are ignored.'),
  task_track_started: row(flag, false, 'Store the state STARTED when a task begins.'),
  task_time_limit: optional(amount, 'Hard time limit: a task that runs longer is terminated.', {
    ...SECONDS,
    flag: 'worker --time-limit',
  }),
  task_soft_time_limit: optional(amount, 'Soft time limit: a task that takes longer is asked to stop.', {
    ...SECONDS,
    flag: 'worker --soft-time-limit',
  }),
  task_default_rate_limit: optional(anything, 'Rate limit for tasks that do not specify one, such as "10/m".'),
  task_annotations: optional(
    anything,
    'Task options by name of the task, or "*" for all. They replace the task\'s own.',
  ),
  task_send_sent_event: row(flag, false, 'Clients send task-sent events.'),
  task_remote_tracebacks: row(flag, false, 'Add the remote traceback to the stack of an error that `get()` throws.'),
  task_always_eager: row(flag, false, '`delay` and `applyAsync` run the task immediately in the same process.'),
  task_eager_propagates: row(
    flag,
    false,
    'With task_always_eager, `delay` and `applyAsync` throw the error of the task.',
  ),
  task_store_eager_result: row(flag, false, 'Store the results of tasks that run with task_always_eager.'),
  task_allow_error_cb_on_chord_header: row(
    flag,
    false,
    'Error callbacks of a chord also apply to the tasks of its header.',
  ),
} as const;
