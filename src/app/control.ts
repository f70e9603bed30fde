/** Adds the operations on queues and waiting tasks to the remote control. Each loads its code on first use. */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { checkNames, checkOptions } from '../canvas/call-checks.ts';
import { CoreControl, type ControlPorts } from '../client/control/control.ts';
import type { PauseOptions, PauseReport } from '../operations/queues/pausing.ts';
import type { OperationsPorts } from '../operations/base/ports.ts';
import type { ListQueuesOptions, QueueStatus } from '../operations/queues/queue-list.ts';
import type { RevokeReport, RevokeWaitingOptions } from '../operations/waiting/waiting-actions.ts';
import type { QueueSample, WaitingInWorkers, WaitingPage, WaitingQuery } from '../operations/waiting/waiting-list.ts';
import type {
  RescheduleOptions,
  RescheduleReport,
  StartReport,
  StartWaitingOptions,
} from '../operations/waiting/reschedule.ts';
import { checkSelection } from '../util/values/filter.ts';

/**
 * Remote control of workers and queues, as `app.control`.
 * @example
 * ```ts
 * import { app } from './tasks.ts';
 *
 * await app.control.pauseQueue('mails');
 * await app.control.resumeQueue('mails');
 * ```
 */
export class Control extends CoreControl {
  readonly #operations: () => OperationsPorts;

  constructor(ports: ControlPorts, operations: () => OperationsPorts) {
    super(ports);
    this.#operations = operations;
  }

  /**
   * Deletes the messages that are queued or waiting for a concurrency or rate limit. Chords and chains that depend on
   * them fail.
   *
   * @param options.queues - the queues to purge. By default, the app's queues. An empty list purges none.
   * @returns the number of deleted messages.
   */
  async purge(options: { readonly queues?: readonly string[] } = {}): Promise<number> {
    checkSelection('purge', options, { queues: 'list' });
    checkOptions(arguments, 0, 'purge() takes one object with queues');
    const { purge } = await import('../operations/queues/purge.ts');
    const ports = this.#operations();
    return purge(ports, options.queues ?? ports.queueNames);
  }

  /** Says how many of the messages that `purge` would delete are due later. Returns null if none is. @internal */
  async dueLaterNotice(queue: string): Promise<string | null> {
    const { dueLaterNotice } = await import('../operations/queues/due-later.ts');
    return dueLaterNotice(this.#operations(), queue);
  }

  /**
   * Lists the queues, each with its message counts (queued, scheduled and so on), the age of its oldest message, and
   * its consumers. Not in Celery.
   */
  async listQueues(options: ListQueuesOptions = {}): Promise<QueueStatus[]> {
    const { listQueues } = await import('../operations/queues/queue-list.ts');
    return listQueues(this.#operations(), options);
  }

  /** Lists or searches the tasks that wait, a page at a time, with secrets in their arguments masked. Not in Celery. */
  async listWaiting(query: WaitingQuery = {}): Promise<WaitingPage> {
    const { listWaiting } = await import('../operations/waiting/waiting-list.ts');
    return listWaiting(this.#operations(), query);
  }

  /** @internal */
  async countWaitingInWorkers(): Promise<Map<string, WaitingInWorkers>> {
    const { countWaitingInWorkers } = await import('../operations/waiting/waiting-list.ts');
    return countWaitingInWorkers(this.#operations());
  }

  /** Estimates from a sample which tasks fill a queue. Not in Celery. */
  async sampleQueue(queue: string): Promise<QueueSample> {
    const { sampleQueue } = await import('../operations/waiting/waiting-list.ts');
    return sampleQueue(this.#operations(), queue);
  }

  /**
   * Like `revoke`, but also makes the tasks' messages expire, so that the revoke holds for Python workers that start
   * later, and however long the tasks wait. Not in Celery.
   */
  async revokeWaiting(taskIds: readonly string[], options: RevokeWaitingOptions = {}): Promise<RevokeReport> {
    const { revokeWaiting } = await import('../operations/waiting/waiting-actions.ts');
    return revokeWaiting(this.#operations(), taskIds, options);
  }

  /**
   * Moves a task that waits in Redis for its ETA to the front of its queue. Not in Celery.
   *
   * @returns null if no task with this id is scheduled.
   * @throws InputError if the task cannot be started, for example because a Python worker keeps it in memory.
   */
  async startWaiting(taskId: string, options: StartWaitingOptions = {}): Promise<StartReport | null> {
    const report = await this.reschedule(taskId, { queue: options.queue, check: options.check, countdown: 0 });
    return report && { queue: report.queue, isPaused: report.isPaused, ...(report.keepsPlace && { keepsPlace: true }) };
  }

  /**
   * Moves a task that waits in Redis for its ETA to another time, given as `eta` or `countdown`. It keeps its id and its
   * other headers. Not in Celery.
   *
   * @returns null if no task with this id is scheduled, which includes one that no worker has taken from its queue yet.
   * @throws InputError if the task cannot be moved, for example because it would expire before the new time.
   */
  async reschedule(taskId: string, options: RescheduleOptions): Promise<RescheduleReport | null> {
    checkNames('reschedule', arguments, ['eta', 'countdown', 'queue', 'check'], 1);
    const { reschedule } = await import('../operations/waiting/reschedule.ts');
    return reschedule(this.#operations(), taskId, { ...options });
  }

  /**
   * Pauses a queue until it is resumed. If the report lists no `unconfirmed` workers, no celeriac worker will start
   * another task from the queue, and prefetched messages have been requeued. Python workers are sent `cancel_consumer`.
   * Not in Celery.
   */
  async pauseQueue(queue: string, options: PauseOptions = {}): Promise<PauseReport> {
    const { pauseQueue } = await import('../operations/queues/pausing.ts');
    return pauseQueue(this.#operations(), queue, options);
  }

  /** Resumes a paused queue. Python workers resume only if they were consuming from the queue when it was paused. */
  async resumeQueue(queue: string, options: PauseOptions = {}): Promise<PauseReport> {
    const { resumeQueue } = await import('../operations/queues/pausing.ts');
    return resumeQueue(this.#operations(), queue, options);
  }
}
