/** The settings of a channel, and how it calls the worker. */
import type { ExchangeType } from '../config/entries.ts';
import type { Logger } from '../log.ts';
import type { RedisOptions } from '../redis/base/options.ts';
import type { RedisTarget } from '../redis/address/url.ts';
import type { FanoutChannels } from './base/fanout.ts';
import type { BrokerKeys } from './base/keys.ts';
import type { QueueOrderStrategy } from './base/sources.ts';
import type { Demand } from './fetching/demand.ts';
import type { Delivery } from './holding/delivery.ts';
import type { LeaseDeputy } from './leases/lease-manager.ts';
import type { MemberBinding } from './leases/scripts.ts';
import type { QueueDeclaration } from './routing/queue.ts';

export interface ChannelOptions {
  readonly target: RedisTarget;
  readonly connection: RedisOptions;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly nodename: string;
  /** Bindings that end with this process, besides those of its queues. */
  readonly bindings?: readonly MemberBinding[];
  /** The queues to consume. */
  readonly queues: readonly QueueDeclaration[];
  /** Types of further exchanges, needed to restore messages that were sent through them. */
  readonly exchangeTypes?: ReadonlyMap<string, ExchangeType>;
  readonly fanout: FanoutChannels;
  readonly deadletterQueue?: string | undefined;
  readonly prioritySteps: readonly number[];
  readonly queueOrderStrategy: QueueOrderStrategy;
  readonly leaseSeconds: number;
  readonly recoveryIntervalSeconds: number;
  readonly visibilityTimeoutSeconds: number;
  readonly unackedMutexExpireSeconds: number;
  readonly unackedRestoreLimit: number | null;
  readonly unackedRestoreIntervalSeconds: number;
  readonly loopBlockLimitSeconds: number;
  /** The thread that answers remote control while the event loop is blocked. */
  readonly deputy?: LeaseDeputy | undefined;
  readonly maxMessageBytes: number;
  readonly quarantineMaxLength: number;
  /** Recovery records a worker's death in the messages that it held. @defaultValue false */
  readonly tellsCrashes?: boolean;
  /** Called when Redis is connected, before the first message is taken. */
  readonly prepare?: () => Promise<void>;
  readonly demand: () => Demand;
  readonly deliver: (deliveries: Delivery[]) => void;
  /** Other members have restored, and will run, the deliveries for which `isLost` is true. */
  readonly onTakenOver?: (isLost: (delivery: Delivery) => boolean) => void;
  /** Messages of a consumed queue wait for a limit, and `Channel.waiting` is not set yet. */
  readonly onWaiting?: () => Promise<void>;
  /** Called at each recovery interval while some queue is paused. */
  readonly readPauses?: () => Promise<void>;
  /** This worker has joined anew, as another instance. */
  readonly onRejoined?: () => void;
  /** The connection is lost and the settings allow no further attempt. Nothing more is delivered. */
  readonly onGaveUp?: (error: Error) => void;
}
