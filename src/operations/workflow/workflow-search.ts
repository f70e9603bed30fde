/**
 * Finds the tasks of a workflow, starting from any one of them. Celery stores no graph, so it is pieced together:
 *
 *   events           the root and the parent of a task. A celeriac worker adds its group and its chord's body
 *   stored results   the group and the parent of a task that has finished, or has started with `task_track_started`
 *   chord counters   the number of parts, and those that have finished
 *   messages         the group of a task that waits or acknowledges late, and all tasks that follow it
 *   workers          the same for a task that a celeriac worker runs. A Python worker names only the task
 *   stored messages  the same for a task that is paused or has failed
 */
import type { Message } from '../../broker/places/place.ts';
import { base64Forms, literalPartOf, Places } from '../../broker/places/places.ts';
import type { SearchOptions } from '../../broker/places/search.ts';
import { ContentDisallowedError, DecodeError } from '../../errors.ts';
import { failedPartOf } from '../../protocol/exceptions.ts';
import { followersOf, type Follower } from '../../protocol/followers.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Fleet } from '../base/fleet.ts';
import { bodyOf, relationTo } from '../../canvas/unsent-ids.ts';
import type { Past } from '../base/past.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { storedStates, type StoredState } from '../state/stored-state.ts';
import { activeTasks, queryTasks } from '../base/worker-reports.ts';
import { failedMessages, stoppedJobs } from './stopped-tasks.ts';
import { MAX_NODES, WorkflowGraph } from './workflow-graph.ts';

const MAX_ROUNDS = 5;
/** Each id takes four search strings, and Redis filters messages by at most sixteen. */
const IDS_PER_ROUND = 4;
/** Maximum number of groups whose counters are read. */
const MAX_GROUPS = 50;
/** Maximum number of other tasks whose results are read to see whether they belong to a group. */
const MAX_CANDIDATES = 1000;

interface SentTask extends Pick<Follower, 'id' | 'name' | 'groupId'> {
  readonly rootId: string | null;
  readonly parentId: string | null;
}

export class WorkflowSearch {
  readonly graph = new WorkflowGraph();
  /** False if a search stopped before the end of a list. */
  isComplete = true;
  readonly #ports: OperationsPorts;
  readonly #fleet: Fleet;
  readonly #search: SearchOptions;
  readonly #stored = new Map<string, StoredState>();
  /** For each task that is known to have been sent, the ids of the tasks and groups that wait for it. */
  readonly #sent = new Map<string, ReadonlySet<string | null>>();
  readonly #searched = new Set<string>();
  readonly #counted = new Set<string>();
  readonly #completed = new Set<string>();

  constructor(ports: OperationsPorts, fleet: Fleet, search: SearchOptions) {
    this.#ports = ports;
    this.#fleet = fleet;
    this.#search = search;
  }

  /**
   * @param id - of a task, or of a group
   * @param excerpt - what the history says about this id. The rest is read only once the id has led to something else.
   */
  async run(id: string, excerpt: Past): Promise<void> {
    const { graph } = this;
    let whole: Past | undefined;
    graph.add({ id });
    await this.#readCounters(id);
    const rootId = excerpt.task(id)?.rootId ?? id;
    const isRecorded = excerpt.tasks()[Symbol.iterator]().next().done !== true;
    for (let round = 0, before = -1; round < MAX_ROUNDS; round += 1) {
      const past = isRecorded || graph.size > 1 ? (whole ??= await this.#ports.past()) : excerpt;
      graph.addRecorded(() => past.tasks());
      await this.#readResults([...graph.nodes.keys()]);
      const groupIds = [...graph.groups.keys()].slice(0, MAX_GROUPS);
      for (const groupId of groupIds) await this.#readCounters(groupId);
      // A chord that is still counting is the one that may hang.
      const isCounting = (groupId: string): number => Number(graph.group(groupId).size !== null);
      const wanted = new Set([id, rootId, ...groupIds.sort((a, b) => isCounting(b) - isCounting(a))]);
      const ids = [...wanted].filter((each) => !this.#searched.has(each)).slice(0, IDS_PER_ROUND);
      if (ids.length === 0 && before === graph.size) break;
      before = graph.size;
      await Promise.all([this.#searchMessages(ids), ...ids.map((each) => this.#askWorkers(each))]);
      await this.#searchStopped(ids.filter((each) => this.#mayBeHeldUp(each, past)));
      for (const each of ids) this.#searched.add(each);
      for (const groupId of groupIds) if (this.#searched.has(groupId)) await this.#findOtherParts(groupId, past);
    }
    if (graph.groups.has(id)) graph.nodes.delete(id);
    if ([...graph.groups.keys()].some((groupId) => !this.#searched.has(groupId))) graph.isTruncated = true;
    graph.joinChords();
  }

  /** Returns the sent tasks for which this task or group waits, directly or through others, the last found first. */
  awaitedBy(id: string): string[] {
    return [...this.#sent].flatMap(([sent, waiting]) => (sent !== id && waiting.has(id) ? sent : [])).toReversed();
  }

  /** Reads the results of tasks, and adds those that belong to the workflow. */
  async #readResults(ids: readonly string[]): Promise<void> {
    const { graph } = this;
    const unread = ids.filter((id) => !this.#stored.has(id));
    for (const [id, stored] of await storedStates(this.#ports, unread)) this.#stored.set(id, stored);
    for (const id of ids) {
      const { taskName: name, groupId, parentId, exception } = this.#stored.get(id) as StoredState;
      if (!graph.includes(id, null, groupId)) continue;
      graph.add({ id, name, groupId, after: parentId === null ? [] : [parentId] });
      // The body of a failed chord never had a message. Only its error names a part.
      const partId = failedPartOf(exception ?? '');
      if (partId === null || partId === id) continue;
      const part = this.#stored.get(partId) ?? (await storedStates(this.#ports, [partId])).get(partId);
      this.#noteSent(partId, [], [id]);
      graph.add({ id: partId, groupId: part?.groupId ?? null });
      graph.add({ id, after: [partId], bodyOf: part?.groupId ?? null });
    }
  }

  async #readCounters(groupId: string): Promise<void> {
    const { isEnabled, chords, groups } = await this.#ports.backend();
    if (!isEnabled || this.#counted.has(groupId)) return;
    this.#counted.add(groupId);
    const [size, saved] = await Promise.all([chords.size(groupId), groups.restore(groupId).catch(unlessUnreadable)]);
    for (const id of taskIdsIn(Array.isArray(saved) ? saved[1] : null)) this.graph.add({ id, groupId });
    const parts = size === null ? null : await chords.read(groupId).catch(unlessUnreadable);
    if (parts === null) return;
    const group = this.graph.group(groupId);
    group.size = size;
    for (const { taskId } of parts) group.counted.add(taskId);
    // Leave room for the parts that have not finished.
    for (const id of [...group.counted].slice(0, MAX_NODES / 10)) this.graph.add({ id, groupId });
    if (group.counted.size > MAX_NODES / 10) this.graph.isTruncated = true;
  }

  async #searchMessages(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return;
    const { redis, settings } = this.#ports;
    const search = new Places(redis, settings).scan({ ...this.#search, containing: textsFor(ids) });
    for await (const message of search) {
      await this.#addMessage(message, ids);
      if (this.graph.nodes.size >= MAX_NODES) break;
    }
    if (search.gaveUp.length > 0) this.isComplete = false;
  }

  /** True for a chord that is still counting, and for a task that is not known to have been sent. */
  #mayBeHeldUp(id: string, past: Past): boolean {
    const group = this.graph.groups.get(id);
    if (group !== undefined) return group.size !== null;
    const isRecorded = (past.task(id)?.state ?? 'IGNORED') !== 'IGNORED';
    return !this.#sent.has(id) && !isRecorded && this.#stored.get(id)?.outcome !== 'SUCCESS';
  }

  async #searchStopped(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return;
    // The error callbacks of a failed task have been sent, so they do not wait for it.
    for await (const message of failedMessages(this.#ports, textsFor(ids))) await this.#addMessage(message, []);
    for await (const job of stoppedJobs(await jobStoreOf(this.#ports), ids.map(literalPartOf)))
      this.#addSent({ ...job, name: job.task }, followersOf(job.id, job.groupId, job, MAX_NODES));
  }

  async #addMessage({ taskId: id, taskName: name, envelope }: Message, wanted: readonly string[]): Promise<void> {
    if (id === null) return;
    const { graph } = this;
    const header = (key: string): string | null => textOrNull(idString(envelope.headers[key]));
    const [rootId, groupId, parentId] = [header('root_id'), header('group'), header('parent_id')];
    const body = await bodyOf(envelope, this.#ports.config);
    if (name === 'celery.chord_unlock' && body !== null) {
      this.#addUnlockTask(body.args, body.kwargs['result']);
      return;
    }
    const followers = body === null ? [] : followersOf(id, groupId, body.embed, MAX_NODES);
    // An error callback is no follower, but it waits for this task too.
    const awaiting =
      body === null ? [] : wanted.filter((each) => graph.nodes.has(each) && relationTo(each, body.embed) === 'task');
    for (const each of awaiting)
      if (!followers.some((other) => other.id === each)) graph.add({ id: each, after: [id] });
    this.#addSent({ id, name, rootId, groupId, parentId }, followers);
    if (awaiting.length > 0) this.#noteSent(id, [], awaiting);
  }

  /** Adds a task that has a message, and its followers, if they belong to the workflow. */
  #addSent({ id, name, rootId, groupId, parentId }: SentTask, followers: readonly Follower[]): void {
    const { graph } = this;
    if (!graph.includes(id, rootId, groupId) && !this.#includesAny(followers)) return;
    this.#noteSent(id, followers, [groupId]);
    graph.add({ id, name, groupId, after: parentId === null ? [] : [parentId] });
    for (const follower of followers) graph.add(follower);
  }

  #noteSent(id: string, followers: readonly Follower[], others: readonly (string | null)[]): void {
    const waiting = followers.flatMap((follower) => [follower.id, follower.groupId]);
    this.#sent.set(id, new Set([...(this.#sent.get(id) ?? []), ...waiting, ...others]));
  }

  /** Reads the task that polls a chord's parts if the result backend cannot count them. */
  #addUnlockTask([group, chord]: readonly unknown[], results: unknown): void {
    const groupId = textOrNull(idString(group));
    if (groupId === null) return;
    const partIds = taskIdsIn(results);
    const followers = followersOf(null, groupId, { chord }, MAX_NODES);
    if (!this.#includesAny(followers) && ![groupId, ...partIds].some((id) => this.graph.nodes.has(id))) return;
    for (const id of partIds) this.graph.add({ id, groupId });
    for (const follower of followers) this.graph.add(follower);
  }

  #includesAny(followers: readonly Follower[]): boolean {
    return followers.some(({ id, groupId, bodyOf: chord }) => this.graph.includes(id, null, groupId ?? chord));
  }

  async #askWorkers(id: string): Promise<void> {
    const { graph } = this;
    const { all } = await queryTasks(this.#fleet, [id], true);
    for (const { taskId, taskName: name, groupId, relation, followers } of all) {
      this.#noteSent(taskId, followers, [groupId, relation === null ? null : id]);
      graph.add({ id: taskId, name, groupId });
      for (const follower of followers) graph.add(follower);
      // A worker lists only the first followers of a task. If it reports that this id follows too, the id is added here.
      if (relation !== null && !followers.some((follower) => follower.id === id) && graph.nodes.has(id))
        graph.add({ id, after: [taskId], bodyOf: relation === 'chord' ? groupId : null });
    }
  }

  /**
   * Looks for the parts that Python workers have run or are running. Nothing leads from a group to them, so this reads
   * the results of likely tasks: those that run now, and those from about the same time.
   */
  async #findOtherParts(groupId: string, past: Past): Promise<void> {
    const { graph } = this;
    if (this.#completed.has(groupId)) return;
    this.#completed.add(groupId);
    graph.separateBodies();
    const { size, counted } = graph.group(groupId);
    const parts = graph.partsOf(groupId);
    if (size !== null && new Set([...counted, ...parts.map(({ id }) => id)]).size >= size) return;
    const known = parts.flatMap(({ id }) => past.task(id) ?? []);
    const firstAtMs = known[0]?.steps[0]?.atMs ?? Date.now();
    const candidates = [];
    for (const { id, name, state, groupId: group, parentId, steps } of past.tasks()) {
      // The finished parts of a chord that is still counting are known already.
      const isLikely =
        size === null ? known.some((part) => part.name === name || part.parentId === parentId) : state !== 'SUCCESS';
      if (isLikely && group === undefined)
        candidates.push({ id, distance: Math.abs((steps[0]?.atMs ?? 0) - firstAtMs) });
    }
    const nearest = candidates.sort((a, b) => a.distance - b.distance).map(({ id }) => id);
    const running = await activeTasks(this.#fleet);
    await this.#readResults([...new Set([...running, ...nearest])].slice(0, MAX_CANDIDATES));
  }
}

/** Returns the search strings for these ids. A message that names one of the ids contains at least one of them. */
function textsFor(ids: readonly string[]): string[] {
  return ids.map(literalPartOf).flatMap((part) => [part, ...base64Forms(part)]);
}

/** One stored value that cannot be read must not hide the rest of the workflow. */
function unlessUnreadable(error: unknown): null {
  if (error instanceof DecodeError || error instanceof ContentDisallowedError) return null;
  throw error;
}

/** Returns the task ids in a list of result tuples, which can contain groups. */
function taskIdsIn(tuples: unknown, depth = 0): string[] {
  if (!Array.isArray(tuples) || depth > 20) return [];
  return tuples.flatMap((tuple: unknown) => {
    const [head, members] = Array.isArray(tuple) ? (tuple as unknown[]) : [];
    if (Array.isArray(members)) return taskIdsIn(members, depth + 1);
    return textOrNull(idString(Array.isArray(head) ? head[0] : head)) || [];
  });
}
