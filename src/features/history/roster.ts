/** Stores the worker processes that run or have recently left. The manager writes them, so that they outlast it. */
import type { RedisPort } from '../../redis/base/port.ts';
import { transactionEvenIfFull } from '../../redis/memory/forced-writes.ts';
import type { HistoryKeys } from './keys.ts';
import type { HistoryState } from './record.ts';
import { reasonOfNote, type StateReason } from './verdict.ts';

/**
 * How a worker process has left.
 * - `lost`: it stopped without shutting down
 * - `silent`: it does not reply, but its pool is Python's `solo`, which also does not reply during a task
 * - `stopped`: it shut down
 * - `gone`: it left unobserved, so it may have died or shut down
 */
export type Departure = 'lost' | 'silent' | 'stopped' | 'gone';

/** A task that a worker had not finished when it left. */
export interface UnfinishedTask {
  /** The task's id, as in `AsyncResult.id`. */
  readonly id: string;
  /** The task's registered name, if it is known. */
  readonly name: string | null;
  /** False if the worker had only prefetched the task. */
  readonly wasRunning: boolean;
  /** When the worker started or received the task, in Unix milliseconds on its clock. */
  readonly atMs: number;
  /** The task's latest known state, with its worker and its note. */
  readonly state: HistoryState;
  /** The node name of the worker that had the task last. Null if none is known, and while the task is PENDING. */
  readonly worker: string | null;
  /** One sentence that explains a state which no event has reported. */
  readonly note: string | null;
  /** The meaning of `note` as a code. */
  readonly reason?: StateReason | undefined;
  /** Set for a failed or lost job, which is resumed or restarted instead of rerun. */
  readonly isJob?: true;
}

/** One process of a worker. A restart under the same node name is another process. Times are Unix milliseconds. */
export interface WorkerProcess {
  readonly id: string;
  readonly name: string;
  readonly pid: number;
  status: 'online' | Departure;
  language: 'node' | 'python' | null;
  /** When the process began to take messages, on its own clock, so that it can be compared with its events. */
  fromMs: number;
  /** When the process started according to its uptime, on the manager's clock. Null if it has never replied. */
  startedMs: number | null;
  /** How long that reply took. The process may have started that much earlier. */
  replyMs?: number;
  /** How far its clock is ahead of the manager's. Absent if the difference is small or unknown. */
  clockOffsetMs?: number | undefined;
  /** Time of its last event or reply, on the manager's clock. */
  lastSeenMs: number;
  /** The time by which it had left at the latest. Null while it is online. */
  leftByMs: number | null;
  /** Seconds between its heartbeats, or null if it sends none. */
  heartbeatSeconds: number | null;
  isSolo: boolean;
  /** Number of running tasks in its last heartbeat. */
  active: number | null;
  /** The time of that heartbeat, on its own clock. */
  activeAtMs?: number;
  /** From that heartbeat: a task whose calls wait in `get()`, if all its slots do. */
  blockedBy?: string | undefined;
  /** How many of those tasks it still finished. Set together with `tasks`. */
  finishedActive?: number;
  /** Set shortly after it has left. */
  tasks: readonly UnfinishedTask[] | null;
  readonly isDismissed?: boolean;
}

export const ROSTER_MAX_AGE_MS = 7 * 86_400_000;
/** A dismissal has a field of its own, so that a concurrent write of the process cannot undo it. */
const DISMISSED = 'dismissed:';

export class Roster {
  readonly #redis: RedisPort;
  readonly #key: string;

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#key = keys.workers;
  }

  /** Returns all processes in the order in which they came online. Skips entries that cannot be read. */
  async read(): Promise<WorkerProcess[]> {
    const flat = (await this.#redis.command('HGETALL', this.#key)) as string[];
    const fields = new Map(flat.flatMap((field, at) => (at % 2 === 0 ? [[field, flat[at + 1] ?? '']] : [])));
    return [...fields]
      .flatMap(([id, json]) => {
        const process = parseProcess(json);
        return process === null ? [] : [{ ...process, isDismissed: fields.has(DISMISSED + id) }];
      })
      .sort((a, b) => a.fromMs - b.fromMs);
  }

  async write(processes: readonly WorkerProcess[]): Promise<void> {
    if (processes.length === 0) return;
    await transactionEvenIfFull(this.#redis, [
      ['HSET', this.#key, ...processes.flatMap((process) => [process.id, JSON.stringify(process)])],
      ['PEXPIRE', this.#key, ROSTER_MAX_AGE_MS],
    ]);
  }

  async remove(processes: readonly WorkerProcess[]): Promise<void> {
    if (processes.length > 0)
      await this.#redis.command('HDEL', this.#key, ...processes.flatMap(({ id }) => [id, DISMISSED + id]));
  }

  async setDismissed(id: string, isDismissed: boolean): Promise<void> {
    if (isDismissed) await this.#redis.command('HSET', this.#key, DISMISSED + id, 1);
    else await this.#redis.command('HDEL', this.#key, DISMISSED + id);
  }
}

/**
 * Returns the process that sent an event.
 * @param processes - in the order in which they came online
 */
export function senderOf(
  processes: readonly WorkerProcess[],
  { worker, atMs }: { readonly worker: string; readonly atMs: number },
): WorkerProcess | undefined {
  const started = processes.filter(({ name, fromMs }) => name === worker && fromMs <= atMs);
  // An older process with the same name can outlive a newer one.
  return started.findLast(({ leftByMs }) => leftByMs === null || atMs <= leftByMs) ?? started.at(-1);
}

/** The first form of a verdict has only the note. */
function withReason(task: UnfinishedTask): UnfinishedTask {
  return { ...task, reason: task.reason ?? reasonOfNote(task.note) };
}

function parseProcess(json: string): WorkerProcess | null {
  try {
    const process = JSON.parse(json) as Partial<WorkerProcess> | null;
    if (typeof process?.name !== 'string' || !Number.isFinite(process.lastSeenMs)) return null;
    return { ...(process as WorkerProcess), tasks: process.tasks?.map(withReason) ?? null };
  } catch {
    return null;
  }
}
