/** `celeriac result`: waits for a task and prints what it returned. Celery: celery/bin/result.py, 5.6.3. */
import { Command } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import { TimeoutError } from '../../errors.ts';
import { TaskError } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import type { AsyncResult } from '../../results/async-result.ts';
import { sleep } from '../../util/async/sleep.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { CommandError, EX_FAILURE } from '../base/exit-codes.ts';
import { seconds } from '../base/options.ts';
import { printJson, printValue } from '../base/printing.ts';
import { formatLocation } from './why.ts';
import { forwarded } from '../../protocol/forwarding.ts';

interface ResultFlags {
  readonly task?: string;
  readonly traceback?: boolean;
  readonly timeout?: number;
  readonly json?: boolean;
}

export function resultCommand(): Command {
  return new Command('result')
    .description('Wait for a task and print its result. Exits with 1 if the task failed.')
    .argument('<task-id>', 'id of the task, as `call` prints it')
    .option('-t, --task <name>', 'name of the task; it must be registered')
    .option('--traceback', 'print the traceback that is stored now')
    .option(
      '--timeout <seconds>',
      'stop waiting after this many seconds, and report where the task is (default: never)',
      seconds,
    )
    .option('--json', "do not wait; print everything that is stored about the task, under Celery's names")
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs result 4f1b4c4e-06d5-4d59-9b07-a1a1b3b4f1a5\n')
    .action(async (id: string, flags: ResultFlags, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false });
      try {
        if (flags.task !== undefined) app.registry.get(flags.task);
        const result = app.asyncResult(id);
        if (flags.json === true) printJson(storedJson(await result.meta()));
        else if (flags.traceback === true) printValue(await result.traceback());
        else await printResult(result, { timeout: flags.timeout });
      } catch (error) {
        throw error instanceof TimeoutError ? await withReason(app, id, error) : error;
      } finally {
        await app.close();
      }
    });
}

const WHY_TIMEOUT_MS = 5000;

/**
 * Appends the explanation from `celeriac why` to a timeout error. Returns the error unchanged if that lookup fails or
 * takes too long.
 */
async function withReason(app: Celeriac, id: string, error: TimeoutError): Promise<TimeoutError> {
  const location = await Promise.race([app.why(id).catch(() => undefined), sleep(WHY_TIMEOUT_MS)]);
  return location === undefined ? error : new TimeoutError(`${error.message}\n${formatLocation(location)}`);
}

/** Converts a task's stored result metadata to JSON with Celery's field names. */
function storedJson(meta: TaskMeta): Record<string, unknown> {
  const { taskId, status, result, traceback, children, dateDone, groupId, parentId, extra } = forwarded(meta);
  return {
    ...extra,
    task_id: taskId,
    status,
    result,
    traceback,
    children,
    date_done: dateDone,
    group_id: groupId,
    parent_id: parentId,
  };
}

/**
 * Waits for the task and prints its result. With `json`, prints all of the stored metadata instead.
 *
 * @throws CommandError if the task failed.
 */
export async function printResult(
  result: AsyncResult,
  { timeout, json = false }: { readonly timeout: number | undefined; readonly json?: boolean | undefined },
): Promise<void> {
  try {
    const value = await result.get(timeout === undefined ? {} : { timeout });
    if (json) printJson(storedJson(await result.meta()));
    else printValue(forwarded(value));
  } catch (error) {
    if (!(error instanceof TaskError)) throw error;
    if (json) printJson(storedJson(await result.meta()));
    const text = error.traceback ?? `${error.excType}: ${error.message}`;
    const hint =
      "\nThe worker does not have this task. If another module than the app's defines it, list that one in the setting imports.";
    throw new CommandError(EX_FAILURE, error.excType === 'NotRegistered' ? text + hint : text, { cause: error });
  }
}
