/**
 * Applies `celeriac queues pause`. The worker stops fetching from a paused queue, requeues its prefetched messages, and
 * then confirms the pause in Redis. It remains a consumer of the queue, so messages that wait for their ETA or a limit
 * stay where they are.
 *
 * Pauses are not checked per task. The worker reads them at startup, when a control command notifies it, and every
 * `celeriac_recovery_interval` in case it missed the command.
 */
import { PausedQueues } from '../broker/places/paused-queues.ts';
import { Places } from '../broker/places/places.ts';
import { sleep } from '../util/async/sleep.ts';
import type { Request } from './request/request.ts';
import type { UnfinishedTasks } from './unfinished-tasks.ts';
import type { Uses } from './gates/components.ts';

export interface QueuePausesPorts extends Uses<'channel' | 'broker' | 'state' | 'logger'> {
  readonly unfinished: UnfinishedTasks;
  readonly isStopping: () => boolean;
}

const POLL_MS = 10;
/**
 * Before it confirms a pause, the worker waits at most this long for its messages in `unacked` to be running or
 * requeued. An internal error can leave a message in neither state, which must not block the confirmation forever.
 */
const STRAY_HOLD_MS = 3000;

export class QueuePauses {
  readonly #ports: QueuePausesPorts;
  #paused: ReadonlySet<string> = new Set();
  /**
   * The IDs of the queue pauses that this worker has applied and confirmed in Redis, joined with commas. Null while an
   * update is in progress or after it failed.
   */
  #confirmed: string | null = '';
  #reading: Promise<unknown> = Promise.resolve();

  constructor(ports: QueuePausesPorts) {
    this.#ports = ports;
  }

  /** Reads the paused queues from Redis. Resolves when the pauses are applied and confirmed. */
  read(): Promise<void> {
    const done = this.#reading.then(() => this.#read());
    this.#reading = done.catch(() => undefined);
    return done;
  }

  /** Starts `read()` in the background. Errors are ignored, because the periodic read retries and logs them. */
  readSoon(): void {
    this.read().catch(() => undefined);
  }

  async #read(): Promise<void> {
    const { channel, broker, isStopping, logger } = this.#ports;
    const pauses = await new PausedQueues(channel.redis, broker.keys).all();
    const ids = [...pauses.values()].map(({ id }) => id).sort();
    if (ids.join() === this.#confirmed || isStopping()) return;
    const [before, paused] = [this.#paused, new Set(pauses.keys())];
    for (const queue of channel.queues) {
      if (paused.has(queue) !== before.has(queue))
        logger.info(`Queue "${queue}" is ${paused.has(queue) ? 'paused' : 'resumed'}`);
    }
    this.#paused = paused;
    this.#confirmed = null;
    await channel.consumed.setPaused(paused);
    if ([...before].some((queue) => !paused.has(queue))) channel.waiting?.poll();
    if (!(await this.#drain(channel.queues.filter((queue) => paused.has(queue))))) return;
    await channel.membership.confirmPauses(ids);
    this.#confirmed = ids.join();
  }

  /**
   * Waits until every message fetched from these queues is either running or requeued. Returns false if the worker is
   * stopping.
   */
  async #drain(queues: readonly string[]): Promise<boolean> {
    const { channel, state, unfinished, isStopping } = this.#ports;
    const matches = ({ delivery }: Request): boolean =>
      queues.includes(delivery.queue) && !channel.isBroadcast(delivery);
    const isAboutToStart = (request: Request): boolean => matches(request) && !request.isRunning;
    const deadline = performance.now() + STRAY_HOLD_MS;
    while (queues.length > 0 && !isStopping()) {
      const hasHolds = await this.#hasIdleHolds(queues);
      await unfinished.requeueMatching(matches);
      const isStarting = [...state.starting, ...state.active].some(isAboutToStart);
      if (!isStarting && (!hasHolds || performance.now() > deadline)) break;
      await sleep(POLL_MS);
    }
    return !isStopping();
  }

  /**
   * Returns true if this worker has fetched messages from these queues that are not running. It queries Redis in order
   * to include messages that are still being delivered, decoded or checked.
   */
  async #hasIdleHolds(queues: readonly string[]): Promise<boolean> {
    const { channel, broker, state } = this.#ports;
    const running = new Set([...state.active].map(({ delivery }) => delivery.field));
    for await (const message of new Places(channel.redis, broker).scan({ queues, places: ['arriving', 'held'] })) {
      if (message.place === 'arriving' && message.instance === channel.instance) return true;
      if (message.place === 'held' && message.instance === channel.instance && !running.has(message.field)) return true;
    }
    return false;
  }
}
