/**
 * Names, help texts and arguments of the remote control commands, used by the client and the CLI. The worker's handlers
 * are in src/worker/control.
 * Counterpart: Panel.meta of celery/worker/control.py, 5.6.3.
 */

/** The CLI command that a remote command belongs to: `inspect` for queries, or `control` for changes. */
export type CommandKind = 'inspect' | 'control';

/** The type that the CLI parses an argument as. */
export type ArgumentType = 'str' | 'int' | 'float' | 'bool';

/** Describes a remote control command to the CLI: its name, arguments and help. */
export interface CommandInfo {
  /** The name to pass to `celeriac inspect`, `celeriac control` or `app.control.broadcast()`. */
  readonly name: string;
  /** `inspect` if the command only reads, or `control` if it changes the worker. */
  readonly kind: CommandKind;
  /** An alternative name for the command. */
  readonly alias?: string;
  /** Hides the command from command listings. @defaultValue false */
  readonly isHidden?: boolean;
  /** Seconds that the CLI waits for the next reply if `--timeout` is not given. @defaultValue 1 */
  readonly defaultTimeout?: number;
  /** One-line description for the CLI's help. */
  readonly help: string;
  /** Usage string for the arguments, such as `<task_name> <rate_limit>`. */
  readonly signature?: string;
  /** Names and types of the positional arguments. */
  readonly args?: readonly (readonly [name: string, type: ArgumentType])[];
  /** Name of the argument that collects all remaining positional arguments as a list. */
  readonly variadic?: string;
}

const IDS = '[id1 [id2 [... [idN]]]]';
const RATE = '<task_name> <rate_limit (e.g., 5/s | 5/m | 5/h)>';

export const COMMANDS: readonly CommandInfo[] = [
  { name: 'report', kind: 'inspect', help: 'Information for bug reports; secrets are masked.' },
  {
    name: 'conf',
    kind: 'inspect',
    alias: 'dump_conf',
    help: 'The effective settings.',
    signature: '[include_defaults=False]',
    args: [['with_defaults', 'bool']],
  },
  {
    name: 'query_task',
    kind: 'inspect',
    help: 'The state and details of tasks, by id.',
    signature: IDS,
    variadic: 'ids',
  },
  { name: 'clock', kind: 'inspect', help: 'The logical clock.' },
  {
    name: 'hello',
    kind: 'inspect',
    isHidden: true,
    help: 'Sent by a starting worker to sync its clock and revoked ids.',
  },
  {
    name: 'celeriac_read_pauses',
    kind: 'control',
    isHidden: true,
    help: 'Reload the paused queues. Sent by `celeriac queues pause` and `resume`.',
  },
  { name: 'ping', kind: 'inspect', help: 'Check which workers are alive.' },
  { name: 'stats', kind: 'inspect', help: 'Statistics: task counts, pool, broker, resource usage.' },
  {
    name: 'scheduled',
    kind: 'inspect',
    alias: 'dump_schedule',
    help: 'Tasks waiting for their ETA or countdown.',
  },
  { name: 'reserved', kind: 'inspect', alias: 'dump_reserved', help: 'Tasks received that have not started.' },
  { name: 'active', kind: 'inspect', alias: 'dump_active', help: 'Tasks that are running.' },
  { name: 'revoked', kind: 'inspect', alias: 'dump_revoked', help: 'Ids of revoked tasks.' },
  {
    name: 'registered',
    kind: 'inspect',
    alias: 'dump_tasks',
    help: 'Tasks a worker can run.',
    signature: '[attr1 [attr2 [... [attrN]]]]',
    variadic: 'taskinfoitems',
  },
  {
    name: 'objgraph',
    kind: 'inspect',
    defaultTimeout: 60,
    help: 'Write a heap snapshot into a file on the worker’s host, to search for memory leaks.',
    signature: '[object_type=Request] [num=200 [max_depth=10]]',
    args: [
      ['type', 'str'],
      ['num', 'int'],
      ['max_depth', 'int'],
    ],
  },
  { name: 'memsample', kind: 'inspect', help: 'Memory in use (RSS) now.' },
  {
    name: 'memdump',
    kind: 'inspect',
    help: 'The memory samples taken so far.',
    signature: '[n_samples=10]',
    args: [['samples', 'int']],
  },
  { name: 'active_queues', kind: 'inspect', help: 'Queues a worker consumes from.' },
  { name: 'limits', kind: 'inspect', help: 'Limits shared by all workers, with their running and waiting tasks.' },
  { name: 'revoke', kind: 'control', help: 'Revoke tasks by id.', signature: IDS, variadic: 'task_id' },
  {
    name: 'revoke_by_stamped_headers',
    kind: 'control',
    help: 'Revoke tasks by their stamps.',
    signature: '[key1=value1 [key2=value2 [... [keyN=valueN]]]]',
    variadic: 'headers',
  },
  {
    name: 'terminate',
    kind: 'control',
    help: 'Terminate running tasks by id.',
    signature: `<signal> ${IDS}`,
    args: [['signal', 'str']],
    variadic: 'task_id',
  },
  {
    name: 'rate_limit',
    kind: 'control',
    help: 'Change the rate limit of a task.',
    signature: RATE,
    args: [
      ['task_name', 'str'],
      ['rate_limit', 'str'],
    ],
  },
  {
    name: 'limit',
    kind: 'control',
    help: 'Change a limit shared by all workers.',
    signature: '<name> <rate|concurrency|reset> [value]',
    args: [
      ['name', 'str'],
      ['what', 'str'],
      ['value', 'str'],
    ],
  },
  {
    name: 'time_limit',
    kind: 'control',
    help: 'Change the time limits of a task.',
    signature: '<task_name> <soft_secs> [hard_secs]',
    args: [
      ['task_name', 'str'],
      ['soft', 'float'],
      ['hard', 'float'],
    ],
  },
  { name: 'election', kind: 'control', help: 'Hold an election among the workers.' },
  { name: 'enable_events', kind: 'control', help: 'Start sending task events.' },
  { name: 'disable_events', kind: 'control', help: 'Stop sending task events.' },
  { name: 'heartbeat', kind: 'control', help: 'Send a heartbeat event now.' },
  {
    name: 'pool_grow',
    kind: 'control',
    help: 'Grow the pool by N.',
    signature: '[N=1]',
    args: [['n', 'int']],
  },
  {
    name: 'pool_shrink',
    kind: 'control',
    help: 'Shrink the pool by N.',
    signature: '[N=1]',
    args: [['n', 'int']],
  },
  { name: 'pool_restart', kind: 'control', help: 'Restart the pool.' },
  {
    name: 'autoscale',
    kind: 'control',
    help: 'Change the limits of autoscaling.',
    signature: '[max [min]]',
    args: [
      ['max', 'int'],
      ['min', 'int'],
    ],
  },
  { name: 'shutdown', kind: 'control', help: 'Shut workers down (warm shutdown).' },
  {
    name: 'add_consumer',
    kind: 'control',
    help: 'Start consuming from a queue.',
    signature: '<queue> [exchange [type [routing_key]]]',
    args: [
      ['queue', 'str'],
      ['exchange', 'str'],
      ['exchange_type', 'str'],
      ['routing_key', 'str'],
    ],
  },
  {
    name: 'cancel_consumer',
    kind: 'control',
    help: 'Stop consuming from a queue.',
    signature: '<queue>',
    args: [['queue', 'str']],
  },
];
