/** Worker settings that also exist in Celery. */

import { amount, concurrency, count, flag, nameOrId, name, text } from '../kinds.ts';
import { INERT, INERT_SECONDS, optional, row, SECONDS } from '../row.ts';

export const WORKER = {
  worker_concurrency: row(
    concurrency,
    null,
    'How many tasks run at once; null, 0 or "auto": the default of the pool; "cores": one for each CPU.',
    {
      flag: 'worker -c, --concurrency',
    },
  ),
  worker_prefetch_multiplier: row(count(), 4, 'How many messages a worker prefetches per slot; 0: 10,000 in total.', {
    flag: 'worker --prefetch-multiplier',
  }),
  worker_eta_task_limit: optional(
    count(1),
    'How many messages a worker may hold, including those with an ETA. With celeriac, messages with an ETA wait in Redis.',
    INERT,
  ),
  worker_disable_prefetch: row(flag, false, 'Take a message only when a slot is free.', {
    flag: 'worker --disable-prefetch',
  }),
  worker_enable_prefetch_count_reduction: row(
    flag,
    true,
    'After a lost connection, prefetch fewer messages until running tasks have finished. A celeriac worker keeps its messages, so it does not need this.',
    INERT,
  ),
  worker_cancel_long_running_tasks_on_connection_loss: row(
    flag,
    false,
    'Cancel a running task that acknowledges late if another worker has taken it over. This happens if the connection is lost for longer than celeriac_lease_seconds. Celery cancels these tasks after every loss.',
  ),
  worker_deduplicate_successful_tasks: row(
    flag,
    false,
    'A redelivered task that acknowledges late does not run again if it has succeeded.',
  ),
  worker_disable_rate_limits: row(flag, false, 'Ignore the rateLimit of tasks. Limits over all workers still apply.'),
  worker_enable_remote_control: row(flag, true, 'Reply to `celery inspect` and `celery control`.'),
  worker_send_task_events: row(flag, false, 'Send task events (-E).', { flag: 'worker -E, --task-events' }),
  worker_max_tasks_per_child: optional(count(1), 'Replace a child process after this many tasks.', {
    flag: 'worker --max-tasks-per-child',
  }),
  worker_max_memory_per_child: optional(
    count(1),
    'Replace a child process that uses more memory than this. If an idle process already uses more, replace it when it has grown by this much.',
    {
      unit: 'KiB',
      flag: 'worker --max-memory-per-child',
    },
  ),
  worker_lost_wait: row(
    amount,
    10,
    'How long to wait for the result of a dead child process before its task counts as lost.',
    SECONDS,
  ),
  worker_proc_alive_timeout: row(
    amount,
    4,
    'How long a child process may take to start. Without this setting celeriac waits for 60 s.',
    SECONDS,
  ),
  worker_pool: optional(name, "async, prefork, threads or solo; null: async. Celery's default is prefork.", {
    flag: 'worker -P, --pool',
  }),
  worker_pool_putlocks: row(flag, true, 'Give a task to a child process only when it is free.', INERT),
  worker_pool_start_method: row(text, 'fork', 'How Python starts processes.', INERT),
  worker_pool_restarts: row(flag, false, 'Allow the remote control command pool_restart.'),
  worker_autoscaler: row(text, 'celery.worker.autoscale:Autoscaler', 'Class of the autoscaler.', INERT),
  worker_autoscale_max: optional(count(1), 'Maximum pool size when autoscaling; null: the size is fixed.', {
    flag: 'worker --autoscale',
  }),
  worker_autoscale_min: row(count(), 1, 'Minimum pool size when autoscaling, at least 1.', {
    flag: 'worker --autoscale',
  }),
  worker_consumer: row(text, 'celery.worker.consumer:Consumer', 'Class of the consumer.', INERT),
  worker_timer: optional(text, 'Class of the timer.', INERT),
  worker_timer_precision: row(amount, 1, 'Maximum sleep of the timer.', INERT_SECONDS),
  worker_agent: optional(text, 'Class of the agent.', INERT),
  worker_soft_shutdown_timeout: row(amount, 0, 'How long running tasks may continue before a cold shutdown.', SECONDS),
  worker_enable_soft_shutdown_on_idle: row(
    flag,
    false,
    'Use the soft shutdown also if no task runs, so that tasks with an ETA return to the queue. With celeriac they never leave Redis.',
    INERT,
  ),
  worker_state_db: optional(text, 'File that stores revoked task ids across restarts.', {
    flag: 'worker -S, --statedb',
  }),
  worker_logfile: optional(
    text,
    'Write the log to this file instead of the standard error. It may contain %n and %h, as node names do.',
    { flag: 'worker -f, --logfile' },
  ),
  worker_pidfile: optional(text, 'File for the process id. A second worker with the same file does not start.', {
    flag: 'worker --pidfile',
  }),
  worker_uid: optional(nameOrId, 'Run as this user.', { flag: 'worker --uid' }),
  worker_gid: optional(nameOrId, 'Run as this group.', { flag: 'worker --gid' }),
  worker_umask: optional(nameOrId, 'umask of the worker, octal with a leading 0.', {
    flag: 'worker --umask',
  }),
  worker_executable: optional(text, 'The Node.js executable that --detach starts.', {
    flag: 'worker --executable',
  }),
  worker_direct: row(flag, false, 'Each worker also consumes its own queue, `<nodename>.dq2`.'),
  worker_hijack_root_logger: row(flag, true, "Python's logging.", INERT),
  worker_log_color: optional(flag, 'Use colors in the log on a terminal, unless this is false.', {
    flag: '-C, --no-color',
  }),
  worker_log_format: row(
    text,
    '[%(asctime)s: %(levelname)s/%(processName)s] %(message)s',
    'Format of log lines, or "json".',
    {
      flag: 'worker --log-format',
    },
  ),
  worker_log_datefmt: optional(
    text,
    'Format of `%(asctime)s`, such as "%Y-%m-%d %H:%M:%S"; null: that format, with milliseconds.',
  ),
  worker_task_log_format: row(
    text,
    '[%(asctime)s: %(levelname)s/%(processName)s] %(task_name)s[%(task_id)s]: %(message)s',
    'Format of log lines of running tasks.',
  ),
  worker_task_log_datefmt: optional(text, 'Like worker_log_datefmt, but for log lines of running tasks.'),
  worker_redirect_stdouts: row(flag, true, 'Redirect the stdout and stderr output of tasks to the log.'),
  worker_redirect_stdouts_level: row(name, 'WARNING', 'Log level for the redirected output of tasks.'),
  worker_detect_quorum_queues: row(flag, true, 'AMQP quorum queues.', INERT),
  worker_revokes_max: row(count(), 50_000, 'How many revoked ids are kept.', {
    env: 'CELERY_WORKER_REVOKES_MAX',
  }),
  worker_revoke_expires: row(amount, 10_800, 'How long a revoked id is kept.', {
    ...SECONDS,
    env: 'CELERY_WORKER_REVOKE_EXPIRES',
  }),
  worker_successful_max: row(
    count(),
    1_000,
    'How many ids of successful tasks are kept, for worker_deduplicate_successful_tasks.',
    {
      env: 'CELERY_WORKER_SUCCESSFUL_MAX',
    },
  ),
  worker_successful_expires: row(amount, 10_800, 'How long the ids of successful tasks are kept.', {
    ...SECONDS,
    env: 'CELERY_WORKER_SUCCESSFUL_EXPIRES',
  }),
} as const;
