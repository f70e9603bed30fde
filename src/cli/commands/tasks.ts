/** `celeriac tasks`: shows the task history and reruns failed tasks. Celery has no such command. */
import { Command } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import type { PastTask, RerunReport } from '../../operations/history/history.ts';
import type { Workflow } from '../../operations/workflow/workflow-types.ts';
import { InputError } from '../../errors.ts';
import type { TaskFilter } from '../../features/history/query.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { snakeCaseKeys } from '../../util/values/snake-case.ts';
import { confirm } from '../base/confirm.ts';
import { CommandError, EX_FAILURE, EX_USAGE } from '../base/exit-codes.ts';
import { filterOf, filterText, jsonDict, jsonList, pastDateTime, wholeNumber } from '../base/options.ts';
import { print, printJson, warn, type JsonFlag } from '../base/printing.ts';
import { withApp } from './with-app.ts';
import { UNSCOPED_RESULT_NOTE } from '../../operations/rerun/rerun-scope.ts';

interface ListFlags extends TaskFilter, JsonFlag {
  readonly limit: number;
  readonly cursor?: string;
}

interface RerunFlags extends TaskFilter, JsonFlag {
  readonly args?: unknown[];
  readonly kwargs?: Record<string, unknown>;
  readonly scope?: Record<string, unknown>;
  readonly all?: boolean;
  readonly force?: boolean;
}

const EXAMPLE_ID = '4e196aa4-0141-4601-8138-7aa33db0f577';
const NOT_RECORDED =
  'No manager records events, so only failures on celeriac workers are known. Start "celeriac manager", and workers with -E.';

export function tasksCommand(): Command {
  return new Command('tasks')
    .description('List past tasks, and run failed ones again.')
    .addHelpText(
      'after',
      `\nExamples:\n  $ celeriac tasks list --state failure --since 1h\n  $ celeriac tasks rerun ${EXAMPLE_ID}\n`,
    )
    .addCommand(listCommand())
    .addCommand(showCommand())
    .addCommand(rerunCommand());
}

function listCommand(): Command {
  return withFilter(new Command('list'))
    .description('List tasks, the latest first: id, time, state, name, worker, and the error or result.')
    .option('--limit <n>', 'maximum number to list', wholeNumber(1), 100)
    .option('--cursor <cursor>', 'show the next page: the cursor printed after the previous page')
    .option('--json', 'print {"tasks": [...], "total", "next_cursor", "gaps"}')
    .addHelpText('after', '\nExample:\n  $ celeriac tasks list --state failure --name "mails.*" --since 1h\n')
    .action(({ json, ...query }: ListFlags, command: Command) =>
      withHistory(command, async ({ history }) => {
        const { tasks, total, nextCursor, withoutQueue } = await history.list(query);
        const coverage = await history.coverage();
        const gaps = coverage.gaps
          .filter(({ toMs }) => toMs >= (query.since?.getTime() ?? 0))
          .map(({ fromMs, toMs, reason }) => ({ from: iso(fromMs), to: iso(toMs), reason }));
        if (json === true) {
          const { taskDocument } = await taskDocuments();
          printJson({ tasks: tasks.map(taskDocument), total, next_cursor: nextCursor, gaps });
          return;
        }
        for (const task of tasks) print(summaryOf(task));
        if (total === 0) warn('No task matches.');
        if (total === 0 && coverage.sinceMs !== null) warn(`The recorded events begin at ${iso(coverage.sinceMs)}.`);
        if (query.queue !== undefined && withoutQueue > 0)
          warn(
            `Tasks whose queue is not known: ${withoutQueue}. Python workers need task_send_sent_event in the sender.`,
          );
        if (nextCursor !== null) warn(`${total} match; more: --cursor ${nextCursor}`);
        for (const { from, to, reason } of gaps.slice(-3)) warn(`No events from ${from} to ${to} (${reason}).`);
        if (!coverage.isRecording) warn(NOT_RECORDED);
      }),
    );
}

/** Loads the API schemas lazily, because the other commands do not need them. */
const taskDocuments = () => import('../../manager/api/task-document.ts');

function showCommand(): Command {
  return new Command('show')
    .description('Show one task: its arguments, its steps, its result or traceback, and its workflow.')
    .argument('<id>', 'id of the task')
    .option('--json', 'print JSON')
    .addHelpText('after', `\nExample:\n  $ celeriac tasks show ${EXAMPLE_ID}\n`)
    .action((id: string, { json }: JsonFlag, command: Command) =>
      withHistory(command, async (app) => {
        const task = await app.history.find(id);
        if (task === null) {
          const { summary } = await app.why(id);
          throw new CommandError(EX_FAILURE, printable(`Error: the history has no task ${id}. ${summary}`));
        }
        const { taskDocument } = await taskDocuments();
        if (json === true) {
          printJson(taskDocument(task));
          return;
        }
        const { steps, traceback, scope, ...fields } = taskDocument(task);
        for (const [name, value] of Object.entries(fields))
          if (value !== null) print(printable(`${name}: ${String(value)}`));
        if (scope !== undefined) print(printable(`scope: ${JSON.stringify(scope)}`));
        for (const { time, state, worker, exception } of steps)
          print(columns([' ', time, state, worker, exception ?? '']));
        for (const text of traceback?.trimEnd().split('\n') ?? []) print(printable(text));
        printWorkflow(await app.history.workflow(id));
      }),
    );
}

function printWorkflow({ summary, tasks, chords, unknowns, isTruncated }: Workflow): void {
  if (tasks.length === 1 && chords.length === 0) return;
  print(printable(`workflow: ${summary}`));
  for (const { id, name, state, isSent, isBlocking, worker } of tasks)
    print(columns([isBlocking ? '!' : ' ', id, state ?? (isSent ? '?' : 'not sent'), name ?? '-', worker ?? '']));
  if (isTruncated) warn('The workflow has more tasks than are listed.');
  for (const { text } of unknowns) warn(text);
}

function rerunCommand(): Command {
  return withFilter(new Command('rerun'))
    .description(
      'Run failed tasks again under their ids: those that you name, or all that match a filter. You can also name a task whose worker has died. --search also matches arguments, so check it with tasks list first.',
    )
    .argument('[id...]', 'ids of the tasks')
    .option('-a, --args <json>', 'other positional arguments, as a JSON array', jsonList)
    .option('-k, --kwargs <json>', 'keyword arguments to change, as a JSON object', jsonDict)
    .option('--scope <json>', 'the scope headers of tasks that have only a stored result, as a JSON object', jsonDict)
    .option('--all', 'all failed tasks')
    .option('-f, --force', 'do not ask for confirmation')
    .option('--json', 'print {"sent": [...], "refused": [...]}; with a filter it needs -f')
    .addHelpText(
      'after',
      `\nExamples:\n  $ celeriac tasks rerun ${EXAMPLE_ID} --kwargs '{"to": "ann@example.com"}'` +
        '\n  $ celeriac tasks rerun --name mails.send --since 1h\n',
    )
    .action(
      async (ids: string[], { args, kwargs, scope, all, force, json, ...filter }: RerunFlags, command: Command) => {
        const isByFilter = all === true || Object.keys(filter).length > 0;
        if (isByFilter === ids.length > 0)
          throw new CommandError(EX_USAGE, 'error: give ids, or a filter such as --since 1h, or --all');
        if (ids.length !== 1 && (args ?? kwargs) !== undefined)
          throw new CommandError(EX_USAGE, 'error: --args and --kwargs require exactly one id');
        if (isByFilter && scope !== undefined) throw new CommandError(EX_USAGE, 'error: --scope requires ids');
        const { sent, refused } = await withHistory(command, async (app) => {
          if (isByFilter) return rerunMatching(app, filter, force === true);
          const hasWarned = scope === undefined && (await warnOfLostHeaders(app, ids));
          // Scripts rerun by id without --force, so only ask at a terminal, and only if headers are known to matter.
          const mayAsk = force !== true && json !== true && process.stdin.isTTY;
          if (hasWarned && mayAsk && app.config.celeriacPassedHeaders.length > 0)
            await confirm(`This loses ${app.config.celeriacPassedHeaders.join(', ')}.`, 'Are you sure?');
          return app.history.rerunAll(ids, { args, kwargs, scope });
        });
        if (json === true) printJson(snakeCaseKeys({ sent, refused }));
        else {
          for (const { taskId, notes } of sent) for (const note of notes) print(printable(`${taskId}: ${note}`));
          print(`${pluralize(sent.length, 'task')} sent again.`);
        }
        if (refused.length > 0)
          throw new CommandError(EX_FAILURE, refused.map(({ reason }) => `Error: ${printable(reason)}`).join('\n'));
      },
    );
}

/** Returns true if some of the tasks would be sent without their headers. With a scope configured, they are refused. */
async function warnOfLostHeaders({ config, history }: Celeriac, choice: string[] | TaskFilter): Promise<boolean> {
  if (config.celeriacScopeHeaders.length > 0) return false;
  const { sent } = await history.rerunAll(choice, { dryRun: true });
  const count = sent.filter(({ notes }) => notes.includes(UNSCOPED_RESULT_NOTE)).length;
  if (count > 0)
    warn(
      `${pluralize(count, 'task')} will be sent without custom headers, because a stored result has none. If a header names the tenant, set celeriac_scope_headers.`,
    );
  return count > 0;
}

async function rerunMatching(app: Celeriac, given: TaskFilter, isForced: boolean): Promise<RerunReport> {
  const { history } = app;
  const { total, tasks } = await history.list({ state: 'FAILURE', ...given, limit: 1 });
  const [latest] = tasks;
  if (latest === undefined) return { sent: [], refused: [] };
  if (latest.state !== 'FAILURE')
    throw new CommandError(EX_USAGE, 'error: only failed tasks can be rerun: omit --state');
  await warnOfLostHeaders(app, given);
  if (!isForced) await confirm(`This will run ${pluralize(total, 'failed task')} again.`, 'Are you sure?');
  // Rerun only the tasks that failed no later than the newest one counted above. More tasks may have failed while the
  // prompt was open, and the user has not confirmed those.
  return history.rerunAll({ ...given, until: new Date(latest.atMs) });
}

function withFilter(command: Command): Command {
  return command
    .option('--state <state>', 'only this state, in any letter case: failure, success, started ...', filterText)
    .option('--name <name>', 'only tasks of this name; * stands for any text', filterText)
    .option('-Q, --queue <name>', 'only tasks of this queue', filterText)
    .option('--worker <node>', 'only tasks of this worker', filterText)
    .option('--since <time>', 'only tasks that changed since then: 1h, or a time in ISO 8601', filterOf(pastDateTime))
    .option('--until <time>', 'only tasks that last changed before then', filterOf(pastDateTime))
    .option('--search <text>', 'only tasks with this text in their id, name, arguments, result or error', filterText);
}

/** Like `withApp`, but reports an invalid filter or cursor as a usage error. */
function withHistory<T>(command: Command, use: (app: Celeriac) => Promise<T>): Promise<T> {
  return withApp(command, use).catch((error: unknown) => {
    throw error instanceof InputError ? new CommandError(EX_USAGE, `error: ${error.message}`) : error;
  });
}

function summaryOf({ id, atMs, state, name, worker, exception, result, note }: PastTask): string {
  return columns([
    id,
    iso(atMs),
    state,
    name ?? '-',
    worker ?? '-',
    cutText((state === 'FAILURE' ? exception : note) ?? exception ?? result ?? '', 100),
  ]);
}

const columns = (texts: readonly string[]): string => texts.map(printable).join('  ').trimEnd();
const iso = (atMs: number): string => new Date(atMs).toISOString();
