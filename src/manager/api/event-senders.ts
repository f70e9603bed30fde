/**
 * Finds out which workers send task events, and turns them on. A Python worker cannot be asked, because `-E` changes
 * none of its settings. So this class observes it: a worker that accepts tasks without sending an event has them off.
 */
import type { Celeriac } from '../../app/app.ts';
import { WOKEN_EVENT } from '../../events/event.ts';
import type { ReceivedEvent } from '../../events/receiver.ts';
import { sleep } from '../../util/async/sleep.ts';

interface Observation {
  /** The worker's count of accepted tasks, and when it was read. Null until the first count of a listening period. */
  count: { readonly accepted: number; readonly at: number } | null;
  /** When the worker last sent a task event, or confirmed that it will. */
  heardAt: number | null;
  /** When the worker was found to have accepted a task without an event. */
  silentSince: number | null;
}

/** Events that only workers send. `task-sent` comes from clients too. */
const TASK_EVENTS = ['task-received', 'task-started', 'task-succeeded', 'task-failed', 'task-retried', WOKEN_EVENT];
/** How much earlier or later than the count of its task an event may arrive. */
const SLACK_MS = 1500;
/** Decoding every event is costly. So after a window with many events, this class's own subscription pauses. */
const WINDOW_MS = 10_000;
const BUSY_EVENTS = 5000;
const PAUSE_MS = 60_000;
const MAX_WORKERS = 10_000;

export class EventSenders {
  /** True if this manager turns on the events of all workers periodically. */
  readonly keepsOn: boolean;
  readonly #app: Celeriac;
  readonly #stopping = new AbortController();
  readonly #byNode = new Map<string, Observation>();
  #isListening = false;
  /** True while this process's recorder passes on the task events that it has decoded. */
  #isFed = false;
  /** Aborts to end this class's own subscription, or its pause. */
  #period = new AbortController();

  constructor(app: Celeriac, keepsOn: boolean) {
    this.#app = app;
    this.keepsOn = keepsOn;
  }

  start(): void {
    void this.#listenUnlessFed((error) =>
      this.#app.logger.debug(`Cannot watch or enable task events: ${String(error)}`),
    );
  }

  stop(): void {
    this.#stopping.abort();
    this.#period.abort();
  }

  /** Called with true whenever the recorder has subscribed to task events, and with false when it unsubscribes. */
  setFed(isFed: boolean): void {
    if (!isFed && !this.#isFed) return;
    this.#isFed = isFed;
    this.#setListening(isFed);
    this.#period.abort();
  }

  /** Records an event of a task or a worker. */
  observe({ type, hostname, processed }: ReceivedEvent): void {
    if (TASK_EVENTS.includes(type)) this.heard(hostname);
    // A worker that starts under a known name may have other options.
    if (type === 'worker-online' || type === 'worker-offline') this.#byNode.delete(hostname);
    if (type === 'worker-online' || type === 'worker-heartbeat') this.counted(hostname, processed);
  }

  /** Returns whether a worker sends task events, or null if it has run no task while this manager listened. */
  sendsEvents(node: string): boolean | null {
    const { heardAt = null, silentSince = null } = this.#byNode.get(node) ?? {};
    if (silentSince !== null && performance.now() - silentSince > SLACK_MS) return false;
    return heardAt === null ? null : true;
  }

  /** Records that a worker has confirmed `enable_events`, or has sent a task event. */
  heard(node: string): void {
    Object.assign(this.#of(node), { heardAt: performance.now(), silentSince: null });
  }

  /** Records a worker's count of accepted tasks, from a heartbeat or from `inspect stats`. */
  counted(node: string, accepted: unknown): void {
    if (!this.#isListening || typeof accepted !== 'number') return;
    const observation = this.#of(node);
    const { count, heardAt } = observation;
    const now = performance.now();
    // Replies and heartbeats can overtake each other, so an older, lower count is not a reason to start over.
    if (count !== null && accepted < count.accepted) return;
    if (count !== null && accepted > count.accepted && (heardAt ?? -Infinity) < count.at - SLACK_MS)
      observation.silentSince ??= now;
    observation.count = { accepted, at: now };
  }

  /** Only one manager records. The others need a subscription of their own. */
  async #listenUnlessFed(log: (error: unknown) => void): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      const { signal } = (this.#period = new AbortController());
      if (!this.#isFed) await this.#listen(signal).catch((error: unknown) => signal.aborted || log(error));
      await sleep(PAUSE_MS, signal);
    }
  }

  /** Listens until the signal aborts or the events are too many. */
  async #listen(signal: AbortSignal): Promise<void> {
    let events = 0;
    const onEvent = (event: ReceivedEvent): void => {
      events += 1;
      this.observe(event);
    };
    const onListening = (): void => {
      if (!signal.aborted) this.#setListening(true);
    };
    const receiver = this.#app.events.receiver({ '*': onEvent }, { routingKey: 'task.#', wakeup: false, onListening });
    const stop = (): void => void receiver.stop();
    signal.addEventListener('abort', stop);
    try {
      await receiver.start();
      do {
        events = 0;
        await sleep(WINDOW_MS, signal);
      } while (events < BUSY_EVENTS && !signal.aborted);
    } finally {
      this.#isListening = this.#isFed;
      signal.removeEventListener('abort', stop);
      await receiver.stop();
    }
  }

  #setListening(isListening: boolean): void {
    // Events may have been missed, so earlier counts prove nothing.
    for (const observation of this.#byNode.values()) observation.count = null;
    this.#isListening = isListening;
  }

  #of(node: string): Observation {
    const observation = this.#byNode.getOrInsertComputed(node, () => ({
      count: null,
      heardAt: null,
      silentSince: null,
    }));
    // Killed workers send no `worker-offline`, and in a container each restart may have a new name.
    if (this.#byNode.size > MAX_WORKERS) this.#byNode.delete(this.#byNode.keys().next().value as string);
    return observation;
  }
}
