/** Implements `app.history.workflow()`: the tasks of a workflow with their states, and what blocks it. */
import { series } from '../../features/jobs/store/resumes/current-job.ts';
import { failedPartOf } from '../../protocol/exceptions.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { chordProgress, counted, joined, say, type CountedText, type Text } from '../base/counted-text.ts';
import { Fleet } from '../base/fleet.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { MAX_MESSAGES, survey, fullSearch, type Surveyed } from '../state/survey.ts';
import type { Node, WorkflowGraph } from './workflow-graph.ts';
import { WorkflowSearch } from './workflow-search.ts';
import type { Unknown, Workflow, WorkflowChord, WorkflowTask } from './workflow-types.ts';

const MAX_TASKS = 500;
/** Maximum number of blocking tasks that the summary names. */
const MAX_NAMED = 3;
const LOST_PART_NOTE = 'Its first run was lost with its worker, so its chord has counted it as failed.';

export async function workflow(ports: OperationsPorts, id: string): Promise<Workflow> {
  if (typeof id !== 'string' || id === '') throw new TypeError('workflow() needs the id of a task');
  const [fleet, past] = await Promise.all([Fleet.open(ports), ports.past()]);
  const scope = await fullSearch(fleet);
  const search = new WorkflowSearch(ports, fleet, scope);
  await search.run(id, past);
  const { graph } = search;
  const isDone = ({ id: taskId, groupId }: Node): number =>
    Number(past.task(taskId)?.state === 'SUCCESS' || graph.groups.get(groupId ?? '')?.counted.has(taskId) === true);
  const isCentral = ({ id: taskId, after }: Node): number => Number(taskId === id || after.size > 1);
  const all = [...graph.nodes.values()];
  const kept = new Set(
    all.toSorted((a, b) => isCentral(b) - isCentral(a) || isDone(a) - isDone(b)).slice(0, MAX_TASKS),
  );
  const nodes = all.filter((node) => kept.has(node));
  const ids = nodes.map((node) => node.id);
  const { surveyed } = await survey(ports, fleet, ids, scope);
  const chords = chordsOf(graph);
  const partIds = nodes.flatMap((node) => (node.groupId === null ? [] : node.id));
  const flags = await ports.flags.read('lost-part', partIds);
  // The ids of a part and of its chord can be used again.
  const hasFailedChord = (partId: string, groupId: string): boolean =>
    graph.nodes.get(partId)?.groupId === groupId &&
    ![...graph.group(groupId).bodyIds].some((bodyId) => surveyed.get(bodyId)?.verdict?.state === 'SUCCESS');
  const lost = new Set([...flags].flatMap(([partId, groupId]) => (hasFailedChord(partId, groupId) ? partId : [])));
  const current = await withoutFormerIds(ports, nodes, surveyed);
  const tasks = inOrder(current.map((node) => taskOf(node, surveyed, graph, chords, lost)));
  const unknowns = unknownsOf(tasks, chords, surveyed.get(id), fleet);
  if (!search.isComplete) {
    const text = `A queue has more than ${MAX_MESSAGES.toLocaleString('en-US')} messages, and was not searched to its end.`;
    unknowns.push({ text, setting: null });
  }
  const isTruncated = graph.isTruncated || nodes.length < all.length;
  const { text: summary, counts } = summaryOf(tasks, chords);
  return { summary, counts, tasks, chords, unknowns, isTruncated };
}

/** Joins the ids of each resumed job in the node of its latest one. */
async function withoutFormerIds(
  ports: OperationsPorts,
  nodes: readonly Node[],
  surveyed: ReadonlyMap<string, Surveyed>,
): Promise<Node[]> {
  const store = await jobStoreOf(ports);
  const latestIds = new Map<string, string>();
  for (const [id, { evidence }] of surveyed) {
    const { resumedAs, outcome } = evidence.stored;
    if (store === null || resumedAs === null || (outcome === 'FAILURE' && isCountedFailure(id, surveyed))) continue;
    latestIds.set(id, (await series(store, id)).findLast((job) => surveyed.has(job.id))?.id ?? id);
  }
  const latestOf = (id: string): string => latestIds.get(id) ?? id;
  return [...Map.groupBy(nodes, ({ id }) => latestOf(id))].map(([id, same]) => {
    const after = new Set(same.flatMap((node) => [...node.after].map(latestOf)));
    after.delete(id);
    return { ...((same.find((node) => node.id === id) ?? same[0]) as Node), after };
  });
}

function chordsOf(graph: WorkflowGraph): WorkflowChord[] {
  return [...graph.groups].flatMap(([groupId, { bodyIds, size, counted }]) => {
    const [bodyId = null] = bodyIds;
    if (size === null && bodyId === null) return [];
    const named = new Set([...counted, ...graph.partsOf(groupId).map(({ id }) => id)]).size;
    const finished = size === null ? null : counted.size;
    return [{ groupId, bodyId, size, finished, unidentified: Math.max(0, (size ?? 0) - named) }];
  });
}

function taskOf(
  node: Node,
  surveyed: ReadonlyMap<string, Surveyed>,
  graph: WorkflowGraph,
  chords: readonly WorkflowChord[],
  lost: ReadonlySet<string>,
): WorkflowTask {
  const { id, groupId } = node;
  const { verdict, evidence } = surveyed.get(id) as Surveyed;
  const { stored, message, report, task: recorded } = evidence;
  const after = [...node.after].filter((before) => surveyed.has(before));
  const isContinued = isContinuedFailure(id, surveyed);
  const state = isContinued ? 'RESUMED' : (verdict?.state ?? null);
  const isOutstanding = (before: string): boolean => {
    if (lost.has(before)) return true;
    if (isContinuedFailure(before, surveyed)) return false;
    const other = surveyed.get(before)?.verdict;
    // A task without a stored result has still ended if its chord has counted it.
    return other == null ? !isCounted(graph, before) : other.state !== 'SUCCESS';
  };
  const waits =
    after.some(isOutstanding) ||
    chords.some((chord) => chord.unidentified > 0 && graph.group(chord.groupId).bodyIds.has(id));
  // A task that a failure before it has failed, or that replaced itself with a chord, has a state but no run.
  const hasRun =
    (recorded !== undefined && state !== 'IGNORED') || (message ?? report) !== undefined || stored.startedBy !== null;
  const isSent = after.length === 0 || (state !== null && (hasRun || !waits)) || isCounted(graph, id);
  const hasEnded =
    state === 'SUCCESS' ||
    isContinued ||
    (state === null && (isCounted(graph, id) || hasSuccessor(id, graph, surveyed)));
  return {
    id,
    name: node.name ?? recorded?.name ?? stored.taskName ?? message?.taskName ?? report?.taskName ?? null,
    state,
    isSent,
    after,
    groupId,
    worker: verdict?.worker ?? null,
    queue: message?.queue || (recorded?.queue ?? null),
    exception: state === 'FAILURE' ? (recorded?.exception ?? stored.exception) : null,
    note: lost.has(id) ? LOST_PART_NOTE : (verdict?.note ?? null),
    isBlocking: lost.has(id) || (!hasEnded && (isSent || !waits)),
    hasFailedChord: lost.has(id),
  };
}

/** True for a failed job whose successor carries on the workflow. A chord that has counted the failure stays failed. */
function isContinuedFailure(id: string, surveyed: ReadonlyMap<string, Surveyed>): boolean {
  const stored = surveyed.get(id)?.evidence.stored;
  return stored?.outcome === 'FAILURE' && stored.resumedAs !== null && !isCountedFailure(id, surveyed);
}

function isCountedFailure(id: string, surveyed: ReadonlyMap<string, Surveyed>): boolean {
  return [...surveyed.values()].some(({ evidence }) => failedPartOf(evidence.stored.exception ?? '') === id);
}

function isCounted({ nodes, groups }: WorkflowGraph, id: string): boolean {
  return groups.get(nodes.get(id)?.groupId ?? '')?.counted.has(id) === true;
}

/** True if a task that follows this one has been sent. */
function hasSuccessor(id: string, { nodes }: WorkflowGraph, surveyed: ReadonlyMap<string, Surveyed>): boolean {
  return [...surveyed].some(([other, { verdict }]) => verdict !== null && nodes.get(other)?.after.has(id) === true);
}

/** Sorts tasks so that each comes after those that it follows. */
function inOrder(tasks: readonly WorkflowTask[]): WorkflowTask[] {
  const left = new Map(tasks.map((task) => [task.id, task]));
  const sorted: WorkflowTask[] = [];
  const visit = (id: string): void => {
    const task = left.get(id);
    if (task === undefined) return;
    left.delete(id);
    for (const before of task.after) visit(before);
    sorted.push(task);
  };
  for (const { id } of tasks) visit(id);
  return sorted;
}

function unknownsOf(
  tasks: readonly WorkflowTask[],
  chords: readonly WorkflowChord[],
  own: Surveyed | undefined,
  fleet: Fleet,
): Unknown[] {
  const unknowns: Unknown[] = [];
  const add = (setting: string, text: string): void => void unknowns.push({ text, setting });
  const unidentified = chords.reduce((sum, chord) => sum + chord.unidentified, 0);
  if (unidentified > 0)
    add(
      'task_track_started',
      `${pluralize(unidentified, 'part')} cannot be identified. Such a part may not have been sent yet, have been purged, ` +
        'have been discarded by a Python worker that lacks its task, or have raised Ignore, which a chord never counts. ' +
        'If a Python worker runs it or died with it, only task_track_started shows which chord it belongs to.',
    );
  if (chords.some(({ bodyId }) => bodyId === null))
    add(
      'task_acks_late',
      "The chord's body is named only in the messages of its parts. A Python worker keeps the message of a running " +
        'task in Redis only with task_acks_late.',
    );
  if (tasks.length === 1 && chords.length === 0 && own !== undefined) {
    const { verdict, evidence } = own;
    const { stored, message, past } = evidence;
    const worker = verdict?.worker;
    const isNode =
      fleet.members.some(({ node }) => node === worker) ||
      past.workers.some(({ name, language }) => name === worker && language === 'node');
    if (verdict === null)
      add(
        'task_acks_late',
        'No source knows this id. The body of a chord whose remaining parts run on Python workers is known only with ' +
          'task_acks_late.',
      );
    else if (!isNode && message === undefined && (stored.state ?? 'PENDING') === 'PENDING')
      add(
        'task_track_started',
        'Whether this task is a part of a chord is not known. A Python worker shows that only in a stored state, which ' +
          'a running task has with task_track_started.',
      );
  } else if (tasks.some(({ name, isSent }) => name === null && isSent))
    add('result_extended', 'The name of a finished task is known only from its events, or with result_extended.');
  if (tasks.some(({ name, isSent }) => name === null && !isSent))
    unknowns.push({
      text: 'A task that was not sent has its name only in the messages of the tasks before it, and none is left in Redis.',
      setting: null,
    });
  return unknowns;
}

function namesOf(tasks: readonly WorkflowTask[]): Text[] {
  const named = tasks.slice(0, MAX_NAMED).map(({ id, name, state, isSent, worker, hasFailedChord }) => {
    const where = worker === null || state === 'PENDING' ? '' : ` on ${worker}`;
    // The chord has counted the lost run of a part, whatever has become of the task since.
    const status = hasFailedChord
      ? 'its first run was lost, which failed its chord'
      : `${state ?? (isSent ? 'not found' : 'not sent')}${where}`;
    return `${name === null ? id : `${name}[${id}]`} (${status})`;
  });
  const more = tasks.slice(MAX_NAMED).map(({ id }) => id);
  return more.length > 0 ? [...named, counted('tasks', pluralize(more.length, 'more task'), more.length, more)] : named;
}

function summaryOf(tasks: readonly WorkflowTask[], chords: readonly WorkflowChord[]): CountedText {
  const hasFailed = ({ state, hasFailedChord }: WorkflowTask): boolean => state === 'FAILURE' || hasFailedChord;
  const named = namesOf(tasks.filter((task) => task.isBlocking && !hasFailed(task)));
  const unidentified = chords.reduce((sum, chord) => sum + chord.unidentified, 0);
  if (unidentified > 0) named.push(`${pluralize(unidentified, 'part')} that cannot be identified`);
  const failed = tasks.filter(hasFailed);
  if (failed.length > 0) {
    // Those that were not sent have only inherited a failure.
    const causes = failed.filter(({ isSent }) => isSent);
    const rest = named.length === 0 ? '' : say` There is no result of ${joined(named, ', ')}.`;
    return say`The workflow has failed at ${joined(namesOf(causes.length > 0 ? causes : failed), ', ')}.${rest}`;
  }
  if (named.length === 0) return say`All known tasks of this workflow have finished.`;
  const open = chords.find(({ size, finished }) => size !== null && (finished ?? 0) < size);
  if (open === undefined) return say`The workflow is held up by ${joined(named, ', ')}.`;
  const progress = chordProgress(open.groupId, open.finished ?? 0, open.size ?? 0);
  return say`Chord ${open.groupId} has ${progress}, and is held up by ${joined(named, ', ')}.`;
}
