/**
 * Spares suspended tasks the search for their messages. There can be very many, and they wait for weeks. One still
 * waits if its field is in `unacked` and it has no stored outcome. They take turns at a fixed pace, so the cost does not
 * grow with their number.
 */
import type { TaskRecord } from '../../features/history/record.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { storedStates } from './stored-state.ts';
import type { Surveyed } from './survey.ts';

const TASKS_PER_SECOND = 100;
/** A process that checks only once, such as a command, covers this many. */
const MAX_TASKS_PER_CHECK = 5000;

export class SuspendedTasks {
  readonly #ports: OperationsPorts;
  readonly #reportedField: (id: string) => string | undefined;
  /** The fields that a search has found, because an event was missed or has format 7. */
  readonly #foundFields = new Map<string, string>();
  /** The suspended tasks by id. The order is that of their turns. */
  readonly #tasks = new Map<string, TaskRecord>();
  /** The ids of those that may no longer wait. */
  readonly #doubtful = new Set<string>();
  #cursor = this.#tasks.keys();
  #lastCheckAt = -Infinity;

  constructor(ports: OperationsPorts, reportedField: (id: string) => string | undefined) {
    this.#ports = ports;
    this.#reportedField = reportedField;
  }

  /** Replaces its tasks with the suspended ones among these, and returns the others. */
  adopt(tasks: readonly TaskRecord[]): TaskRecord[] {
    const suspended = new Map<string, TaskRecord>();
    for (const task of tasks) if (task.reason === 'suspended') suspended.set(task.id, task);
    for (const known of [this.#tasks, this.#foundFields, this.#doubtful])
      for (const id of known.keys()) if (!suspended.has(id)) known.delete(id);
    for (const [id, task] of suspended) this.#tasks.set(id, task);
    return tasks.filter(({ reason }) => reason !== 'suspended');
  }

  /** Notes what a full check of a task has found. */
  learn({ verdict, evidence: { id, message } }: Surveyed): void {
    if (verdict?.reason !== 'suspended' || message?.place !== 'parked') return;
    this.#doubtful.delete(id);
    if (message.field !== this.#fieldOf(id)) this.#foundFields.set(id, message.field);
  }

  /** Looks at the tasks whose turn it is, and returns all that need a full check. */
  async doubtful(): Promise<TaskRecord[]> {
    const ids = this.#nextIds();
    if (ids.length > 0) await this.#look(ids);
    return [...this.#doubtful].flatMap((id) => this.#tasks.get(id) ?? []);
  }

  async #look(ids: readonly string[]): Promise<void> {
    const { redis, settings } = this.#ports;
    const fields = ids.map((id) => this.#fieldOf(id) ?? '');
    const scores = (await redis.command('ZMSCORE', settings.keys.unackedIndex, ...fields)) as (string | null)[];
    // A task that is cancelled while its queue has no worker keeps its message.
    const states = await storedStates(this.#ports, ids);
    for (const [at, id] of ids.entries()) {
      if (scores[at] === null || states.get(id)?.outcome != null) this.#doubtful.add(id);
      else this.#doubtful.delete(id);
    }
  }

  #fieldOf(id: string): string | undefined {
    return this.#foundFields.get(id) ?? this.#reportedField(id);
  }

  #nextIds(): string[] {
    const allowed = ((performance.now() - this.#lastCheckAt) * TASKS_PER_SECOND) / 1000;
    const count = Math.min(allowed, MAX_TASKS_PER_CHECK, this.#tasks.size);
    this.#lastCheckAt = performance.now();
    const ids: string[] = [];
    while (ids.length < count) {
      const { value: id } = this.#cursor.next();
      if (id === undefined) this.#cursor = this.#tasks.keys();
      else ids.push(id);
    }
    return ids;
  }
}
