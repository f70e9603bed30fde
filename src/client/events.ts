/**
 * `app.events`, for receiving events. The code that sends events belongs to the worker. Counterpart:
 * celery/app/events.py Events, 5.6.3.
 */
import type { BrokerSettings } from '../broker/base/settings.ts';
import type { Config } from '../config/config.ts';
import { EventReceiver, type EventHandler, type ReceivedEvent } from '../events/receiver.ts';
import { ClusterState, type ClusterStateOptions } from '../events/state.ts';
import type { Logger } from '../log.ts';
import { acceptSet } from '../protocol/serializers/serializers.ts';
import { withUnlimitedRetries } from '../redis/base/options.ts';
import { openSubscriber } from '../redis/connection/subscriber.ts';
import type { LamportClock } from '../util/values/lamport-clock.ts';

/** Options for receiving events through `app.events`. */
export interface ReceiverOptions {
  /**
   * Pattern of the event types to receive, with dots instead of dashes, such as `worker.#`.
   * @defaultValue all events
   */
  readonly routingKey?: string;
  /** Asks the workers to send a heartbeat as soon as the receiver is listening. @defaultValue true */
  readonly wakeup?: boolean;
  /** Called when the receiver starts listening, and again after each reconnect. */
  readonly onListening?: () => void;
}

/** A task event. Its fields have the same names as in Celery. */
export interface TaskEvent extends ReceivedEvent {
  /** The id of the task that the event is about. */
  readonly uuid: string;
}

/**
 * Event handlers by event type. The `*` handler receives the events that have no specific handler. Declare your
 * handlers as `const handlers: EventHandlers` to get typed event fields.
 */
export interface EventHandlers {
  /** Called when a worker has received a task. `args` and `kwargs` are display strings. */
  readonly 'task-received'?: (
    event: TaskEvent & {
      readonly name: string;
      readonly args: string;
      readonly kwargs: string;
      readonly retries: number;
      readonly eta: string | null;
      readonly root_id: string | null;
      readonly parent_id: string | null;
    },
  ) => void;
  /** Called when a task has returned. `result` is a display string, and `runtime` is in seconds. */
  readonly 'task-succeeded'?: (event: TaskEvent & { readonly result: string; readonly runtime: number }) => void;
  /** Called when a task has failed and is not retried. */
  readonly 'task-failed'?: (event: FailedEvent) => void;
  /** Called when an attempt has ended and the task will run again. */
  readonly 'task-retried'?: (event: FailedEvent) => void;
  readonly [taskEvent: `task-${string}`]: TaskListener | undefined;
  readonly [type: string]: Listener | undefined;
}

type FailedEvent = TaskEvent & { readonly exception: string; readonly traceback: string | null };
// These types are written as methods because TypeScript checks method parameters loosely (bivariance). With a plain
// function type, it would reject a handler that declares a more specific event type.
type TaskListener = { on(event: TaskEvent): void }['on'];
type Listener = { on(event: ReceivedEvent): void }['on'];

export interface EventsPorts {
  readonly config: () => Config;
  readonly logger: () => Logger;
  readonly settings: () => BrokerSettings;
  readonly clock: LamportClock;
  readonly wakeUp: () => Promise<unknown>;
}

/** Receives the events that workers and clients send, for your own monitor. Use it as `app.events`. */
export class AppEvents {
  readonly #ports: EventsPorts;

  constructor(ports: EventsPorts) {
    this.#ports = ports;
  }

  /**
   * Creates a receiver for the events of all workers. Once started, it listens until you stop it. It reconnects after
   * any Redis outage, but misses the events sent in the meantime.
   *
   * @param handlers - handlers by event type. `*` receives the events that have no specific handler.
   */
  receiver(handlers: Readonly<Record<string, EventHandler>>, options?: ReceiverOptions): EventReceiver;
  // oxlint-disable-next-line typescript/unified-signatures -- a union would lose the inferred event types
  receiver(handlers: EventHandlers, options?: ReceiverOptions): EventReceiver;
  receiver(handlers: EventHandlers, options: ReceiverOptions = {}): EventReceiver {
    const { config, logger, settings, clock, wakeUp } = this.#ports;
    const { acceptContent, celeriacMaxMessageBytes, eventExchange, eventSerializer } = config();
    const { target, connection, fanout } = settings();
    const { routingKey, wakeup = true, onListening } = options;
    return new EventReceiver({
      // Once connected, reconnect after any outage without limit. The first connection attempt keeps the configured
      // retry limit, so that a wrong broker address causes an error instead of an endless wait.
      subscriber: openSubscriber(target, {
        ...withUnlimitedRetries(connection),
        retryOnConnect: connection.retryOnConnect ?? true,
      }),
      channels: fanout,
      exchange: eventExchange,
      accept: acceptSet([...acceptContent, eventSerializer, 'json']),
      maxBytes: celeriacMaxMessageBytes,
      logger: logger(),
      clock,
      handlers: handlers as Readonly<Record<string, EventHandler>>,
      ...(routingKey === undefined ? {} : { routingKey }),
      onListening: () => {
        onListening?.();
        if (!wakeup) return;
        wakeUp().catch((error: unknown) => {
          logger().warn(`Workers could not be asked to announce themselves: ${String(error)}`);
        });
      },
    });
  }

  /**
   * Creates an in-memory view of workers and tasks that is updated from events. Example:
   * `app.events.receiver({ '*': state.event })`
   */
  state(options: ClusterStateOptions = {}): ClusterState {
    return new ClusterState(options);
  }
}
