/** The subcommands of `celeriac queues` for the tasks that wait. Celery has no such commands. */
import { Command, Option } from 'commander';
import { WAITING_STATES } from '../../operations/base/task-places.ts';
import type { QueueSample, WaitingPage, WaitingQuery } from '../../operations/waiting/waiting-list.ts';
import type { WaitingTask } from '../../operations/waiting/waiting-task.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { snakeCaseKeys } from '../../util/values/snake-case.ts';
import { CommandError, EX_FAILURE } from '../base/exit-codes.ts';
import { filterOf, filterText, futureDateTime, oneOf, seconds, wholeNumber } from '../base/options.ts';
import { print, printJson, warn, type JsonFlag } from '../base/printing.ts';
import { table } from '../base/table.ts';
import { withApp } from './with-app.ts';

interface QueueFlag {
  readonly queue?: string;
}

const example = (line: string): string => `\nExample:\n  $ celeriac -b redis://localhost queues ${line}\n`;

export function waitingCommands(): Command[] {
  return [tasksCommand(), sampleCommand(), revokeCommand(), rescheduleCommand(), startCommand()];
}

function tasksCommand(): Command {
  return new Command('tasks')
    .description('List or search the tasks that wait, with secrets in their arguments masked.')
    .argument('[queue]', 'name of the queue; by default all queues', filterText)
    .addOption(
      new Option('--state <state>', 'only tasks in this state')
        .choices(WAITING_STATES)
        .argParser(filterOf(oneOf(WAITING_STATES))),
    )
    .option('--name <pattern>', 'only tasks with this name; * stands for any text', filterText)
    .option('--search <text>', 'text to find in the id, name or arguments', filterText)
    .option('--limit <n>', 'how many tasks to list', wholeNumber(1), 50)
    .option('--cursor <cursor>', 'continue where an earlier call stopped')
    .option('-t, --timeout <seconds>', 'how long to search', seconds, 30)
    .option('--json', 'print {"tasks": [...], "next_cursor": ..., "stopped_early": ..., ...}')
    .addHelpText('after', example('tasks --search ann@example.com'))
    .action(async (queue: string | undefined, { json, ...query }: WaitingQuery & JsonFlag, command: Command) => {
      const page = await withApp(command, ({ control }) => control.listWaiting({ ...query, queue }));
      if (json === true) printJson(snakeCaseKeys(page));
      else printPage(page);
    });
}

function printPage({ tasks, nextCursor, stoppedEarly, scanned, silentWorkers }: WaitingPage): void {
  if (tasks.length > 0) print(table([['ID', 'QUEUE', 'STATE', 'ETA', 'TASK'], ...tasks.map(taskRow)]));
  else if (!stoppedEarly) print('No waiting task matches.');
  if (silentWorkers.length > 0)
    warn(`A reserved task may be running on a worker that did not reply: ${silentWorkers.join(', ')}.`);
  if (tasks.some(({ isWorkerLost }) => isWorkerLost))
    warn("A running worker returns a dead worker's tasks to their queue, at the latest after the visibility timeout.");
  const more = stoppedEarly ? `The search stopped after ${scanned} messages.` : 'There may be more.';
  if (nextCursor !== null) warn(`${more} Continue with --cursor ${nextCursor}`);
}

function taskRow(task: WaitingTask): string[] {
  const { id, name, queue, state, eta, args, kwargs, isTruncated, isInWorker, worker, isWorkerLost, isRevoked } = task;
  const where = isInWorker ? ` in ${worker ?? 'a worker'}${isWorkerLost ? ', which died' : ''}` : '';
  return [
    id ?? '-',
    queue,
    `${state}${where}${isRevoked ? ', revoked' : task.isExpired ? ', expired' : ''}`,
    eta?.toISOString() ?? '-',
    [name ?? '-', args, kwargs, isTruncated && '(truncated)'].filter(Boolean).join(' '),
  ].map(printable);
}

function sampleCommand(): Command {
  return new Command('sample')
    .description('Estimate from a sample which tasks fill a queue.')
    .argument('<queue>', 'name of the queue')
    .option('--json', 'print {"total": ..., "sampled": ..., "names": [...], ...}')
    .addHelpText('after', example('sample mails'))
    .action(async (queue: string, { json }: JsonFlag, command: Command) => {
      const sample = await withApp(command, ({ control }) => control.sampleQueue(queue));
      if (json === true) printJson(snakeCaseKeys(sample));
      else printSample(sample);
    });
}

function printSample({ total, sampled, isSample, names }: QueueSample): void {
  const rows = names.map(({ name, count, share }) => [
    printable(name ?? '-'),
    String(count),
    `${(share * 100).toFixed(1)}%`,
  ]);
  print(`Queued or limited: ${total}${isSample ? `. The figures are from a sample of ${sampled}` : ''}.`);
  if (rows.length > 0) print(table([['TASK', 'COUNT', 'SHARE'], ...rows]));
}

function revokeCommand(): Command {
  return new Command('revoke')
    .description(
      'Revoke waiting tasks, also for workers that start later. A lost task ends as REVOKED, and its chord fails.',
    )
    .argument('<ids...>', 'ids of the tasks')
    .option('--queue <queue>', 'their queue, to shorten the search')
    .addHelpText('after', example('revoke 5f0c2d1e-8a37-4c1b-9f6e-2b7d4a90c3e8'))
    .action(async (ids: string[], { queue }: QueueFlag, command: Command) => {
      const { describeRevoke } = await import('../../operations/waiting/waiting-actions.ts');
      const report = await withApp(command, ({ history }) => history.revokeWaiting(ids, { queue }));
      print(describeRevoke(report));
    });
}

function startCommand(): Command {
  return new Command('start')
    .description('Start a task now that waits in Redis for its ETA.')
    .argument('<id>', 'id of the task')
    .option('--queue <queue>', 'its queue, to shorten the search')
    .addHelpText('after', example('start 5f0c2d1e-8a37-4c1b-9f6e-2b7d4a90c3e8'))
    .action((id: string, flags: QueueFlag, command: Command) => reschedule(id, new Date(0), flags, command));
}

function rescheduleCommand(): Command {
  return new Command('reschedule')
    .description('Move a task that waits in Redis for its ETA to another time.')
    .argument('<id>', 'id of the task')
    .argument('<time>', 'an ISO 8601 time, or a duration from now such as 2h', futureDateTime)
    .option('--queue <queue>', 'its queue, to shorten the search')
    .addHelpText('after', example('reschedule 5f0c2d1e-8a37-4c1b-9f6e-2b7d4a90c3e8 2h'))
    .action(reschedule);
}

async function reschedule(id: string, eta: Date, { queue }: QueueFlag, command: Command): Promise<void> {
  const { describeReschedule } = await import('../../operations/waiting/reschedule.ts');
  const report = await withApp(command, ({ control }) => control.reschedule(id, { eta, queue }));
  if (report === null)
    throw new CommandError(
      EX_FAILURE,
      `Error: task ${id} is not scheduled. A task with an ETA can be moved only after a celeriac worker has received it, ` +
        `and before it is due. To see where it is: celeriac why ${id}`,
    );
  print(describeReschedule(id, report));
}
