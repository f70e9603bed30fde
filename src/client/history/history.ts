/**
 * The task history (`app.history`). It combines two sources in Redis: the failures that celeriac workers store, and the
 * task events of all workers, which the manager (celeriac's HTTP server) records.
 */
import { InputError } from '../../errors.ts';
import type { Gap } from '../../history/batch.ts';
import { maskedTraceback } from '../../history/changes.ts';
import { readCounters, type MinuteCounts } from '../../history/counters.ts';
import { Failures, type Failure } from '../../history/failures.ts';
import { HistoryKeys } from '../../history/keys.ts';
import { groupByError, matcherOf, pageOf, type ErrorGroup, type TaskFilter } from '../../history/query.ts';
import type { TaskRecord } from '../../history/record.ts';
import { RecordedTasks } from '../../history/recorded-tasks.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { storedResult, type HistoryPorts } from './ports.ts';
import { rerun, type Rerun, type RerunOptions } from './rerun.ts';

export type PastTask = Readonly<TaskRecord>;

export interface TaskQuery extends TaskFilter {
  /** Maximum number of tasks per page. @defaultValue 100 */
  readonly limit?: number | undefined;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string | null | undefined;
}

export interface TaskPage {
  /** The tasks on this page, newest first. */
  readonly tasks: readonly PastTask[];
  /** Total number of matching tasks across all pages. */
  readonly total: number;
  readonly nextCursor: string | null;
}

export interface Coverage {
  /** True if a manager (celeriac's HTTP server) is currently recording task events in Redis. */
  readonly isRecording: boolean;
  /** Time of the oldest recorded event in milliseconds since the epoch, or null if there is none. */
  readonly sinceMs: number | null;
  readonly gaps: readonly Gap[];
}

export interface RerunReport {
  readonly sent: readonly Rerun[];
  readonly refused: readonly { readonly taskId: string; readonly reason: string }[];
}

interface Sources {
  readonly redis: RedisPort;
  readonly keys: HistoryKeys;
  readonly recorded: RecordedTasks;
  readonly failures: Failures;
}

/**
 * Allowed clock skew between failures (timestamped by Redis) and events (timestamped by the worker). An event must be
 * newer by more than this to count as later.
 */
const CLOCK_TOLERANCE_MS = 1000;
const MAX_RELATIVES = 500;

export class TaskHistory {
  readonly #ports: () => HistoryPorts;
  #opened: Sources | undefined;
  #refreshing: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(ports: () => HistoryPorts) {
    this.#ports = ports;
  }

  /**
   * Returns one page of the tasks that match the query, newest first.
   * @throws InputError if the state or cursor is invalid
   */
  async list({ limit = 100, cursor = null, ...filter }: TaskQuery = {}): Promise<TaskPage> {
    const matching = await this.#select(matcherOf(filter));
    const { tasks, nextCursor } = pageOf(matching, limit, cursor);
    return { tasks: structuredClone(tasks), total: matching.length, nextCursor };
  }

  /** Returns the failed tasks that match the filter, grouped by error. */
  async errors(filter: TaskFilter = {}): Promise<ErrorGroup[]> {
    return groupByError(await this.#select(matcherOf({ ...filter, state: 'FAILURE' })));
  }

  /** Returns a task by id, or null if it is not in the history. */
  async get(taskId: string): Promise<PastTask | null> {
    const [task] = structuredClone(await this.#select(({ id }) => id === taskId));
    if (task?.state !== 'FAILURE' || task.traceback !== undefined) return task ?? null;
    const stored = await storedResult(this.#ports(), taskId);
    return stored?.traceback ? { ...task, traceback: maskedTraceback(stored.traceback) } : task;
  }

  /** Returns up to 500 tasks with the same root task as the given one (the same workflow), oldest first. */
  async relatives({ id, rootId = id }: PastTask): Promise<PastTask[]> {
    const tasks = await this.#select((task) => (task.rootId ?? task.id) === rootId);
    const firstAt = ({ steps }: PastTask): number => steps[0]?.atMs ?? 0;
    return structuredClone(tasks.sort((a, b) => firstAt(a) - firstAt(b)).slice(0, MAX_RELATIVES));
  }

  /** Returns per-minute task counts and timings for the last `minutes` minutes, up to one day. */
  counts(minutes = 60): Promise<MinuteCounts[]> {
    const { redis, keys } = this.#sources();
    const now = Date.now();
    return readCounters(redis, keys, now - (Math.min(minutes, 1440) - 1) * 60_000, now);
  }

  /** Returns the period for which events were recorded, including any gaps. */
  async coverage(): Promise<Coverage> {
    const { redis, keys, recorded } = await this.#refresh();
    const isRecording = Number(await redis.command('HGET', keys.recorder, 'lease')) > Date.now();
    return { isRecording, sinceMs: recorded.sinceMs, gaps: recorded.gaps };
  }

  /**
   * Runs a failed task again with the same id.
   *
   * @throws InputError with the reason if the task cannot be rerun
   */
  rerun(taskId: string, options: RerunOptions = {}): Promise<Rerun> {
    const { keys, failures, recorded: known } = this.#sources();
    const recorded = async (id: string): Promise<TaskRecord | undefined> =>
      known.get(id) ?? (await this.#refresh()).recorded.get(id);
    return rerun({ ...this.#ports(), historyKeys: keys, failures, recorded }, taskId, options);
  }

  /** Reruns the tasks with the given ids, or all failed tasks that match a filter (oldest first). */
  async rerunAll(choice: readonly string[] | TaskFilter, options: RerunOptions = {}): Promise<RerunReport> {
    const ids = Array.isArray(choice) ? (choice as string[]) : await this.#failedIds(choice as TaskFilter);
    const sent: Rerun[] = [];
    const refused: { taskId: string; reason: string }[] = [];
    for (const taskId of ids) {
      try {
        sent.push(await this.rerun(taskId, options));
      } catch (error) {
        if (!(error instanceof InputError)) throw error;
        refused.push({ taskId, reason: error.message });
      }
    }
    return { sent, refused };
  }

  async #failedIds(filter: TaskFilter): Promise<string[]> {
    const tasks = await this.#select(matcherOf({ ...filter, state: 'FAILURE' }));
    return tasks.sort((a, b) => a.atMs - b.atMs).map(({ id }) => id);
  }

  async #select(matches: (task: TaskRecord) => boolean): Promise<TaskRecord[]> {
    const { recorded, failures } = await this.#refresh();
    const hides = this.#ports().config.celeriacHideArguments;
    const selected: TaskRecord[] = [];
    const consider = (task: TaskRecord): void => {
      const shown = hides ? withoutArguments(task) : task;
      if (matches(shown)) selected.push(shown);
    };
    for (const task of recorded) if (!failures.all.has(task.id)) consider(task);
    for (const failure of failures.all.values()) consider(merged(failure, recorded.get(failure.id)));
    return selected;
  }

  /** Loads new events and failures from Redis. Concurrent refreshes run one after another. */
  async #refresh(): Promise<Sources> {
    const sources = this.#sources();
    const { celeriacFailedMaxAge } = this.#ports().config;
    const refreshed = this.#refreshing.then(async () => {
      await sources.recorded.refresh();
      await sources.failures.refresh(celeriacFailedMaxAge);
    });
    this.#refreshing = refreshed.catch(() => undefined);
    await refreshed;
    return sources;
  }

  /**
   * Returns the cached readers. They are recreated if the connection has changed, which happens when an app is reused
   * after `close()`.
   */
  #sources(): Sources {
    const { redis, keys: brokerKeys } = this.#ports();
    if (this.#opened?.redis === redis) return this.#opened;
    const keys = new HistoryKeys(brokerKeys);
    return (this.#opened = {
      redis,
      keys,
      recorded: new RecordedTasks(redis, keys),
      failures: new Failures(redis, keys),
    });
  }
}

function merged(
  { failedAtMs: atMs, withoutMessage: _, ...facts }: Failure,
  recorded: TaskRecord | undefined,
): TaskRecord {
  if (recorded !== undefined && (recorded.state === 'FAILURE' || recorded.atMs > atMs + CLOCK_TOLERANCE_MS))
    return { queue: facts.queue, name: facts.name, ...recorded };
  const step = { state: 'FAILURE', atMs, worker: facts.worker, exception: facts.exception ?? '' } as const;
  return { ...recorded, ...facts, state: 'FAILURE', atMs, steps: [...(recorded?.steps ?? []), step] };
}

function withoutArguments({ args: _args, kwargs: _kwargs, result: _result, ...task }: TaskRecord): TaskRecord {
  return task;
}
