/** Ranks the tasks of a Python app from the easiest to move, from the needs that python/celeriac_needs.py has found. */
import type { TaskNeeds, Use } from './python-app.ts';

/** The groups, by what a move takes, the easiest first. */
const TITLES = {
  whole: 'Can move whole',
  unclear: 'Read these yourself',
  split: 'Port their queries or packages, or split them',
  port: 'Port their queries or packages',
  done: 'Already split',
} as const;

const SPLIT_ADVICE =
  'To split a task, keep loading and saving in Python, and move the network I/O. That costs more CPU, so it pays only if calls wait for a free Python ' +
  'process while the others wait for the network: see "How do I move only the slow part of a Python task?" in docs/write/recipes.md.';

const ESTIMATE =
  'This ranking is an estimate from the source of each task, and of the plain functions that it calls, two levels deep. ' +
  'It misses what most methods, properties, task classes and signal handlers do, so read a task before you move it.';

interface Ranked {
  readonly name: string;
  readonly group: keyof typeof TITLES;
  readonly reason: string;
  /** The number of calls between the task and its network I/O. Nearer I/O is easier to take out. */
  readonly distance: number;
}

/**
 * Returns the paragraphs of the report's section.
 *
 * @param maxTasks - the most tasks to list for each group
 */
export function rankingSection(needs: Readonly<Record<string, TaskNeeds>>, maxTasks = Infinity): string[] {
  const ranked = Object.entries(needs)
    .map(([name, own]): Ranked => ({ name, ...judge(own), distance: own.network?.via.length ?? Number.MAX_VALUE }))
    .toSorted((a, b) => a.distance - b.distance || (a.name < b.name ? -1 : 1));
  const sections = Object.entries(TITLES).flatMap(([group, title]) => {
    const tasks = ranked.filter((task) => task.group === group);
    if (tasks.length === 0) return [];
    const lines = tasks.slice(0, maxTasks).map(({ name, reason }, i) => `${i + 1}. \`${name}\` ${reason}.`);
    return [
      `### ${title}: ${tasks.length}`,
      lines.join('\n'),
      ...(tasks.length > maxTasks ? [`And ${tasks.length - maxTasks} more (see adopt-report.md).`] : []),
      ...(group === 'split' ? [SPLIT_ADVICE] : []),
    ];
  });
  return sections.length === 0 ? [] : ['## Where to start', ESTIMATE, ...sections];
}

function judge({ orm, network, python, unread, handoff }: TaskNeeds): Pick<Ranked, 'group' | 'reason'> {
  const io = network && `does network I/O (${describe(network)})`;
  const tie = orm ? `uses the ORM (${describe(orm)})` : python && `needs a Python package (${describe(python)})`;
  const doubt = unread === undefined ? '' : `, but some code was not read (${describe(unread)})`;
  if (handoff !== undefined && io === undefined)
    return { group: 'done', reason: `passes its work on to other tasks (${describe(handoff)})${doubt}` };
  if (tie !== undefined)
    return io === undefined
      ? { group: 'port', reason: `${tie}${doubt}` }
      : { group: 'split', reason: `${io} and ${tie}` };
  const start = io === undefined ? '' : `${io}, and `;
  // Code that was not read may use the ORM, so finding nothing is not enough.
  return unread === undefined
    ? { group: 'whole', reason: `${start}shows no use of the ORM or of a Python-only package` }
    : { group: 'unclear', reason: `${start}depends on code that was not read (${describe(unread)})` };
}

function describe({ name, via }: Use): string {
  return via.length === 0 ? name : `${name}, through ${via.join(' > ')}`;
}
