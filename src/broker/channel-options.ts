/** A channel's settings, and its callbacks into the worker. */
import type { ExchangeType } from '../config/entries.ts';
import type { Logger } from '../log.ts';
import type { BrokerSettings } from './base/settings.ts';
import type { Demand, QueueRoom } from './fetching/demand.ts';
import type { Delivery } from './holding/delivery.ts';
import type { FallbackResponderSpec } from './leases/lease-manager.ts';
import type { MemberBinding } from './leases/scripts.ts';
import type { QueueDeclaration } from './routing/queue.ts';
import type { LoopBlockLimit } from '../util/system/loop-block-limit.ts';

export interface ChannelOptions extends BrokerSettings {
  readonly logger: Logger;
  readonly nodename: string;
  /**
   * Bindings to remove when this process exits or dies, such as its remote-control mailbox. Queue bindings are not
   * listed here.
   */
  readonly bindings?: readonly MemberBinding[];
  /** The queues to consume. */
  readonly queues: readonly QueueDeclaration[];
  /** Types of other known exchanges, needed to restore messages that were published through them. */
  readonly exchangeTypes?: ReadonlyMap<string, ExchangeType>;
  readonly leaseSeconds: number;
  readonly loopBlockLimit: LoopBlockLimit;
  /** The thread that responds to remote control while the event loop is blocked. */
  readonly fallbackResponder?: FallbackResponderSpec | undefined;
  readonly maxMessageBytes: number;
  /** A larger message would exhaust this process's heap before a crash could be counted. @defaultValue no limit */
  readonly maxParsableBytes?: number;
  /** Makes a dead letter of a message over either limit, and may fail its task first. The envelope has only its body's end. */
  readonly refuse?: (delivery: Delivery, error: Error) => void;
  readonly quarantineMaxLength: number;
  /** If true, recovering a dead worker's messages records the crash in each of them. @defaultValue false */
  readonly recordsCrashes?: boolean;
  /** Called when Redis is connected, before the first message is taken. */
  readonly prepare?: () => Promise<void>;
  readonly demand: () => Demand;
  /** The worker keeps this map up to date. */
  readonly queueRoom?: QueueRoom | undefined;
  readonly deliver: (deliveries: Delivery[]) => void;
  /**
   * Called when other workers considered this worker dead and requeued messages that it had taken. `isLost` identifies
   * those deliveries, which will run elsewhere.
   */
  readonly onTakenOver?: (isLost: (delivery: Delivery) => boolean) => void;
  /**
   * Called when messages of a consumed queue wait for a concurrency or rate limit, but this worker has not set up its
   * support for limits (`Channel.waiting`) yet.
   */
  readonly onWaiting?: () => Promise<void>;
  /** Called at each recovery interval in which leases can be trusted, with whether any worker has run records. */
  readonly onRunRecords?: (exist: boolean) => void;
  /** Reloads the paused queues. Called at each recovery interval while any queue is paused. */
  readonly readPauses?: () => Promise<void>;
  /** Called after this worker found that its registration in Redis was gone, and registered again under a new id. */
  readonly onRejoined?: () => void;
  /**
   * Called when the connection is lost and the settings allow no more reconnect attempts. No more messages are
   * delivered.
   */
  readonly onGaveUp?: (error: Error) => void;
}
