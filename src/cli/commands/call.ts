/** `celeriac call`: sends a task by name and prints its id. Celery: celery/bin/call.py, 5.6.3. */
import { Command } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import type { AsyncResult } from '../../results/async-result.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { sleep } from '../../util/async/sleep.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';
import { jsonDict, jsonList, futureDateTime, seconds, secondsOrDateTime, wholeNumber } from '../base/options.ts';
import { print, printJson, warn } from '../base/printing.ts';
import { printResult } from './result.ts';
import { sendingForOperator } from '../../tasks/context/passed-headers.ts';

interface CallFlags {
  readonly args: unknown[];
  readonly kwargs: Record<string, unknown>;
  readonly eta?: Date;
  readonly countdown?: number;
  readonly expires?: number | Date;
  readonly serializer?: string;
  readonly queue?: string;
  readonly exchange?: string;
  readonly routingKey?: string;
  readonly priority?: number;
  readonly json?: boolean;
  /** Maximum number of seconds to wait for the result, or true to wait forever. */
  readonly wait?: number | true;
}

export function callCommand(): Command {
  return new Command('call')
    .description('Send a task by its name, and print its id.')
    .argument('<name>', 'name of the task')
    .option('-a, --args <json>', 'positional arguments, as a JSON list', jsonList, [])
    .option('-k, --kwargs <json>', 'keyword arguments, as a JSON object', jsonDict, {})
    .option(
      '--eta <time>',
      'start at this time (ISO 8601, UTC by default), or after a delay such as 1h',
      futureDateTime,
    )
    .option('--countdown <seconds>', 'start after this many seconds', seconds)
    .option('--expires <time>', 'do not start after this time, or this many seconds', secondsOrDateTime)
    .option('--serializer <name>', "how arguments are serialized (default: as the app's code sends them)")
    .option('--queue <name>', 'queue to send to')
    .option('--exchange <name>', 'exchange to publish through')
    .option('--routing-key <key>', 'routing key to publish with')
    .option('--priority <n>', 'priority, 0 to 9; 0 is served first', wholeNumber(0))
    .option('--wait [seconds]', 'wait for the task, at most this long, and print its result', seconds)
    .option('--json', 'print {"task_id": ...}; with --wait everything that is stored about the task')
    .addHelpText(
      'after',
      `\nExample:\n  $ celeriac -A ./tasks.mjs call tasks.add -a '[2, 2]' -k '{"z": 1}' --countdown 10` +
        `\n  $ celeriac -A ./tasks.mjs call tasks.add -a '[2, 2]' --wait\n`,
    )
    .action(async (name: string, flags: CallFlags, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false, autoDetect: flags.wait !== undefined });
      try {
        const { json, wait, ...options } = flags;
        await checkCall(app, name, flags);
        const serializer = app.registry.find(name)?.options.serializer;
        const send = (): Promise<AsyncResult> => app.sendTask(name, { ...(serializer && { serializer }), ...options });
        const result = await sendingForOperator(app.config, send);
        if (wait !== undefined) void warnIfUnserved(app, result);
        if (wait !== undefined) await printResult(result, { timeout: wait === true ? undefined : wait, json });
        else if (json === true) printJson({ task_id: result.id });
        else print(result.id);
      } finally {
        await app.close();
      }
    });
}

/** Time to wait for the result before checking whether any worker can run the task. */
const PENDING_CHECK_DELAY_MS = 2000;

async function warnIfUnserved(app: Celeriac, result: AsyncResult): Promise<void> {
  await sleep(PENDING_CHECK_DELAY_MS);
  try {
    if (await result.ready()) return;
    const reason = await app.canvas.results.whyPending?.(result);
    if (reason !== undefined) warn(`${result.id}: ${reason}`);
  } catch {
    // This check only prints a hint, so ignore its errors. Either the result has arrived and the app is closed, or
    // Redis is unreachable, which the command's own wait for the result reports.
  }
}

/**
 * Validates the task name and arguments against the local app before the task is sent.
 *
 * With `--wait`, invalid arguments are an error. Without it they only cause a warning, because the worker may run
 * different code. An unknown task name is never an error: it may be a typo, but it may also belong to a Python worker.
 */
async function checkCall(app: Celeriac, name: string, { args, kwargs, wait }: CallFlags): Promise<void> {
  try {
    await app.loadTasks();
  } catch (error) {
    warn(`the call is not checked: ${errorMessage(error)}`);
    return;
  }
  const task = app.registry.find(name);
  if (task === undefined) {
    const nearest = nearestName(name, app.registry.names());
    if (nearest !== null) warn(`the app has no task ${name}; did you mean ${nearest}? Sending it anyway.`);
    return;
  }
  try {
    if (task.options.typing && task.kind === 'function') await task.bind(args, kwargs);
  } catch (cause) {
    const reason = errorMessage(cause);
    if (wait !== undefined) throw new CommandError(EX_USAGE, `Error: ${reason}`, { cause });
    warn(`${reason}. Sending it anyway.`);
  }
}
