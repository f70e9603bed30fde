/** `celeriac why`: shows where a task is and what it is waiting for. Celery has no such command. */
import { Command } from 'commander';
import type { SearchProgress } from '../../broker/places/search.ts';
import { describeProgress } from '../../operations/state/explain.ts';
import type { Whereabouts } from '../../operations/state/task-location.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { snakeCaseKeys } from '../../util/values/snake-case.ts';
import { filterList, seconds, wholeNumber } from '../base/options.ts';
import { print, printJson, warn } from '../base/printing.ts';
import { withApp } from './with-app.ts';

interface WhyFlags {
  readonly queues?: readonly string[];
  readonly maxMessages: number;
  readonly timeout: number;
  readonly json?: boolean;
}

const PROGRESS_MS = 500;
/** A search that has read fewer messages was slow for another reason, such as the wait for the workers' replies. */
const PROGRESS_MIN_MESSAGES = 1000;

export function whyCommand(): Command {
  return new Command('why')
    .description('Show where a task is, what it waits for, and what you can do.')
    .argument('<task-id>', "id of a task or job, or of the group that is a chord's header")
    .option('-Q, --queues <names>', 'search only these queues, comma-separated', filterList)
    .option('--max-messages <count>', 'maximum number of messages to scan in each list', wholeNumber(1), 100_000)
    .option('-t, --timeout <seconds>', 'how long to wait for replies from workers', seconds, 1)
    .option('--json', 'print {"place": ..., "summary": ..., ...}')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs why 4f1b4c4e-06d5-4d59-9b07-a1a1b3b4f1a5\n')
    .action(async (id: string, { json = false, ...options }: WhyFlags, command: Command) => {
      const location = await withApp(command, (app) => app.why(id, { ...options, onProgress: showProgress() }));
      if (json) printJson(snakeCaseKeys(location));
      else print(formatLocation(location));
    });
}

export function formatLocation({ summary, advice }: Whereabouts): string {
  return advice === null ? printable(summary) : `${printable(summary)}\n${printable(advice)}`;
}

/** Returns a throttled callback that prints search progress to stderr. A short search prints nothing. */
export function showProgress(): (progress: SearchProgress) => void {
  let shownAt = performance.now();
  return (progress) => {
    if (progress.looked < PROGRESS_MIN_MESSAGES || performance.now() - shownAt < PROGRESS_MS) return;
    shownAt = performance.now();
    warn(printable(`Still searching, ${describeProgress(progress).text}`));
  };
}
