/** The tasks of a workflow and their order, as far as they are known. Each source adds what it knows. */
import type { TaskRecord } from '../../features/history/record.ts';
import type { Follower } from '../../protocol/followers.ts';

export interface Node {
  readonly id: string;
  name: string | null;
  groupId: string | null;
  readonly after: Set<string>;
}

export interface Group {
  /** The tasks with which the chord's body begins. Empty for a plain group, or if no source names them. */
  readonly bodyIds: Set<string>;
  /** The tasks that some source names as coming directly before the body. */
  readonly beforeBody: Set<string>;
  size: number | null;
  /** The parts that the chord has counted as finished. */
  readonly counted: Set<string>;
}

export const MAX_NODES = 5000;
/** Maximum number of tasks that are followed back from the end of a chord's body to its beginning. */
const MAX_BODY_TASKS = 100;

export class WorkflowGraph {
  readonly nodes = new Map<string, Node>();
  readonly groups = new Map<string, Group>();
  readonly roots = new Set<string>();
  isTruncated = false;

  /** Grows whenever a source adds something that can lead to further tasks. */
  get size(): number {
    return this.nodes.size + this.groups.size + this.roots.size;
  }

  /** Adds a task, or facts about it. The tasks before it are added too. */
  add({ id, name = null, groupId = null, after = [], bodyOf = null }: Pick<Follower, 'id'> & Partial<Follower>): void {
    const node = this.#node(id);
    if (node === undefined) return;
    node.name ??= name;
    node.groupId ??= groupId;
    if (groupId !== null) this.group(groupId);
    if (bodyOf !== null) {
      const { bodyIds, beforeBody } = this.group(bodyOf);
      bodyIds.add(id);
      for (const before of after) if (before !== id) beforeBody.add(before);
    }
    for (const before of after) if (before !== id && this.#node(before) !== undefined) node.after.add(before);
  }

  group(id: string): Group {
    return this.groups.getOrInsertComputed(id, () => ({
      bodyIds: new Set(),
      beforeBody: new Set(),
      size: null,
      counted: new Set(),
    }));
  }

  partsOf(groupId: string): Node[] {
    return [...this.nodes.values()].filter((node) => node.groupId === groupId);
  }

  /** True if a task with these facts is a part of the workflow. */
  includes(id: string, rootId: string | null, groupId: string | null): boolean {
    return this.nodes.has(id) || this.roots.has(rootId ?? id) || (groupId !== null && this.groups.has(groupId));
  }

  /** Adds the tasks from the history that have a root, a group or a chord in common with the known ones. */
  addRecorded(tasks: () => Iterable<TaskRecord>): void {
    for (let before = -1, pass = 0; before < this.size && pass < 10; pass += 1) {
      before = this.size;
      const related = [];
      for (const task of tasks()) {
        const { id, rootId = null, groupId = null, bodyId } = task;
        if (this.includes(id, rootId, groupId) || (bodyId !== undefined && this.nodes.has(bodyId))) related.push(task);
      }
      // If there are too many, those that have succeeded matter least.
      related.sort((a, b) => Number(a.state === 'SUCCESS') - Number(b.state === 'SUCCESS'));
      for (const { id, name = null, rootId = id, groupId = null, parentId, bodyId } of related) {
        this.add({ id, name, groupId, after: parentId === undefined ? [] : [parentId] });
        if (!this.nodes.has(id)) continue;
        this.roots.add(rootId);
        if (bodyId !== undefined) this.add({ id: bodyId, after: [id], bodyOf: groupId });
      }
    }
  }

  /**
   * Takes the bodies of chords out of their headers. Celery gives the last task of a body the group id of the header, so
   * it differs from a part only in that it follows one.
   *
   * A task that replaces itself with a chord is the parent of the parts, and also gives its id to the body. So the parts
   * seem to follow the body. Therefore a known part stays one, and following its parent does not make a task the body.
   */
  separateBodies(): void {
    const parentsByGroup = new Map<Group, ReadonlySet<string>>();
    for (const node of this.nodes.values()) {
      const group = this.groups.get(node.groupId ?? '');
      if (group === undefined || group.counted.has(node.id) || group.beforeBody.has(node.id)) continue;
      const parents = parentsByGroup.getOrInsertComputed(group, () => this.#parentsOfParts(group));
      const head = this.#bodyHeadOf(node, group, parents);
      if (head === undefined) continue;
      group.bodyIds.add(head.id);
      node.groupId = null;
    }
  }

  #parentsOfParts({ counted, beforeBody }: Group): Set<string> {
    return new Set([...counted, ...beforeBody].flatMap((id) => [...(this.nodes.get(id)?.after ?? [])]));
  }

  /** Returns the first task of the body that the node belongs to, or undefined if the node is a part. */
  #bodyHeadOf(node: Node, { bodyIds, size }: Group, parentsOfParts: ReadonlySet<string>): Node | undefined {
    // A part can add another one to its chord. So what follows a part is taken for the body only if no body is known,
    // and the chord has completed.
    const mayInfer = bodyIds.size === 0 && size === null;
    const path = new Set([node]);
    for (const each of path) {
      const before = [...each.after].flatMap((id) => this.nodes.get(id) ?? []);
      const followsPart = before.some((other) => other !== node && other.groupId === node.groupId);
      if (bodyIds.has(each.id) || (mayInfer && followsPart)) return each;
      if (path.size < MAX_BODY_TASKS) for (const other of before) if (!parentsOfParts.has(other.id)) path.add(other);
    }
    return undefined;
  }

  /** Makes the body of each chord follow all of its parts. */
  joinChords(): void {
    this.separateBodies();
    for (const { id, groupId } of this.nodes.values())
      for (const bodyId of this.groups.get(groupId ?? '')?.bodyIds ?? []) this.add({ id: bodyId, after: [id] });
  }

  #node(id: string): Node | undefined {
    if (!this.nodes.has(id)) {
      if (this.nodes.size < MAX_NODES) this.nodes.set(id, { id, name: null, groupId: null, after: new Set() });
      else this.isTruncated = true;
    }
    return this.nodes.get(id);
  }
}
