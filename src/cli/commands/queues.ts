/** `celeriac queues`: lists the queues, pauses and resumes them. See also waiting.ts. Celery has no such command. */
import { Command, InvalidArgumentError } from 'commander';
import type { PauseReport } from '../../operations/queues/pausing.ts';
import type { QueueStatus } from '../../operations/queues/queue-list.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { snakeCaseKeys } from '../../util/values/snake-case.ts';
import { CommandError, EX_UNAVAILABLE } from '../base/exit-codes.ts';
import { seconds } from '../base/options.ts';
import { print, printJson } from '../base/printing.ts';
import { table } from '../base/table.ts';
import { waitingCommands } from './waiting.ts';
import { withApp } from './with-app.ts';

interface QueuesFlags {
  readonly timeout: number;
  readonly json?: boolean;
}

const COLUMNS = ['QUEUE', 'QUEUED', 'SCHEDULED', 'LIMITED', 'RESERVED', 'DEAD', 'OLDEST', 'CONSUMERS'];

export function queuesCommand(): Command {
  const queues = new Command('queues')
    .description('List, pause and resume queues; search, revoke and start waiting tasks.')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac -A ./tasks.mjs queues\n  $ celeriac -A ./tasks.mjs queues pause mails\n',
    )
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(
      changeCommand('pause', 'Stop starting the tasks of a queue, until it is resumed. Running tasks continue.'),
    )
    .addCommand(changeCommand('resume', 'Start the tasks of a paused queue again.'));
  for (const command of waitingCommands()) queues.addCommand(command);
  return queues;
}

function listCommand(): Command {
  return new Command('list')
    .description('List each queue: the message counts by state, the age of the oldest, and the consumers.')
    .option('-t, --timeout <seconds>', 'how long to wait for replies from workers', seconds, 1)
    .option('--json', 'print {"queues": [...]}')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs queues list --json\n')
    .action(async ({ timeout, json = false }: QueuesFlags, command: Command) => {
      const queues = await withApp(command, (app) => app.control.listQueues({ timeout }));
      if (json) printJson({ queues: snakeCaseKeys(queues) });
      else print(table([COLUMNS, ...queues.map(queueRow)]));
    });
}

function changeCommand(verb: 'pause' | 'resume', description: string): Command {
  return new Command(verb)
    .description(`${description} Exits with 69 if a consumer does not confirm.`)
    .argument('<queue>', 'name of the queue', queueName)
    .option('-t, --timeout <seconds>', 'how long to wait for the confirmations of workers', seconds, 15)
    .option('--json', 'print {"confirmed": [...], "told": [...], "unconfirmed": [...], ...}')
    .addHelpText('after', `\nExample:\n  $ celeriac -A ./tasks.mjs queues ${verb} mails\n`)
    .action(async (queue: string, { timeout, json = false }: QueuesFlags, command: Command) => {
      const report = await withApp(command, ({ control }) => control[`${verb}Queue`](queue, { timeout }));
      if (json) printJson(snakeCaseKeys(report));
      else for (const line of verb === 'pause' ? pauseLines(report) : resumeLines(report)) print(printable(line));
      if (report.unconfirmed.length === 0) return;
      const nodes = report.unconfirmed.join(', ');
      throw new CommandError(
        EX_UNAVAILABLE,
        `Error: the ${verb} is stored, but these workers did not confirm it: ${nodes}. They are blocked or dead.`,
      );
    });
}

function queueName(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('It must be the name of a queue.');
  return text;
}

function* pauseLines({ queue, wasPaused, confirmed, told, unconfirmed, silent }: PauseReport): Generator<string> {
  yield `Queue "${queue}" ${wasPaused ? 'was paused already' : 'is paused'}.`;
  if (confirmed.length > 0) yield `These celeriac workers start none of its tasks: ${confirmed.join(', ')}.`;
  if (told.length > 0)
    yield `Notified with cancel_consumer: ${told.join(', ')}. These workers still run the tasks that they have prefetched, also those with an ETA.`;
  if (silent.length > 0)
    yield `Not notified, because they do not reply: ${silent.join(', ')}. If one of them is running, pause again.`;
  if (confirmed.length + told.length + unconfirmed.length === 0 && !wasPaused)
    yield 'No worker consumes this queue now. Is its name right?';
  yield 'A Python worker that starts or restarts does not know of the pause.';
}

function* resumeLines({ queue, wasPaused, confirmed, told }: PauseReport): Generator<string> {
  yield `Queue "${queue}" ${wasPaused ? 'is resumed' : 'was not paused'}.`;
  if (confirmed.length + told.length > 0)
    yield `These workers consume it again: ${[...confirmed, ...told].join(', ')}.`;
}

function queueRow(queue: QueueStatus): string[] {
  const { name, queued, scheduled, limited, reserved, deadLetters, oldest, consumers, pausedSince } = queue;
  return [
    printable(pausedSince === null ? name : `${name} (paused)`),
    ...[queued, scheduled, limited, reserved, deadLetters].map(String),
    oldest === null ? '-' : `${oldest.isExact ? '' : '>'}${age(oldest.seconds)}`,
    printable(consumers.join(', ') || 'none'),
  ];
}

function age(seconds: number): string {
  if (seconds < 120) return `${seconds}s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)}m` : `${Math.floor(seconds / 3600)}h`;
}
