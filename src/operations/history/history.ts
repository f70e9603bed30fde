/**
 * The task history (`app.history`). It combines two sources in Redis: the failures that celeriac workers store, and the
 * task events of all workers, which the manager (celeriac's HTTP server) records.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import type { Resend } from '../../broker/admin/dead-letters.ts';
import { checkNames } from '../../canvas/call-checks.ts';
import { InputError } from '../../errors.ts';
import { announceSend } from '../../features/history/announced-sends.ts';
import { readCounters, type MinuteCounts } from '../../features/history/counters.ts';
import { readCoverage, type Coverage, type HistoryReaders } from '../../features/history/coverage.ts';
import { groupFailures, type FailureGroup } from '../../features/history/error-groups.ts';
import { Failures } from '../../features/history/failures.ts';
import { failureEraser } from '../../features/history/forget-failure.ts';
import { FILTER_FIELDS, matcherOf, pageOf, stepCounterOf, type TaskFilter } from '../../features/history/query.ts';
import type { HistoryState, TaskRecord } from '../../features/history/record.ts';
import { RecordedTasks } from '../../features/history/recorded-tasks.ts';
import {
  readQueueStatistics,
  type QueueStatistics,
  type QueueStatisticsQuery,
} from '../../features/history/statistics/queue-statistics.ts';
import {
  TaskStatisticsReader,
  type TaskStatistics,
  type TaskStatisticsQuery,
} from '../../features/history/statistics/task-statistics.ts';
import { suggestionsOf, type SuggestionQuery, type Suggestions } from '../../features/history/suggestions.ts';
import { TokenBucket } from '../../util/async/token-bucket.ts';
import { checkFilter, checkSelection } from '../../util/values/filter.ts';
import type { Past } from '../base/past.ts';
import { argumentMaskOf } from '../base/secret-arguments.ts';
import type { RevokeReport, RevokeWaitingOptions } from '../waiting/waiting-actions.ts';
import { WorkflowGraph } from '../workflow/workflow-graph.ts';
import type { Workflow } from '../workflow/workflow-types.ts';
import { ContinuedJobs } from './continued-jobs.ts';
import { departedWorkers, type DepartedWorker } from './departed-workers.ts';
import type { HistoryPorts } from '../rerun/ports.ts';
import type { Rerun, RerunOptions } from '../rerun/rerun.ts';
import type { RerunPorts, Searches } from '../rerun/rerun-plan.ts';
import { sourceQueueFinder } from '../rerun/source-queues.ts';
import { TaskStates } from './task-states.ts';
import { checkScope } from '../../tasks/context/passed-headers.ts';
import { isMissingScope } from '../rerun/rerun-scope.ts';
import type { CheckerPorts } from '../state/reconcile.ts';

/** A task in the history, with its state, details and state changes. */
export type PastTask = Readonly<TaskRecord>;

/** A filter for the history, with paging options. */
export interface TaskQuery extends TaskFilter {
  /** Maximum number of tasks per page. @defaultValue 100 */
  readonly limit?: number | undefined;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string | null | undefined;
}

/** One page of the tasks that match a `TaskQuery`. */
export interface TaskPage {
  /** The tasks on this page, newest first. */
  readonly tasks: readonly PastTask[];
  /** Total number of matching tasks across all pages. */
  readonly total: number;
  /** The numbers of these tasks by their present state. */
  readonly totalByState: Readonly<Partial<Record<HistoryState, number>>>;
  /** Number of failed jobs among these tasks, which are resumed instead of rerun. Absent if there are none. */
  readonly failedJobs?: number;
  /** With the filter `step`, the number of matching steps of these tasks. Otherwise null. */
  readonly totalSteps: number | null;
  /** The cursor of the next page, or null on the last page. */
  readonly nextCursor: string | null;
  /** The number of tasks whose queue is not known, and that match the rest of the filter. */
  readonly withoutQueue: number;
}

/** The outcome of rerunning several tasks. */
export interface RerunReport {
  /** The tasks that were sent again. */
  readonly sent: readonly Rerun[];
  /** The tasks that were not sent, each with the reason. */
  readonly refused: readonly { readonly taskId: string; readonly reason: string }[];
  /** The ids of the refused tasks that need the option `scope`. Absent if there are none. */
  readonly needScope?: readonly string[];
}

interface Sources extends HistoryReaders {
  readonly states: TaskStates;
  readonly statistics: TaskStatisticsReader;
}

const MAX_RELATIVES = 500;
/** The check of a lost task waits for the workers' replies. A dry run sends nothing, so its checks need no order. */
const DRY_RUNS_AT_ONCE = 10;
/** An excerpt transfers all events again, so a process that needs more than this is better off with a whole copy. */
const EXCERPTS_PER_MINUTE = 10;
const ABANDONED_ADVICE =
  'the step that called it has called it anew, or no longer waits for it. If its work is still missing, run it again alone';
const REPEATED_ADVICE =
  'the task that sent it runs again, or has done so, and calls it anew. If it does not, run this task again by itself';
const REPEATED_NOTE = 'The task that sent it has run again since, and may have had this work done already.';
const RERUN_OPTIONS = ['args', 'kwargs', 'check', 'dryRun', 'scope'];

/**
 * Lists past tasks and reruns failed ones, as `app.history`.
 * @example
 * ```ts
 * import { app } from './tasks.ts';
 *
 * const { tasks } = await app.history.list({ state: 'FAILURE', name: 'mails.*' });
 * for (const { id } of tasks) await app.history.rerun(id);
 * ```
 */
export class TaskHistory {
  readonly #ports: () => HistoryPorts;
  /** Set in an excerpt, which has only what the history says about this id. */
  readonly #aboutId: string | undefined;
  readonly #excerpts = new TokenBucket(EXCERPTS_PER_MINUTE / 60, performance.now(), EXCERPTS_PER_MINUTE);
  readonly #continued = new ContinuedJobs(() => this.#ports());
  #isLoaded = false;
  #opened: Sources | undefined;
  #refreshing: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(ports: () => HistoryPorts, aboutId?: string) {
    this.#ports = ports;
    this.#aboutId = aboutId;
  }

  /**
   * Returns one page of the tasks that match the query, newest first. If events are recorded but no manager checks the
   * unfinished tasks, it first searches the queues and asks the workers for them, for at most 10 seconds.
   * @throws InputError if a filter is empty, or the state or cursor is invalid
   */
  async list(query: TaskQuery = {}): Promise<TaskPage> {
    checkFilter('list', query, { ...FILTER_FIELDS, limit: 'option', cursor: 'option' });
    const { limit = 100, cursor = null, queue, ...filter } = query;
    const ofAnyQueue = await this.#select(matcherOf(filter));
    const matching = queue === undefined ? ofAnyQueue : ofAnyQueue.filter(matcherOf({ ...filter, queue }));
    const withoutQueue = ofAnyQueue.reduce((count, task) => count + Number(task.queue === undefined), 0);
    const { tasks, nextCursor } = pageOf(matching, limit, cursor);
    const totalByState: Partial<Record<HistoryState, number>> = {};
    for (const { state } of matching) totalByState[state] = (totalByState[state] ?? 0) + 1;
    const failedJobs = matching.filter(({ state, isJob }) => state === 'FAILURE' && isJob).length;
    const countSteps = stepCounterOf({ ...filter, queue });
    const totalSteps = countSteps && matching.reduce((count, task) => count + countSteps(task), 0);
    return {
      tasks: structuredClone(tasks),
      total: matching.length,
      totalByState,
      ...(failedJobs > 0 && { failedJobs }),
      totalSteps,
      nextCursor,
      withoutQueue,
    };
  }

  /** Returns the failed tasks that match the filter, grouped by the type and origin of their error. */
  async failureGroups(filter: TaskFilter = {}): Promise<FailureGroup[]> {
    checkFilter('failureGroups', filter, FILTER_FIELDS);
    return groupFailures(await this.#select(({ state }) => state === 'FAILURE'), matcherOf(filter));
  }

  /** Returns the task names, queues and workers in the history. */
  async suggestions(query: SuggestionQuery = {}): Promise<Suggestions> {
    checkFilter('suggestions', query, { search: 'one', limit: 'option' });
    return suggestionsOf(await this.#select(() => true), query);
  }

  /** Returns a task by id, or null if it is not in the history. */
  async get(taskId: string): Promise<PastTask | null> {
    const { states } = await this.#refresh();
    await states.checkOne(taskId);
    const task = states.get(taskId);
    return task === undefined ? null : this.#completed(task);
  }

  /** Like `get`, but also finds a task that has only a stored state, such as the body of a failed chord. */
  async find(taskId: string): Promise<PastTask | null> {
    const recorded = await this.get(taskId);
    if (recorded !== null || taskId === '') return recorded;
    const { unrecordedTask } = await import('./on-demand.ts');
    const task = await unrecordedTask(this.#ports(), taskId);
    return task && this.#completed(task);
  }

  /** Returns up to 500 tasks in the history that belong to the same workflow as the given one, oldest first. */
  async relatives({ id, groupId }: PastTask): Promise<PastTask[]> {
    const { states } = await this.#refresh();
    const graph = new WorkflowGraph();
    graph.add({ id, groupId: groupId ?? null });
    graph.addRecorded(() => states);
    const tasks = await this.#select((task) => graph.nodes.has(task.id));
    const firstAt = ({ steps }: PastTask): number => steps[0]?.atMs ?? 0;
    return structuredClone(tasks.sort((a, b) => firstAt(a) - firstAt(b)).slice(0, MAX_RELATIVES));
  }

  /**
   * Returns the tasks of a workflow, including those that wait or were not sent yet, and says which ones block it.
   * Like `app.why()`, it searches the queues and asks the workers.
   *
   * @param id - of any task of the workflow, or of the group that is a chord's header
   */
  async workflow(id: string): Promise<Workflow> {
    const { workflow } = await import('./on-demand.ts');
    return workflow(this.#ports(), id);
  }

  /** Returns the workers that a manager has seen die or shut down in the last 7 days, the latest first. */
  async departedWorkers(): Promise<DepartedWorker[]> {
    return this.withLostJobs(departedWorkers(await this.past()));
  }

  /** Returns the workers with their lost jobs as the lists of tasks show them. @internal */
  withLostJobs(workers: readonly DepartedWorker[]): Promise<DepartedWorker[]> {
    return Promise.all(
      workers.map(async (each) => ({ ...each, tasks: await this.#continued.apply(each.tasks, false) })),
    );
  }

  /** Removes an entry from `departedWorkers`, and returns it. Returns null if there is none with this id. */
  async dismissWorker(id: string): Promise<DepartedWorker | null> {
    const worker = (await this.departedWorkers()).find((each) => each.id === id);
    if (worker !== undefined) await this.#sources().states.roster.setDismissed(id, true);
    return worker ?? null;
  }

  /** @internal */
  async past(): Promise<Past> {
    const coverage = await this.coverage();
    return { ...(await this.#sources().states.past(coverage.isRecording)), coverage };
  }

  /**
   * Returns a function like `past` for one operation. Unless this process has a copy of the history, the function reads
   * only the task with this id and the events that name it, so that no copy stays in memory.
   * @internal
   */
  pastAbout(id: string): () => Promise<Past> {
    let source: TaskHistory | undefined;
    return () => {
      source ??= !this.#isLoaded && this.#excerpts.take(performance.now()) ? new TaskHistory(this.#ports, id) : this;
      return source.past();
    };
  }

  /**
   * Returns what a manager needs to check the quiet tasks for all readers, until the signal aborts.
   * @internal
   */
  watchPorts(signal: AbortSignal): CheckerPorts {
    return this.#sources().states.watchPorts(signal);
  }

  /** Returns per-minute task counts and timings for the last `minutes` minutes, up to one day. */
  counts(minutes = 60): Promise<MinuteCounts[]> {
    const { redis, keys } = this.#sources();
    const now = Date.now();
    return readCounters(redis, keys, now - (Math.min(minutes, 1440) - 1) * 60_000, now);
  }

  /**
   * Returns counts, failure rates and run times by task name or queue, for a period of up to 30 days and the one before.
   * @throws InputError if the period is unknown
   */
  taskStatistics(query: TaskStatisticsQuery = {}): Promise<TaskStatistics> {
    return this.#sources().statistics.read(query);
  }

  /**
   * Returns the depth of each queue over time, its rates in and out, and the time until it is empty.
   * @throws InputError if the period is unknown
   */
  queueStatistics(query: QueueStatisticsQuery = {}): Promise<QueueStatistics> {
    const { redis, keys } = this.#sources();
    return readQueueStatistics(redis, keys, query);
  }

  /** Returns the periods that the events, failures and statistics cover, including any gaps. */
  async coverage(): Promise<Coverage> {
    return readCoverage(await this.#refresh());
  }

  /**
   * Returns the up-to-date view of the recorded events, which the recorder shares.
   * @internal
   */
  async recorded(): Promise<RecordedTasks> {
    return (await this.#refresh()).recorded;
  }

  /**
   * Runs a task again with the same id, if it has failed or its worker died with it.
   *
   * @throws InputError with the reason if the task cannot be rerun
   */
  async rerun(taskId: string, options: RerunOptions = {}): Promise<Rerun> {
    checkNames('rerun', arguments, RERUN_OPTIONS, 1);
    if (options.scope !== undefined) checkScope(this.#ports().config, options.scope);
    await this.#refresh();
    return this.#rerun(taskId, options, this.#searches());
  }

  /**
   * Reruns the tasks with the given ids, or all failed tasks that match a filter (oldest first). It refuses a task whose
   * sender runs again too, or has since it failed, because that sends its calls anew, and a call for which its step no
   * longer waits. A single id is exempt. The filter `{}` selects all failed tasks.
   */
  async rerunAll(choice: readonly string[] | TaskFilter, options: RerunOptions = {}): Promise<RerunReport> {
    checkNames('rerunAll', arguments, RERUN_OPTIONS, 1);
    if (!Array.isArray(choice)) checkSelection('rerunAll', choice as TaskFilter, FILTER_FIELDS);
    if (options.scope !== undefined) {
      if (!Array.isArray(choice))
        throw new InputError('a scope requires ids, because a filter matches tasks of any scope');
      checkScope(this.#ports().config, options.scope);
    }
    const ids = Array.isArray(choice) ? (choice as string[]) : await this.#failedIds(choice as TaskFilter);
    const { states } = await this.#refresh();
    const { sendersOf } = await import('./on-demand.ts');
    const senders = await sendersOf(this.#ports(), ids, (id) => states.get(id));
    const sentIds = new Set<string>();
    const isSingle = Array.isArray(choice) && ids.length === 1;
    const isRepeated = (taskId: string): boolean => senders.isRepeated(taskId, sentIds);
    const leftOut = (taskId: string): (typeof refused)[number] | null => {
      if (isSingle || !(isRepeated(taskId) || senders.isAbandoned(taskId))) return null;
      const advice = isRepeated(taskId) ? REPEATED_ADVICE : ABANDONED_ADVICE;
      return { taskId, reason: `task ${taskId} cannot run again with others: ${advice}` };
    };
    const sent: Rerun[] = [];
    const refused: { taskId: string; reason: string }[] = [];
    const needScope: string[] = [];
    const searches = this.#searches();
    const attempt = (taskId: string): Promise<Rerun | (typeof refused)[number]> =>
      this.#rerun(taskId, options, searches).catch((error: unknown) => {
        if (!(error instanceof InputError)) throw error;
        if (isMissingScope(error)) needScope.push(taskId);
        return { taskId, reason: error.message };
      });
    const atOnce = options.dryRun === true ? DRY_RUNS_AT_ONCE : 1;
    for (let at = 0; at < senders.order.length; at += atOnce) {
      const chunk = senders.order.slice(at, at + atOnce);
      for (const attempted of await Promise.all(chunk.map(async (id) => leftOut(id) ?? attempt(id)))) {
        // A dry run checks a task at the same time as its sender.
        const outcome = 'reason' in attempted ? attempted : (leftOut(attempted.taskId) ?? attempted);
        if ('reason' in outcome) refused.push(outcome);
        else {
          sent.push(isRepeated(outcome.taskId) ? { ...outcome, notes: [...outcome.notes, REPEATED_NOTE] } : outcome);
          sentIds.add(outcome.taskId);
        }
      }
    }
    return { sent, refused, ...(needScope.length > 0 && { needScope }) };
  }

  /**
   * Revokes tasks as `celeriac queues revoke` does. In addition to `app.control.revokeWaiting`, it ends those that were
   * lost with their worker, and fails their chords.
   */
  async revokeWaiting(taskIds: readonly string[], options: RevokeWaitingOptions = {}): Promise<RevokeReport> {
    const { revokeWaiting } = await import('../waiting/waiting-actions.ts');
    return this.whileRevoking(taskIds, () => revokeWaiting(this.#ports(), taskIds, options));
  }

  /** Returns those of the tasks that a worker is running. @internal */
  async runningAmong(taskIds: readonly string[]): Promise<string[]> {
    const { runningAmong } = await import('../waiting/waiting-actions.ts');
    return runningAmong(this.#ports(), taskIds);
  }

  /**
   * Calls `revoke`, and then ends those of the tasks that were lost, which no worker would report, and fails their chords.
   * @internal
   */
  async whileRevoking<T>(taskIds: readonly string[], revoke: () => Promise<T>): Promise<T> {
    const ports = this.#ports();
    const { revokeLost, storedGroupIds } = await import('./on-demand.ts');
    const groupIds = await storedGroupIds(ports, taskIds);
    const revoked = await revoke();
    const past = await this.past();
    for (const id of taskIds.filter((each) => past.task(each)?.state === 'LOST'))
      await this.#sources().states.noteAction(id, 'REVOKED', 'given-up', () =>
        revokeLost(ports, id, groupIds.get(id) ?? null),
      );
    return revoked;
  }

  /**
   * Makes the messages of revoked tasks expire, as `app.control.revokeWaiting` does. Tasks that are known to run or to
   * have ended are left out, because the search for them would read every queue to its end.
   * @internal
   */
  async expireMessages(taskIds: readonly string[]): Promise<void> {
    const ports = this.#ports();
    const { states } = await this.#refresh();
    const waiting = taskIds.filter((id) => !['STARTED', 'SUCCESS', 'FAILURE'].includes(states.get(id)?.state ?? ''));
    if (waiting.length === 0) return;
    const { expireWaiting } = await import('../waiting/waiting-actions.ts');
    await expireWaiting(ports, waiting);
  }

  /**
   * Tells the recorder that this task is about to be sent, so that its wait and queue are known on any worker.
   * @internal
   */
  announceSend(taskId: string, queue?: string): Promise<void> {
    return announceSend(this.#ports().events, taskId, queue);
  }

  /** Requeues a dead letter for `app.deadLetters`. @internal */
  async requeue(letter: Resend): Promise<boolean> {
    const { requeueTask } = await import('./on-demand.ts');
    return requeueTask({ ...this.#ports(), failures: this.#sources().failures }, letter);
  }

  /**
   * Takes tasks whose dead letters were discarded out of the lists of failures. A job stays, because it can be resumed, and
   * so does a task that has failed again since, with a message of its own.
   * @internal
   */
  async noteDiscarded(taskIds: readonly string[]): Promise<void> {
    const { states, failures } = await this.#refresh();
    const { app, flags } = this.#ports();
    const erase = failureEraser(app);
    const tasks = taskIds.flatMap((each) => states.get(each) ?? []);
    for (const { id, state, isJob } of await this.withContinuedJobs(tasks, false)) {
      const kept = failures.all.get(id);
      if (state !== 'FAILURE' || isJob || (kept !== undefined && kept.withoutMessage !== 'dead-letter')) continue;
      await states.noteAction(id, 'REVOKED', 'discarded', () => erase(id));
      await flags.set('discarded', id);
    }
  }

  /**
   * Returns a function that throws what a rerun of a task would. It relies on the history for whether the task is lost,
   * because asking the workers takes seconds.
   * @internal
   */
  rerunChecker(check: (taskName: string) => void): (taskId: string, isLost: boolean) => Promise<void> {
    const searches = this.#searches();
    return async (taskId, isLost) => {
      const { planRerun } = await import('./on-demand.ts');
      check((await planRerun(this.#rerunPorts(searches), taskId, {}, isLost)).taskName);
    };
  }

  /** Returns why `app.deadLetters` must not requeue this task, or null if it may. @internal */
  async whyObsolete(taskId: string): Promise<string | null> {
    const { whyObsolete } = await import('./on-demand.ts');
    return whyObsolete(this.#ports(), taskId);
  }

  /** Returns all tasks of the history, or else some, as its lists show them. @internal */
  withContinuedJobs<Task extends TaskRecord>(tasks: Iterable<Task>, isWhole = true): Promise<Task[]> {
    return this.#continued.apply([...tasks], isWhole);
  }

  #searches(): Searches {
    const ports = this.#ports();
    return { sourceQueues: sourceQueueFinder(ports), deadLetters: ports.app.deadLetters.finder() };
  }

  #rerunPorts(searches: Searches): RerunPorts {
    const { failures, recorded: known } = this.#sources();
    const recorded = async (id: string): Promise<TaskRecord | undefined> =>
      known.get(id) ?? (await this.#refresh()).recorded.get(id);
    return { ...this.#ports(), failures, recorded, ...searches };
  }

  async #rerun(taskId: string, options: RerunOptions, searches: Searches): Promise<Rerun> {
    const { rerun } = await import('./on-demand.ts');
    const { states } = this.#sources();
    const send = (): Promise<Rerun> => rerun(this.#rerunPorts(searches), taskId, options);
    return options.dryRun === true ? send() : states.noteAction(taskId, 'PENDING', 'resent', send);
  }

  /** Returns a copy of the task, with its traceback or result from the result backend if no event had it. */
  async #completed(task: TaskRecord): Promise<PastTask> {
    const ports = this.#ports();
    const [shown = task] = await this.#continued.apply([task], false);
    const copy = structuredClone(this.#masker()(shown));
    const isLacking =
      task.state === 'FAILURE' ? task.traceback === undefined : task.state === 'SUCCESS' && task.note !== undefined;
    if (!isLacking) return copy;
    const { withStoredOutcome } = await import('./on-demand.ts');
    const backend = await ports.backend();
    const [stored = null] = backend.isEnabled ? await backend.fetchMany([task.id]) : [];
    return stored instanceof Error
      ? copy
      : { ...withStoredOutcome({ ...copy, state: task.state }, stored, ports.config), state: copy.state };
  }

  async #failedIds(filter: TaskFilter): Promise<string[]> {
    const tasks = await this.#select(matcherOf(filter));
    const failed = tasks.filter(({ state }) => state === 'FAILURE');
    return failed.sort((a, b) => a.atMs - b.atMs).map(({ id }) => id);
  }

  async #select(matches: (task: TaskRecord) => boolean): Promise<TaskRecord[]> {
    const { states } = await this.#refresh();
    await states.checkAll();
    const masked = this.#masker();
    const selected: TaskRecord[] = [];
    for (const task of await this.withContinuedJobs(states)) {
      const shown = masked(task);
      if (matches(shown)) selected.push(shown);
    }
    return selected;
  }

  /** Returns a function that hides what this app knows to be secret, and the recorded texts still have. */
  #masker(): (task: TaskRecord) => TaskRecord {
    const { config, tasks } = this.#ports();
    if (config.celeriacHideArguments) return withoutArguments;
    const mask = argumentMaskOf(config, tasks);
    return (task) => {
      const args = task.args && mask(task.name, task.args);
      return args === undefined || args === task.args ? task : { ...task, args };
    };
  }

  /** Loads new events and failures from Redis. Concurrent refreshes run one after another. */
  async #refresh(): Promise<Sources> {
    const sources = this.#sources();
    const { celeriacFailedMaxAge } = this.#ports().config;
    const refreshed = this.#refreshing.then(async () => {
      await sources.recorded.refresh();
      await sources.failures.refresh(celeriacFailedMaxAge);
      await sources.states.refresh();
    });
    this.#refreshing = refreshed.catch(() => undefined);
    await refreshed;
    this.#isLoaded = true;
    return sources;
  }

  /**
   * Returns the cached readers. They are recreated if the connection has changed, which happens when an app is reused
   * after `close()`.
   */
  #sources(): Sources {
    const { redis, historyKeys: keys, config } = this.#ports();
    if (this.#opened?.redis === redis) return this.#opened;
    const readers = {
      redis,
      keys,
      recorded: new RecordedTasks(redis, keys, config.celeriacSecretNames, this.#aboutId),
      failures: new Failures(redis, keys, config.celeriacSecretNames, this.#aboutId),
    };
    const states = new TaskStates(this.#ports, readers);
    return (this.#opened = { ...readers, states, statistics: new TaskStatisticsReader(redis, keys) });
  }
}

function withoutArguments({ args: _args, kwargs: _kwargs, result: _result, ...task }: TaskRecord): TaskRecord {
  return task;
}
