/** Explains why a sent task does not start: no worker consumes its queue, or it is not due. Not in Celery. */
import type { Queues } from '../broker/routing/queues.ts';
import type { Logger } from '../log.ts';
import { setTimeout } from '../util/async/timers.ts';
import type { CoreControl } from './control/control.ts';
import type { QueueInfo } from './control/replies.ts';
import { destinationOf, type Destination, type Route } from './destination.ts';
import type { Connection } from './connection.ts';
import type { Sender, SendOptions } from './send.ts';
import { SingleFlight } from '../util/async/single-flight.ts';
import { definedOnly } from '../util/values/defined-only.ts';
import { withPlainTimes, type WithPlainTimes } from '../util/values/temporal.ts';

interface App {
  readonly queues: Queues;
  readonly control: CoreControl;
  readonly sender: Sender;
  readonly logger: Logger;
}

interface Sent {
  readonly task: string;
  readonly route: Route;
  readonly due: Due | undefined;
  /** True once a caller was told that the queue has no worker. */
  isExplained: boolean;
}

/** Timeout for the workers' replies to `active_queues`. */
const REPLY_TIMEOUT_SECONDS = 1;

/**
 * Delay between sending a task and checking that its queue has a consumer. An idle worker has emptied the queue by
 * then, so most checks need not query the workers.
 */
const CHECK_DELAY_MS = 2_000;

/** Minimum time between two checks of a queue for callers that wait long, so that a backlog causes few broadcasts. */
const RECHECK_MS = 10_000;

/** Maximum number of tracked queues, so that dynamically generated queue names cannot exhaust memory. */
const MAX_WATCHED = 1_000;

export class UnservedQueues {
  readonly #app: App;
  readonly #broker: () => Connection;
  readonly #sent = new WeakMap<object, Sent>();
  /** The `active_queues` request in flight, shared by concurrent callers. */
  readonly #query = new SingleFlight<ReadonlySet<string> | null>();
  /**
   * The queues to which this worker has sent follow-up tasks (such as the next task of a chain), so that each is
   * checked for a consumer only once. Undefined outside a worker.
   */
  #watch: { readonly queues: Set<string>; readonly logger: Logger } | undefined;
  /** When each queue may next be checked for a caller that waits long. Infinity after its warning. */
  readonly #nextCheckAt = new Map<string, number>();
  /** The members of a group time out together, and ask about the same queue. */
  readonly #listChecks = new SingleFlight<unknown>();
  /** Counts how often the app was closed, so that a check notices a close during its awaits. */
  #closings = 0;

  constructor(app: App, broker: () => Connection) {
    this.#app = app;
    this.#broker = broker;
  }

  /** Records a sent task's name and route. The entry is garbage collected with the task's result object. */
  record(result: object, task: string, options: SendOptions): void {
    const { queue, exchange, routingKey } = options;
    this.#sent.set(result, {
      task,
      route: { queue, exchange, routingKey },
      due: dueOf(withPlainTimes(options)),
      isExplained: false,
    });
  }

  /** Says when the task is due, if that is in the future. */
  dueTimeOf(result: object): string | undefined {
    const sent = this.#sent.get(result);
    return sent?.due && describeDue(sent.task, sent.due);
  }

  /** Warns, once for each queue, if the task that a caller still waits for went to a queue without a worker. */
  onLongWait(result: object, isWaiting: () => boolean): void {
    const sent = this.#sent.get(result);
    // The caller's own wait reports an unreachable Redis.
    if (sent?.isExplained === false) this.#warnOfLongWait(sent, isWaiting).catch(() => undefined);
  }

  async #warnOfLongWait(sent: Sent, isWaiting: () => boolean): Promise<void> {
    const { exchange, routingKey: queue } = this.#destinationOf(sent);
    if (exchange !== '') return;
    const nextCheckAt = this.#nextCheckAt.get(queue) ?? (this.#nextCheckAt.size < MAX_WATCHED ? 0 : Infinity);
    if (performance.now() < nextCheckAt) return;
    this.#nextCheckAt.set(queue, performance.now() + RECHECK_MS);
    // A query after the app has closed would reopen its connections.
    const closings = this.#closings;
    const isWanted = (): boolean => isWaiting() && closings === this.#closings;
    if (!(await this.#hasMessages(queue)) || !isWanted()) return;
    const served = await this.#consumedQueues();
    if (served?.has(queue) === true || !isWanted() || !(await this.#hasMessages(queue))) return;
    if (this.#nextCheckAt.get(queue) === Infinity) return;
    this.#nextCheckAt.set(queue, Infinity);
    this.#app.logger.warn(
      `get() is still waiting: task ${sent.task} was sent to queue "${queue}", which no responding worker consumes. ` +
        `If none is running, start one: celeriac worker -Q ${queue}`,
    );
  }

  /**
   * Returns a hint for a caller that is waiting for this result, if no worker consumes the task's queue. Returns
   * undefined otherwise, or if the task's route is unknown.
   */
  async reasonFor(result: object): Promise<string | undefined> {
    const sent = this.#sent.get(result);
    if (sent === undefined) return undefined;
    const queue = this.#destinationOf(sent).queue?.name;
    if (queue === undefined) return undefined;
    const served = await this.#consumedQueues();
    if (served?.has(queue) === true) return undefined;
    // No worker that replied consumes the queue. If the queue is empty nevertheless, a worker has taken the task and is
    // just too busy to reply (as with Python's solo pool), so give no hint.
    if (!(await this.#hasMessages(queue))) return undefined;
    sent.isExplained = true;
    return `it waits in queue ${queue}, which no responding worker consumes`;
  }

  /**
   * Starts watching follow-up tasks, such as the next task of a chain. Logs one warning per target queue that has no
   * consumer.
   */
  watchFollowUps(logger: Logger): void {
    this.#watch = { queues: new Set(), logger };
  }

  stopWatching(): void {
    this.#closings += 1;
    this.#watch = undefined;
  }

  /**
   * Called after a signature was sent, such as the next task of a chain. Schedules a check that its queue has a
   * consumer.
   */
  onFollowUp(result: object): void {
    const [watch, sent] = [this.#watch, this.#sent.get(result)];
    if (watch === undefined || sent === undefined) return;
    // Check only tasks sent directly to a queue, where the exchange is '' and the routing key is the queue's name. With
    // a named exchange, the bindings in Redis decide which queues get the task.
    const { exchange, routingKey } = this.#destinationOf(sent);
    const queue = exchange === '' ? routingKey : undefined;
    if (queue === undefined || watch.queues.has(queue) || watch.queues.size >= MAX_WATCHED) return;
    watch.queues.add(queue);
    // `watch.queues` ensures that each queue is checked only once. If the check throws, for example because Redis is
    // unreachable, remove the queue again so that the next task sent to it triggers another check.
    const check = (): void =>
      void this.#warnIfUnserved(sent.task, queue, watch.logger).catch(() => watch.queues.delete(queue));
    setTimeout(check, CHECK_DELAY_MS).unref();
  }

  /**
   * Warns if the queue has messages but no consumer. `#watch` is rechecked after each await: it is cleared when the app
   * closes, and a query after that would reopen the connections.
   */
  async #warnIfUnserved(task: string, queue: string, logger: Logger): Promise<void> {
    const isWaiting = async (): Promise<boolean> => this.#watch !== undefined && this.#hasMessages(queue);
    if (!(await isWaiting()) || this.#watch === undefined) return;
    // `served` is null if no worker replied, not even this one. Remote control must then be disabled, so the consumers
    // are unknown and no warning is logged.
    const served = await this.#consumedQueues();
    if (served === null || served.has(queue) || !(await isWaiting())) return;
    logger.warn(
      `Task ${task} was sent to queue "${queue}", which no responding worker consumes. Start a worker with -Q ${queue}. ` +
        'If the task has another queue in its Python decorator, run `celeriac adopt`, or add it to task_routes',
    );
  }

  async #hasMessages(queue: string): Promise<boolean> {
    const { redis, settings } = this.#broker();
    const lists = settings.prioritySteps.map((step) => settings.keys.list(queue, step));
    return (await this.#listChecks.run(queue, () => redis.command('EXISTS', ...lists))) !== 0;
  }

  #destinationOf({ task, route }: Sent): Destination {
    return destinationOf(this.#app.queues, this.#app.sender.routed(task, definedOnly(route) as SendOptions));
  }

  #consumedQueues(): Promise<ReadonlySet<string> | null> {
    return this.#query.run('active_queues', async () => {
      const options = { reply: true, timeout: REPLY_TIMEOUT_SECONDS };
      const replies = await this.#app.control.broadcast('active_queues', {}, options);
      const queues = replies.flatMap((reply) => Object.values(reply).flat()) as QueueInfo[];
      return replies.length === 0 ? null : new Set(queues.map(({ name }) => name));
    });
  }
}

/** When a sent task is due, for the error of a caller whose timeout ends before that. */
interface Due {
  readonly atMs: number;
  /** The call's `countdown`, or undefined if it had an `eta`. */
  readonly countdown: number | undefined;
}

/** Returns undefined for a call without a delay, and if the call's options alone do not give the time. */
function dueOf({ countdown, eta, debounce }: WithPlainTimes<SendOptions>): Due | undefined {
  if (debounce !== undefined) return undefined;
  if (countdown) return { atMs: Date.now() + countdown * 1000, countdown };
  // The worker's settings decide the zone of a time without an offset.
  if (!eta || (typeof eta === 'string' && !/:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)$/u.test(eta))) return undefined;
  return { atMs: new Date(eta).getTime(), countdown: undefined };
}

/** Returns undefined unless the task is due in the future. */
function describeDue(task: string, { atMs, countdown }: Due): string | undefined {
  if (!(atMs > Date.now())) return undefined;
  const due = `${task} is not due until ${new Date(atMs).toISOString()}`;
  return countdown === undefined
    ? `${due}, its eta. Wait longer, or send it with an earlier eta`
    : `${due}, because its countdown is ${countdown} seconds. Wait longer, or send it with a shorter countdown`;
}
