/**
 * Defines `celeriac worker`, with the same options as `celery worker`. Counterpart: celery/bin/worker.py and base.py,
 * 5.6.3.
 */
import { Command, Option } from 'commander';
import { daemonOptions, levelOption } from '../process/daemon.ts';
import { runWorker, type WorkerFlags } from '../worker/run-worker.ts';
import {
  filterList,
  kib,
  list,
  numbersByName,
  oneOf,
  port,
  range,
  seconds,
  slots,
  wholeNumber,
} from '../base/options.ts';

export function workerCommand(): Command {
  const command = new Command('worker')
    .description('Start a worker.')
    .argument(
      '[settings...]',
      'more settings, such as task_acks_late=true. You can omit worker_ at the beginning of a name',
    )
    .addHelpText(
      'after',
      '\nTERM or Ctrl+C: finish running tasks and requeue the rest. Ctrl+C again, or QUIT: also requeue running tasks that' +
        '\nacknowledge late, and fail the others. Each option is also read from CELERY_WORKER_<OPTION>.' +
        '\n\nExamples:\n  $ celeriac -A ./tasks.mjs worker -n w1@%h -Q celery,mails -c 50 -l info' +
        '\n  $ celeriac -A ./tasks.mjs worker --detach --pidfile /run/%n.pid -f /var/log/%n.log\n',
    )
    .action(async (settings: string[], flags: WorkerFlags, self: Command) => runWorker(settings, flags, self));
  for (const [heading, options] of groups()) {
    command.optionsGroup(heading);
    for (const option of options) command.addOption(option);
  }
  return command;
}

function groups(): readonly (readonly [heading: string, options: readonly Option[]])[] {
  return [
    [
      'Worker Options:',
      [
        new Option('-n, --hostname <name>', 'node name; %h host, %n name, %d domain (default: celery@%h)'),
        new Option('-D, --detach', 'run in the background'),
        new Option('-S, --statedb <path>', 'file (JSON) that keeps revoked ids across restarts'),
        levelOption('warning'),
        new Option(
          '-O, --optimization <profile>',
          'accepted, no effect: a task always goes to a free process',
        ).argParser(oneOf(['default', 'fair'])),
        new Option('--prefetch-multiplier <n>', 'messages to take for each slot; 0: no limit').argParser(
          wholeNumber(0),
        ),
        new Option('--disable-prefetch', 'take a message only when a slot is free'),
        new Option('--reload', 'for development: restart when a file that the app has loaded changes'),
      ],
    ],
    [
      'Pool Options:',
      [
        new Option(
          '-c, --concurrency <n>',
          'how many tasks run at once, or cores for one per CPU (default, or auto: 100 in pool async, otherwise one per CPU, limited by memory)',
        ).argParser(slots),
        new Option(
          '-P, --pool <name>',
          'async (default): in the event loop; prefork: in processes; threads; solo: one task at a time',
        ),
        new Option('--pool-start-method <name>', 'accepted, no effect: how Python starts processes').hideHelp(),
        new Option('--child-concurrency <n>', 'tasks at once in each process or thread (default: 1)').argParser(
          wholeNumber(1),
        ),
        new Option('-E, --task-events', 'send task events to monitors'),
        new Option('--events', 'the same').hideHelp(),
        new Option('--time-limit <seconds>', 'hard time limit for tasks without one').argParser(seconds),
        new Option('--soft-time-limit <seconds>', 'soft time limit for tasks without one').argParser(seconds),
        new Option('--max-tasks-per-child <n>', 'replace a process or thread after this many tasks').argParser(
          wholeNumber(1),
        ),
        new Option('--max-memory-per-child <kib>', 'replace a process or thread that uses more memory').argParser(kib),
      ],
    ],
    [
      'Queue Options:',
      [
        new Option('-Q, --queues <names>', 'consume only these queues, comma-separated').argParser(filterList),
        new Option(
          '-X, --exclude-queues <names>',
          'consume all configured queues except these, comma-separated',
        ).argParser(filterList),
        new Option('--queue-concurrency <queue=n>', 'at most this many slots for a queue, comma-separated').argParser(
          numbersByName,
        ),
        new Option('--purge', 'first delete all waiting messages, without asking'),
        new Option('--discard', 'the same').hideHelp(),
        new Option('-I, --include <modules>', 'more modules with tasks, comma-separated').argParser(list),
      ],
    ],
    [
      'Features:',
      [
        new Option('--without-gossip', 'do not watch other workers, and take no part in elections'),
        new Option('--without-mingle', 'do not ask other workers for their clock and revoked ids at the start'),
        new Option('--without-heartbeat', 'do not send heartbeat events'),
        new Option('--heartbeat-interval <seconds>', 'time between two heartbeat events (default: 2)').argParser(
          seconds,
        ),
        new Option('--autoscale <max,min>', 'grow and shrink the pool between these sizes').argParser(range),
        new Option('-B, --beat', 'also send periodic tasks (docs/write/beat.md)'),
        new Option('-s, --schedule-filename <path>', 'for --beat: file that stores the last run times'),
        new Option('--schedule <path>', 'the same').hideHelp(),
        new Option('--scheduler <name>', 'for --beat: the scheduler'),
        new Option('--health-port <port>', 'serve /livez and /readyz on this port').argParser(port),
        new Option(
          '--metrics-port <port>',
          'serve /metrics for Prometheus on this port; may be the same port',
        ).argParser(port),
      ],
    ],
    [
      'Daemonization Options:',
      [...daemonOptions('; %n, %h ...'), new Option('--log-format <format>', "json, or a format in Python's %-style")],
    ],
  ];
}
