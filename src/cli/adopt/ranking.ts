/** Ranks the tasks of a Python app by how well they can move, from the needs that python/celeriac_needs.py has found. */
import type { TaskNeeds, Use } from './python-app.ts';

/** The verdicts, best first. */
const TITLES = {
  whole: 'Can move whole',
  split: 'Worth splitting',
  unclear: 'Read these yourself',
  stay: 'Should stay in Python',
  done: 'Already split',
} as const;

const SPLIT_ADVICE =
  'Keep loading and saving in Python, and move the network I/O. A split costs more CPU, so it pays only if calls wait for a free Python ' +
  'process while the others wait for the network: see "How do I move only the slow part of a Python task?" in docs/write/recipes.md.';

const ESTIMATE =
  'This ranking is an estimate from the source of each task, and of the plain functions that it calls, two levels deep. ' +
  'It misses what most methods, properties, task classes and signal handlers do, so read a task before you move it.';

interface Ranked {
  readonly name: string;
  readonly verdict: keyof typeof TITLES;
  readonly reason: string;
  /** The number of calls between the task and its network I/O. Nearer I/O is easier to take out. */
  readonly distance: number;
}

/**
 * Returns the paragraphs of the report's section.
 *
 * @param maxTasks - the most tasks to list for each verdict
 */
export function rankingSection(needs: Readonly<Record<string, TaskNeeds>>, maxTasks = Infinity): string[] {
  const ranked = Object.entries(needs)
    .map(([name, own]): Ranked => ({ name, ...judge(own), distance: own.network?.via.length ?? Number.MAX_VALUE }))
    .toSorted((a, b) => a.distance - b.distance || (a.name < b.name ? -1 : 1));
  const groups = Object.entries(TITLES).flatMap(([verdict, title]) => {
    const tasks = ranked.filter((task) => task.verdict === verdict);
    if (tasks.length === 0) return [];
    const lines = tasks.slice(0, maxTasks).map(({ name, reason }, i) => `${i + 1}. \`${name}\` ${reason}.`);
    return [
      `### ${title}: ${tasks.length}`,
      lines.join('\n'),
      ...(tasks.length > maxTasks ? [`And ${tasks.length - maxTasks} more (see adopt-report.md).`] : []),
      ...(verdict === 'split' ? [SPLIT_ADVICE] : []),
    ];
  });
  return groups.length === 0 ? [] : ['## Where to start', ESTIMATE, ...groups];
}

function judge({ orm, network, python, unread, handoff }: TaskNeeds): Pick<Ranked, 'verdict' | 'reason'> {
  const io = network && `does network I/O (${describe(network)})`;
  const tie = orm ? `uses the ORM (${describe(orm)})` : python && `needs a Python package (${describe(python)})`;
  const doubt = unread === undefined ? '' : `, but some code was not read (${describe(unread)})`;
  if (handoff !== undefined && io === undefined)
    return { verdict: 'done', reason: `passes its work on to other tasks (${describe(handoff)})${doubt}` };
  if (tie !== undefined)
    return io === undefined
      ? { verdict: 'stay', reason: `${tie}, and no network I/O was found${doubt}` }
      : { verdict: 'split', reason: `${io} and ${tie}` };
  const start = io === undefined ? '' : `${io}, and `;
  // Code that was not read may use the ORM, so finding nothing is not enough.
  return unread === undefined
    ? { verdict: 'whole', reason: `${start}shows no use of the ORM or of a Python-only package` }
    : { verdict: 'unclear', reason: `${start}depends on code that was not read (${describe(unread)})` };
}

function describe({ name, via }: Use): string {
  return via.length === 0 ? name : `${name}, through ${via.join(' > ')}`;
}
