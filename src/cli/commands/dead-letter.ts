/**
 * `celeriac dead-letter`: lists, requeues and discards messages that could not be run or that failed permanently.
 * Celery has no such command, because it drops these messages.
 */
import { Command } from 'commander';
import type { DeadLetter, DeadLetterChoice } from '../../broker/admin/dead-letters.ts';
import type { Celeriac } from '../../app/app.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { bodyBytes, decodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import { dumps } from '../../protocol/serializers/json.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { tryOr } from '../../util/values/try-or.ts';
import { confirm } from '../base/confirm.ts';
import { CommandError, EX_FAILURE, EX_USAGE } from '../base/exit-codes.ts';
import { filterText, wholeNumber } from '../base/options.ts';
import { readAnyBody } from '../base/message-body.ts';
import { print, printableJson, printJson, warn, type JsonFlag } from '../base/printing.ts';
import { withApp } from './with-app.ts';

interface ListFlags extends JsonFlag {
  readonly limit: number;
  readonly queue?: string;
  readonly cursor?: string;
}

interface SelectionFlags extends JsonFlag {
  readonly all?: boolean;
  readonly queue?: string;
  readonly force?: boolean;
}

const EXAMPLE_ID = '1760000000000-0';
/** Maximum number of body bytes in the human-readable output. `--json` prints the whole message. */
const MAX_SHOWN_BYTES = 4096;

export function deadLetterCommand(): Command {
  return new Command('dead-letter')
    .summary('Show messages that could not run; send them back or delete them.')
    .description(
      'Show messages that no celeriac worker could run, and tasks that failed permanently if' +
        ' task_dead_letter_queue is set. Send them back to their queues, or delete them.',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac -A ./tasks.mjs dead-letter list --queue mails' +
        '\n  $ celeriac -A ./tasks.mjs dead-letter requeue --all --queue mails\n',
    )
    .addCommand(listCommand())
    .addCommand(showCommand())
    .addCommand(requeueCommand())
    .addCommand(discardCommand());
}

function listCommand(): Command {
  return new Command('list')
    .description('List dead letters, the latest first: id, time, queue, task, size, reason.')
    .option('--limit <n>', 'maximum number to list', wholeNumber(1), 100)
    .option('-Q, --queue <name>', 'only messages of this queue, or of this dead letter queue', filterText)
    .option('--cursor <cursor>', 'show the next page: the cursor printed after the previous page')
    .option(
      '--json',
      'print {"dead_letters": [{"id", "time", "queue", "reason", "task", "task_id", "size"}], "next_cursor"}',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac dead-letter list --limit 20' +
        "\n  $ celeriac dead-letter list --json | jq -r '.dead_letters[].reason'\n",
    )
    .action(async ({ json, ...query }: ListFlags, command: Command) => {
      const summaries: Record<string, unknown>[] = [];
      const nextCursor = await withApp(command, async (app) => {
        let last = '';
        let left = query.limit;
        // Fetch one dead letter more than the limit. If it exists, there is another page, and the last listed id is the
        // cursor.
        for await (const letter of app.deadLetters.each({ ...query, limit: query.limit + 1 })) {
          if (left === 0) return last;
          if (json === true) summaries.push(summaryOf(letter));
          else print(formatLine(letter));
          last = letter.id;
          left -= 1;
        }
        return null;
      });
      if (json === true) printJson({ dead_letters: summaries, next_cursor: nextCursor });
      else if (nextCursor !== null) warn(`more: --cursor ${nextCursor}`);
    });
}

function showCommand(): Command {
  return new Command('show')
    .description('Show one message with the reason, its headers and its body.')
    .argument('<id>', 'id of the message, as `list` prints it, or of its task')
    .option('--json', 'print JSON, with the message as base64')
    .addHelpText('after', `\nExample:\n  $ celeriac dead-letter show ${EXAMPLE_ID}\n`)
    .action(async (id: string, { json }: JsonFlag, command: Command) => {
      const lines = await withApp(command, async (app) => {
        const letter = await app.deadLetters.get(id);
        if (letter === null) throw notFoundError([id]);
        if (json === true) return [printableJson({ ...summaryOf(letter), message: letter.message.toString('base64') })];
        return describe(letter, app.config.celeriacMaxMessageBytes);
      });
      for (const line of lines) print(line);
    });
}

function requeueCommand(): Command {
  return withSelectionOptions(new Command('requeue'))
    .description(
      'Send messages back to their queues. Correct the cause first: a message that still cannot run comes back,' +
        ' and some messages crash Python workers that take them. Tasks that failed run again under their old ids.',
    )
    .option('--json', 'print {"requeued": [...]}')
    .addHelpText(
      'after',
      `\nExamples:\n  $ celeriac dead-letter requeue ${EXAMPLE_ID}\n  $ celeriac dead-letter requeue --all --queue mails\n`,
    )
    .action(async (ids: string[], flags: SelectionFlags, command: Command) => {
      const choice = parseSelection(ids, flags);
      const { requeued, discarded } = await withApp(command, async (app) => {
        await replaceTaskIds(app, ids);
        return app.deadLetters.requeueAndReport(choice);
      });
      if (flags.json === true) printJson({ requeued });
      else print(`${pluralize(requeued.length, 'message')} requeued.`);
      for (const { notice } of discarded) warn(printable(notice));
      expectAll(ids, [...requeued, ...discarded.map(({ id }) => id)]);
    });
}

function discardCommand(): Command {
  return withSelectionOptions(new Command('discard'))
    .description('Delete messages. This cannot be undone.')
    .option('-f, --force', 'do not ask for confirmation')
    .option('--json', 'print {"discarded": [...]}; needs -f')
    .addHelpText(
      'after',
      `\nExamples:\n  $ celeriac dead-letter discard ${EXAMPLE_ID}\n  $ celeriac dead-letter discard -f --all\n`,
    )
    .action(async (ids: string[], flags: SelectionFlags, command: Command) => {
      const choice = parseSelection(ids, flags);
      if (flags.force !== true) {
        const which = ids.length > 0 ? ids.join(', ') : `all of ${flags.queue ?? 'them'}`;
        await confirm(`This will delete dead letters: ${which}.`, 'Are you sure you want to delete them?');
      }
      const discarded = await withApp(command, async (app) => {
        await replaceTaskIds(app, ids);
        return app.deadLetters.discard(choice);
      });
      if (flags.json === true) printJson({ discarded });
      else print(`${pluralize(discarded.length, 'message')} discarded.`);
      expectAll(ids, discarded);
    });
}

function withSelectionOptions(command: Command): Command {
  return command
    .argument('[id...]', 'ids of the messages, as `list` prints them, or of their tasks')
    .option('--all', 'all messages')
    .option('-Q, --queue <name>', 'with --all: only messages of this queue', filterText);
}

function parseSelection(ids: readonly string[], { all = false, queue }: SelectionFlags): DeadLetterChoice {
  if (all === ids.length > 0) throw new CommandError(EX_USAGE, 'error: give ids, or --all');
  if (!all && queue !== undefined) throw new CommandError(EX_USAGE, 'error: --queue requires --all');
  if (!all) return ids;
  return queue === undefined ? 'all' : { queue };
}

/**
 * Replaces task ids with the ids of their dead letters, in place. The caller later checks `ids` against the result of
 * `requeue` or `discard`, which contains only dead letter ids.
 */
async function replaceTaskIds({ deadLetters }: Celeriac, ids: string[]): Promise<void> {
  const finder = deadLetters.finder();
  for (const [at, id] of ids.entries()) ids[at] = (await finder.find(id))?.id ?? id;
}

function expectAll(ids: readonly string[], done: readonly string[]): void {
  const left = ids.filter((id) => !done.includes(id));
  if (left.length > 0) throw notFoundError(left);
}

function notFoundError(ids: readonly string[]): CommandError {
  return new CommandError(EX_FAILURE, `Error: not among the dead letters, or cannot be moved: ${ids.join(', ')}`);
}

function summaryOf(letter: DeadLetter): Record<string, unknown> {
  const { id, time, queue, reason, deadLetterQueue, taskName, taskId, message } = letter;
  const summary = {
    id,
    time: time.toISOString(),
    queue,
    reason,
    task: taskName,
    task_id: taskId,
    size: message.length,
  };
  return deadLetterQueue === null ? summary : { ...summary, dead_letter_queue: deadLetterQueue };
}

function formatLine(letter: DeadLetter): string {
  const { id, time, queue, reason, deadLetterQueue, message } = letter;
  return [id, time.toISOString(), (deadLetterQueue ?? queue) || '-', formatTask(letter), `${message.length}b`, reason]
    .map(printable)
    .join('  ');
}

function formatTask({ taskName, taskId }: DeadLetter): string {
  return `${taskName ?? '-'}${taskId === null ? '' : `[${taskId}]`}`;
}

async function describe(letter: DeadLetter, maxBytes: number): Promise<string[]> {
  const lines = [
    `id: ${letter.id}`,
    `time: ${letter.time.toISOString()}`,
    `queue: ${letter.queue || '-'}`,
    ...(letter.deadLetterQueue === null ? [] : [`dead letter queue: ${letter.deadLetterQueue}`]),
    `reason: ${letter.reason}`,
    `task: ${formatTask(letter)}`,
    `size: ${letter.message.length}b`,
  ];
  const envelope = tryOr(() => decodeEnvelope(letter.message.toString()), null);
  // A message that is not a valid kombu JSON envelope has no headers or body to show. Print its raw bytes instead. The
  // `reason` line above already says what is wrong with it.
  if (envelope === null) return [...lines, `message: ${formatBytes(letter.message)}`].map(printable);
  lines.push(
    `content type: ${envelope.contentType ?? '-'}`,
    `headers: ${dumps(envelope.headers)}`,
    `properties: ${dumps(envelope.properties)}`,
    `body: ${await formatBody(envelope, maxBytes)}`,
  );
  return lines.map(printable);
}

async function formatBody(envelope: Envelope, maxBytes: number): Promise<string> {
  try {
    return truncate(pyRepr(await readAnyBody(envelope, maxBytes)));
  } catch (error) {
    const bytes = tryOr(() => bodyBytes(envelope), null) ?? Buffer.from(envelope.body);
    return `${formatBytes(bytes)} (${errorMessage(error)})`;
  }
}

/**
 * Formats bytes like Python's `repr()`. Non-printable bytes are escaped, so the terminal cannot interpret them as
 * control sequences.
 */
function formatBytes(bytes: Buffer): string {
  const rest = bytes.length - MAX_SHOWN_BYTES;
  return pyRepr(bytes.subarray(0, MAX_SHOWN_BYTES)) + (rest > 0 ? `... and ${rest} more` : '');
}

function truncate(text: string): string {
  return text.length > MAX_SHOWN_BYTES
    ? `${text.slice(0, MAX_SHOWN_BYTES)}... and ${text.length - MAX_SHOWN_BYTES} more`
    : text;
}
