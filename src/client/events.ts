/** The app's ear: `app.events`. Counterpart: celery/app/events.py Events, 5.6.3; what sends events is the worker's. */
import type { BrokerSettings } from '../broker/base/settings.ts';
import type { Config } from '../config/config.ts';
import { EventReceiver, type EventHandler, type ReceivedEvent } from '../events/receiver.ts';
import { ClusterState, type ClusterStateOptions } from '../events/state.ts';
import type { Logger } from '../log.ts';
import { acceptSet } from '../protocol/serializers/serializers.ts';
import { untiring } from '../redis/base/options.ts';
import { openSubscriber } from '../redis/connection/subscriber.ts';
import type { LamportClock } from '../util/values/lamport-clock.ts';

export interface ReceiverOptions {
  /** Which types, with dots for dashes: `worker.#`. @defaultValue all */
  readonly routingKey?: string;
  /** Ask the workers to announce themselves at once. @defaultValue true */
  readonly wakeup?: boolean;
  /** Called when it listens, first time or again. */
  readonly onListening?: () => void;
}

/** An event of a task; its fields have Celery's names. */
export interface TaskEvent extends ReceivedEvent {
  readonly uuid: string;
}

/**
 * What is called with events, by their types; `*` for those without a handler of their own. Handlers that are written in a
 * `const handlers: EventHandlers` know the fields of their events.
 */
export interface EventHandlers {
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
  readonly 'task-succeeded'?: (event: TaskEvent & { readonly result: string; readonly runtime: number }) => void;
  readonly 'task-failed'?: (event: FailedEvent) => void;
  readonly 'task-retried'?: (event: FailedEvent) => void;
  readonly [taskEvent: `task-${string}`]: TaskListener | undefined;
  readonly [type: string]: Listener | undefined;
}

type FailedEvent = TaskEvent & { readonly exception: string; readonly traceback: string | null };
// Methods, whose parameters may say more than is known of any event.
type TaskListener = { on(event: TaskEvent): void }['on'];
type Listener = { on(event: ReceivedEvent): void }['on'];

export interface EventsPorts {
  readonly config: () => Config;
  readonly logger: () => Logger;
  readonly settings: () => BrokerSettings;
  readonly clock: LamportClock;
  readonly wakeUp: () => Promise<unknown>;
}

export class AppEvents {
  readonly #ports: EventsPorts;

  constructor(ports: EventsPorts) {
    this.#ports = ports;
  }

  /**
   * Listens to the events of the cluster, once started, until stopped. It outlasts any outage of Redis; what is told
   * meanwhile is missed.
   *
   * @param handlers - by type; `*` for those without one of their own.
   */
  receiver(handlers: Readonly<Record<string, EventHandler>>, options?: ReceiverOptions): EventReceiver;
  // oxlint-disable-next-line typescript/unified-signatures -- of a union no handler would know its event
  receiver(handlers: EventHandlers, options?: ReceiverOptions): EventReceiver;
  receiver(handlers: EventHandlers, options: ReceiverOptions = {}): EventReceiver {
    const { config, logger, settings, clock, wakeUp } = this.#ports;
    const { acceptContent, celeriacMaxMessageBytes, eventExchange, eventSerializer } = config();
    const { target, connection, fanout } = settings();
    const { routingKey, wakeup = true, onListening } = options;
    return new EventReceiver({
      // The first connection is tried as the settings say, so that a wrong address is told.
      subscriber: openSubscriber(target, {
        ...untiring(connection),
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

  /** A picture of the cluster, made of events: `app.events.receiver({ '*': state.event })`. */
  state(options: ClusterStateOptions = {}): ClusterState {
    return new ClusterState(options);
  }
}
