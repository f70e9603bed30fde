/**
 * Chooses the options with which a task of celery-batches behaves after its move as it did before. That package replaces
 * Celery's strategy, so it applies no time limit or rate limit, and acknowledges a call only when its batch starts.
 */
import type { Options } from '../../config/kinds.ts';
import { camelCase } from '../../config/table.ts';
import type { PythonTask } from './python-app.ts';

/** Each limit's option, and the setting that is its default. */
const LIMITS = {
  rate_limit: 'task_default_rate_limit',
  time_limit: 'task_time_limit',
  soft_time_limit: 'task_soft_time_limit',
} as const;

/** Stands for no time limit, because a task cannot turn off that of its app. */
const WEEK_SECONDS = 604_800;

const ACKS_LATE = [
  '// Keeps the calls that wait for their batch in Redis, as celery-batches does. A crash inside the handler repeats the',
  '// batch, so make it safe to run twice.',
];

/** Returns the options that replace Python's, and the lines that declare them in the skeleton. */
export function batchOptions({ name, options }: PythonTask, settings: Options): { names: string[]; lines: string[] } {
  const limits = Object.entries(LIMITS).flatMap(([option, setting]) =>
    options[option] || settings[setting] ? [option] : [],
  );
  const timeLimits = limits.filter((option) => option !== 'rate_limit');
  // Celery 5.7 also sends the app's time limits.
  const sent = timeLimits.filter((option) => options[option] !== WEEK_SECONDS);
  const tables = [settings['task_annotations'] ?? []].flat() as Readonly<Record<string, Options | undefined>>[];
  const annotated = limits.filter((option) => tables.some((table) => table[name]?.[option] || table['*']?.[option]));
  const lines = [...ACKS_LATE, 'acksLate: true,'];
  if (limits.length > 0) lines.push(`// celery-batches ignores ${limits.join(', ')}, but celeriac does not.`);
  if (limits.includes('rate_limit')) lines.push('rateLimit: null,');
  lines.push(...timeLimits.map((option) => `${camelCase(option)}: ${WEEK_SECONDS}, // a week, in place of no limit`));
  if (sent.length > 0)
    lines.push(
      '// A time limit that Python sends with a call overrides this. So give the Python task',
      `// ${sent.map((option) => `${option}=${WEEK_SECONDS}`).join(', ')} too, and run adopt again.`,
    );
  if (annotated.length > 0)
    lines.push(
      `// task_annotations overrides these options. Change it to set no ${annotated.join(', ')} for this task.`,
    );
  return { names: ['acks_late', ...Object.keys(LIMITS)], lines };
}
