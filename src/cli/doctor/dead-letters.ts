/** Finds dead letters that could not run. Those of tasks that failed in the ordinary way are left out. */
import type { DeadLetters } from '../../broker/admin/dead-letters.ts';
import { NotRegisteredError } from '../../errors.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import type { Finding } from './finding.ts';

/** The search begins with the newest dead letter, and ends at the first of these two limits. */
const MAX_LETTERS = 1000;
const MAX_BYTES = 8_388_608;
/** Maximum number of task names that are reported, and the length of each. */
const MAX_NAMES = 5;
const MAX_NAME_LENGTH = 200;

export async function deadLetterFindings(deadLetters: Pick<DeadLetters, 'each'>): Promise<Finding[]> {
  const counts = new Map<string | null, number>();
  const unregistered: string[] = [];
  let [letters, bytes, isPartial] = [0, 0, false];
  for await (const { taskName, deadLetterQueue, message, reason } of deadLetters.each({ limit: MAX_LETTERS + 1 })) {
    isPartial = letters >= MAX_LETTERS || bytes >= MAX_BYTES;
    if (isPartial) break;
    letters += 1;
    bytes += message.length;
    if (deadLetterQueue !== null) continue;
    counts.set(taskName, (counts.get(taskName) ?? 0) + 1);
    if (taskName !== null && reason === new NotRegisteredError(taskName).message) unregistered.push(taskName);
  }
  if (counts.size === 0) return [];

  const total = [...counts.values()].reduce((sum, count) => sum + count, 0);
  const names = [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, MAX_NAMES)
    .map(([task, count]) =>
      task === null
        ? `${count} without a readable task name`
        : `${count} of ${printable(task.slice(0, MAX_NAME_LENGTH))}`,
    );
  if (counts.size > MAX_NAMES) names.push(`and calls of ${counts.size - MAX_NAMES} more`);
  const [stay, them, callers] =
    total === 1 ? ['stays a dead letter', 'it', 'Its caller'] : ['stay dead letters', 'them', 'Their callers'];
  const problem =
    `${isPartial ? 'At least ' : ''}${pluralize(total, 'message')} could not run, and ${stay} until you requeue or ` +
    `discard ${them} (${names.join(', ')}). ${callers} may have seen no error`;
  const text = withCommand(`${problem}. Check the reasons`, 'celeriac dead-letter list');
  // The console links each number to exactly what it counts, and its list of dead letters also has the failed tasks.
  const summary = 'There are dead letters that could not run. Their callers may have seen no error';
  const cause = unregistered.length === total && { unregistered: [...new Set(unregistered)] };
  return [{ cost: 'delays', kind: 'dead-letters', subject: null, summary, text, ...cause }];
}
