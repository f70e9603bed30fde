/**
 * Finds out which workers send task events, and turns them on. A Python worker cannot be asked, because `-E` changes
 * none of its settings. So this class observes it: a worker that accepts tasks without sending an event has them off.
 */
import type { Celeriac } from '../../client/app.ts';
import type { ReceivedEvent } from '../../events/receiver.ts';
import { periodic } from '../../util/async/periodic.ts';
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
const TASK_EVENTS = ['task-received', 'task-started', 'task-succeeded', 'task-failed', 'task-retried'];
/** How much earlier or later than the count of its task an event may arrive. */
const SLACK_MS = 1500;
/** Decoding every event is costly. So after a window with many events, the subscription pauses. */
const WINDOW_MS = 10_000;
const BUSY_EVENTS = 5000;
const PAUSE_MS = 60_000;
/** How often `keepOn` broadcasts `enable_events`. */
const KEEP_ON_SECONDS = 5;
const MAX_WORKERS = 10_000;

export class EventSenders {
  /** True if this manager turns on the events of all workers periodically. */
  readonly keepsOn: boolean;
  readonly #app: Celeriac;
  readonly #stopping = new AbortController();
  readonly #byNode = new Map<string, Observation>();
  #isListening = false;

  constructor(app: Celeriac, keepsOn: boolean) {
    this.#app = app;
    this.keepsOn = keepsOn;
  }

  start(): void {
    const { control, logger } = this.#app;
    const { signal } = this.#stopping;
    const log = (error: unknown): void => logger.debug(`Cannot watch or enable task events: ${String(error)}`);
    const repeat = async (seconds: number, step: () => Promise<unknown>): Promise<void> => {
      await step().catch(log);
      await periodic(seconds, signal, step, log);
    };
    void repeat(PAUSE_MS / 1000, () => this.#listen());
    if (this.keepsOn) void repeat(KEEP_ON_SECONDS, () => control.enableEvents());
  }

  stop(): void {
    this.#stopping.abort();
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

  /** Listens until the manager stops or the events are too many. */
  async #listen(): Promise<void> {
    const { signal } = this.#stopping;
    let events = 0;
    const onEvent = ({ type, hostname, processed }: ReceivedEvent): void => {
      events += 1;
      if (TASK_EVENTS.includes(type)) this.heard(hostname);
      // A worker that starts under a known name may have other options.
      if (type === 'worker-online' || type === 'worker-offline') this.#byNode.delete(hostname);
      if (type === 'worker-online' || type === 'worker-heartbeat') this.counted(hostname, processed);
    };
    const onListening = (): void => {
      // Events may have been missed, so earlier counts prove nothing.
      for (const observation of this.#byNode.values()) observation.count = null;
      this.#isListening = true;
    };
    const receiver = this.#app.events.receiver({ '*': onEvent }, { wakeup: false, onListening });
    const stop = (): void => void receiver.stop();
    signal.addEventListener('abort', stop);
    try {
      await receiver.start();
      do {
        events = 0;
        await sleep(WINDOW_MS, signal);
      } while (events < BUSY_EVENTS && !signal.aborted);
    } finally {
      this.#isListening = false;
      signal.removeEventListener('abort', stop);
      await receiver.stop();
    }
  }

  #of(node: string): Observation {
    const observation = this.#byNode.get(node) ?? { count: null, heardAt: null, silentSince: null };
    this.#byNode.set(node, observation);
    // Killed workers send no `worker-offline`, and in a container each restart may have a new name.
    if (this.#byNode.size > MAX_WORKERS) this.#byNode.delete(this.#byNode.keys().next().value as string);
    return observation;
  }
}
