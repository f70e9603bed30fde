/**
 * A row of django_celery_results_chordcounter: the result tuples of a chord's header, and the number of unfinished
 * header tasks ("parts").
 *
 * Python simply decrements the count for each part, so it counts a redelivered part twice. To avoid that, celeriac
 * marks counted parts in the same row, by setting the parent in the tuple `[[id, parent], null]` to `false`. Python
 * treats `false` as no parent and never rewrites the tuples. These flags are deleted with the row.
 */
import { BackendError } from '../../errors.ts';
import type { PartPlace } from '../chords.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';

/** The first element of a task's result tuple. */
type Head = [id: string, parent: unknown];

/**
 * One occurrence of a task in the chord's header. `index` is its index in the header, or that of the nested group that
 * contains it.
 */
interface Occurrence {
  readonly head: Head;
  readonly index: number;
}

/** A member of the chord's header: a task id or a nested group. */
export type Member = string | { readonly id: string; readonly members: readonly Member[] };

/** Recursion limit for parsing. Real result tuples are never nested this deeply. */
const MAX_DEPTH = 300;

export class ChordCounter {
  count: number;
  readonly members: readonly Member[];
  readonly #tuples: unknown[];
  readonly #occurrences = new Map<string, Occurrence[]>();

  /** @throws BackendError if `subTasks` is not a list of result tuples */
  constructor(subTasks: string, count: number) {
    this.count = count;
    const tuples = jsonOrNull(subTasks);
    if (!Array.isArray(tuples)) throw unreadable();
    this.#tuples = tuples;
    this.members = this.#tuples.map((tuple, index) => this.#read(tuple, index, 0));
  }

  get subTasks(): string {
    return JSON.stringify(this.#tuples);
  }

  get taskIds(): string[] {
    return [...this.#occurrences.keys()];
  }

  /** Number of header tasks. A task id counts twice if the same frozen signature is used twice. */
  get size(): number {
    return this.#occurrencesOf(this.taskIds).length;
  }

  has(taskId: string): boolean {
    return this.#occurrences.has(taskId);
  }

  isCounted(part: PartPlace): boolean {
    return this.#occurrenceOf(part)?.head[1] === false;
  }

  markCounted(part: PartPlace): void {
    const occurrence = this.#occurrenceOf(part);
    if (occurrence !== undefined) occurrence.head[1] = false;
  }

  uncount(part: PartPlace): void {
    const occurrence = this.#occurrenceOf(part);
    if (occurrence !== undefined) occurrence.head[1] = null;
    this.count += 1;
  }

  /** Returns how many occurrences of these tasks in the header are not yet marked as counted. */
  uncountedOf(taskIds: readonly string[]): number {
    return this.#occurrencesOf(taskIds).filter(({ head }) => head[1] !== false).length;
  }

  /** Resets the counter to wait for exactly these tasks, and clears their "counted" flags. */
  waitFor(taskIds: readonly string[]): void {
    const occurrences = this.#occurrencesOf(taskIds);
    for (const { head } of occurrences) if (head[1] === false) head[1] = null;
    this.count = occurrences.length;
  }

  #occurrencesOf(taskIds: readonly string[]): Occurrence[] {
    return taskIds.flatMap((taskId) => this.#occurrences.get(taskId) ?? []);
  }

  #occurrenceOf({ taskId, groupIndex }: PartPlace): Occurrence | undefined {
    const occurrences = this.#occurrences.get(taskId) ?? [];
    return (
      occurrences.find(({ index }) => index === groupIndex) ??
      occurrences.find(({ head }) => head[1] !== false) ??
      occurrences[0]
    );
  }

  #read(tuple: unknown, index: number, depth: number): Member {
    const [head, children] = Array.isArray(tuple) ? (tuple as unknown[]) : [];
    if (!Array.isArray(head) || typeof head[0] !== 'string' || depth > MAX_DEPTH) throw unreadable();
    const [id] = head as Head;
    if (Array.isArray(children)) return { id, members: children.map((child) => this.#read(child, index, depth + 1)) };
    this.#occurrences.set(id, [...(this.#occurrences.get(id) ?? []), { head: head as Head, index }]);
    return id;
  }
}

function unreadable(): BackendError {
  return new BackendError("the column sub_tasks of the chord's counter is not a list of results");
}
