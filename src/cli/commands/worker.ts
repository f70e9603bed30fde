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
    .action(async (settings: string[], flags: WorkerFlags, self: Command) => runWorker(settings, flags, self))
    .optionsGroup('Worker Options:')
    .option('-n, --hostname <name>', 'node name; %h host, %n name, %d domain (default: celery@%h)')
    .option('-D, --detach', 'run in the background')
    .option('-S, --statedb <path>', 'file (JSON) that keeps revoked ids across restarts')
    .addOption(levelOption('warning'))
    .option(
      '-O, --optimization <profile>',
      'accepted, no effect: a task always goes to a free process',
      oneOf(['default', 'fair']),
    )
    .option('--prefetch-multiplier <n>', 'messages to take for each slot; 0: 10,000 in total', wholeNumber(0))
    .option('--disable-prefetch', 'take a message only when a slot is free')
    .option('--reload', 'for development: restart when a file that the app has loaded changes')
    .optionsGroup('Pool Options:')
    .option(
      '-c, --concurrency <n>',
      'how many tasks run at once, or cores for one per CPU (default, or auto: 100 in pool async, otherwise one per CPU, limited by memory)',
      slots,
    )
    .option(
      '-P, --pool <name>',
      'async (default): in the event loop; prefork: in processes; threads; solo: one task at a time',
    )
    .addOption(new Option('--pool-start-method <name>', 'accepted, no effect: how Python starts processes').hideHelp())
    .option('--child-concurrency <n>', 'tasks at once in each process or thread (default: 1)', wholeNumber(1))
    .option('-E, --task-events', 'send task events to monitors')
    .addOption(new Option('--events', 'the same').hideHelp())
    .option('--time-limit <seconds>', 'hard time limit for tasks without one', seconds)
    .option('--soft-time-limit <seconds>', 'soft time limit for tasks without one', seconds)
    .option('--max-tasks-per-child <n>', 'replace a process or thread after this many tasks', wholeNumber(1))
    .option('--max-memory-per-child <kib>', 'replace a process or thread that uses more memory', kib)
    .optionsGroup('Queue Options:')
    .option('-Q, --queues <names>', 'consume only these queues, comma-separated', filterList)
    .option('-X, --exclude-queues <names>', 'consume all configured queues except these, comma-separated', filterList)
    .option('--queue-concurrency <queue=n>', 'at most this many slots for a queue, comma-separated', numbersByName)
    .option('--purge', 'first delete all waiting messages, without asking')
    .addOption(new Option('--discard', 'the same').hideHelp())
    .option('-I, --include <modules>', 'more modules with tasks, comma-separated', list)
    .optionsGroup('Features:')
    .option('--without-gossip', 'do not watch other workers, and take no part in elections')
    .option('--without-mingle', 'do not ask other workers for their clock and revoked ids at the start')
    .option('--without-heartbeat', 'do not send heartbeat events')
    .option('--heartbeat-interval <seconds>', 'time between two heartbeat events (default: 2)', seconds)
    .option('--autoscale <max,min>', 'grow and shrink the pool between these sizes', range)
    .option('-B, --beat', 'also send periodic tasks (docs/write/beat.md)')
    .option('-s, --schedule-filename <path>', 'for --beat: file that stores the last run times')
    .addOption(new Option('--schedule <path>', 'the same').hideHelp())
    .option('--scheduler <name>', 'for --beat: the scheduler')
    .option('--health-port <port>', 'serve /livez and /readyz on this port', port)
    .option('--metrics-port <port>', 'serve /metrics for Prometheus on this port; may be the same port', port)
    .optionsGroup('Daemonization Options:');
  for (const option of daemonOptions('; %n, %h ...')) command.addOption(option);
  return command.option('--log-format <format>', "json, or a format in Python's %-style");
}
