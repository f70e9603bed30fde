/** Worker and message settings that exist only in celeriac, not in Celery. */

import { amount, count, dict, flag, name, nullable, port, text, texts } from '../kinds.ts';
import { NOTHING, SECONDS, row } from '../row.ts';

export const OWN = {
  celeriac_lease_seconds: row(
    amount,
    20,
    'If a worker is silent for this long, others take over its messages.',
    SECONDS,
  ),
  celeriac_neighbour_memory: row(
    amount,
    600,
    'Messages of tasks that only another worker runs wait this long for it if it is silent. Then they fail as not registered (start/from-python.md).',
    SECONDS,
  ),
  celeriac_recovery_interval: row(amount, 5, 'How often workers look for messages of dead workers.', SECONDS),
  celeriac_max_message_bytes: row(
    count(1),
    268_435_456,
    'Larger messages are refused. Also applies after decompression.',
    { unit: 'bytes' },
  ),
  celeriac_max_crashes: row(
    count(),
    3,
    'A task fails for good and becomes a dead letter if its process has died more often than this while no other task ran in it; 0: it always runs again (write/reliable-tasks.md).',
  ),
  celeriac_quarantine_max_length: row(count(1), 10_000, 'How many dead letters are kept (run/dead-letters.md).'),
  celeriac_hide_arguments: row(
    flag,
    false,
    'Keep arguments and results out of logs. Messages have "..." as argsrepr and kwargsrepr, and bodies and results are not printed. Messages of errors are still printed.',
  ),
  celeriac_passed_headers: row(
    texts,
    [],
    'Names of headers that a task passes on to all tasks that it sends, including callbacks and the rest of its chain: `["_schema_name"]` (start/from-python.md).',
  ),
  celeriac_task_log_level: row(
    nullable(name),
    null,
    'Log level for what tasks log, as the logger `celery.task` in Python; null: the level of the worker (-l).',
  ),
  celeriac_log_max_bytes: row(
    count(),
    0,
    'The log file of a worker or beat is rotated before it grows beyond this size; 0: never.',
    { unit: 'bytes' },
  ),
  celeriac_log_backup_count: row(count(1), 5, 'How many rotated log files are kept.'),
  celeriac_child_concurrency: row(
    count(1),
    1,
    'How many tasks run at once in each process of pool prefork, or in each thread of pool threads.',
    {
      flag: 'worker --child-concurrency',
    },
  ),
  celeriac_pool_spares: row(
    count(),
    1,
    'How many more processes or threads wait in these pools, to replace a lost one immediately.',
  ),
  celeriac_collect_when_idle: row(
    flag,
    true,
    'Collect garbage once when a worker, a pool process, beat or the manager becomes idle. This returns the memory of a burst, and pauses the process for about 0.1 s.',
  ),
  celeriac_queue_limits: row(
    dict,
    NOTHING,
    'Limits of queues over all workers, and by which argument their tasks take turns: `{ "mails": { "rate": "100/m", "fairBy": "tenant_id" } }` (write/limits.md).',
  ),
  celeriac_python_tasks: row(
    dict,
    NOTHING,
    'What the decorators of Python tasks say, by task name: `{ "shop.mail": { "queue": "web" } }`. `celeriac adopt` writes it (start/adopt.md).',
  ),
  celeriac_required_variables: row(
    texts,
    [],
    'A worker warns if one of these environment variables is not set. `celeriac adopt` lists those with passwords.',
  ),
  celeriac_once_url: row(nullable(name), null, 'The Redis with the locks of celery-once; null: the broker.'),
  celeriac_singleton_url: row(
    nullable(name),
    null,
    'The Redis with the locks of celery-singleton; null: the result backend if its URL begins with redis://, else the broker.',
  ),
  celeriac_revoked_store: row(flag, true, 'Store revoked ids in Redis, for workers that start later.'),
  celeriac_terminate_grace: row(
    amount,
    2,
    'How long a terminated task may take to end by itself before its process is killed. SIGKILL does not wait.',
    SECONDS,
  ),
  celeriac_health_port: row(nullable(port), null, 'Port for /livez and /readyz; 0: any free port; null: none.', {
    flag: 'worker --health-port',
  }),
  celeriac_metrics_port: row(
    nullable(port),
    null,
    'Port for /metrics, for Prometheus. May be the same as celeriac_health_port; null: none.',
    { flag: 'worker --metrics-port' },
  ),
  celeriac_probe_host: row(nullable(text), null, 'Address for both ports; null: all addresses.'),
  celeriac_loop_block_limit: row(
    nullable(amount),
    null,
    'If the event loop is blocked for this long, the worker ends itself, and others take over its messages; null or 0: task_time_limit plus 30 s, or else the visibility timeout.',
    SECONDS,
  ),
} as const;
