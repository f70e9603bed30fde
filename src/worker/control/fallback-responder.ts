/**
 * Configures a thread that responds on behalf of a worker whose event loop is blocked, for example by a task in the
 * async or solo pool. The responder sends heartbeats and replies to `ping`, so that monitors can see that the worker is
 * alive. It runs only while the event loop is blocked: the lease thread, which keeps the worker registered as alive in
 * Redis, starts and stops it. Celery's solo pool does not reply at all while a task runs.
 */
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import { eventRoutingKey } from '../../events/event.ts';
import { findCustomSerializer } from '../../protocol/serializers/own-serializers.ts';
import { siblingModule } from '../../util/system/sibling-module.ts';
import type { FallbackResponderSpec } from '../../broker/leases/lease-manager.ts';
import type { LeaseConnection } from '../../broker/leases/lease-manager.ts';
import type { WorkerState } from '../request/state.ts';

/** The `workerData` of the fallback responder thread. It must be structured-cloneable. */
export interface FallbackResponderData {
  readonly connection: LeaseConnection;
  readonly nodename: string;
  readonly serializer: string;
  readonly accept: readonly string[];
  readonly maxBodyBytes: number;
  /** The prefix and separator needed to build the broker's Redis keys. */
  readonly keys: { readonly globalKeyprefix: string; readonly separator: string };
  /** The pub/sub channel for control messages, or null if remote control is disabled. */
  readonly mailbox: string | null;
  /** Settings for heartbeat events, or null if heartbeats are disabled. */
  readonly heartbeat: {
    readonly channel: string;
    readonly exchange: string;
    readonly serializer: string;
    readonly intervalSeconds: number;
  } | null;
  /** Shared memory with the latest counters that the worker reported. `COUNTS` defines the indexes. */
  readonly counts: Int32Array;
}

/** Indexes of the counters in the shared `counts` array. */
export const COUNTS = { clock: 0, active: 1, processed: 2 } as const;
const HEARTBEAT = 'worker-heartbeat';
const MAX_INT32 = 2 ** 31 - 1;

export interface FallbackResponderOptions {
  readonly config: Config;
  readonly broker: BrokerSettings;
  readonly nodename: string;
  readonly accept: ReadonlySet<string>;
  /** The heartbeat interval, or null if heartbeats are disabled. */
  readonly intervalSeconds: number | null;
}

/**
 * Returns true for built-in serializers. Custom serializers that the app registered are not available in the responder
 * thread.
 */
const isBuiltInSerializer = (serializer: string): boolean => findCustomSerializer(serializer) === undefined;

export class FallbackResponder {
  readonly #counts = new Int32Array(new SharedArrayBuffer(12));
  readonly #options: FallbackResponderOptions;

  constructor(options: FallbackResponderOptions) {
    this.#options = options;
  }

  /** The module URL and `workerData` with which the responder thread is started when the event loop is blocked. */
  get threadSpec(): FallbackResponderSpec {
    const { config, broker, nodename, accept, intervalSeconds } = this.#options;
    const { eventExchange: exchange, eventSerializer: serializer } = config;
    const data: FallbackResponderData = {
      connection: { target: broker.target, options: broker.connection },
      nodename,
      serializer: config.taskSerializer,
      accept: [...accept],
      maxBodyBytes: config.celeriacMaxMessageBytes,
      keys: { globalKeyprefix: broker.keys.prefix, separator: broker.keys.separator },
      mailbox:
        config.workerEnableRemoteControl && isBuiltInSerializer(config.taskSerializer)
          ? broker.fanout.channel(`${config.controlExchange}.pidbox`)
          : null,
      heartbeat:
        intervalSeconds === null || !isBuiltInSerializer(serializer)
          ? null
          : {
              channel: broker.fanout.channel(exchange, eventRoutingKey(HEARTBEAT)),
              exchange,
              serializer,
              intervalSeconds,
            },
      counts: this.#counts,
    };
    return { module: siblingModule('./fallback-responder-thread', import.meta.url).href, data };
  }

  /**
   * Updates the counters that the responder thread sends in its heartbeats. Called on each of the worker's own
   * heartbeats.
   */
  updateCounts(clock: number, state: WorkerState): void {
    Atomics.store(this.#counts, COUNTS.clock, Math.min(MAX_INT32, clock));
    Atomics.store(this.#counts, COUNTS.active, state.active.size);
    Atomics.store(this.#counts, COUNTS.processed, Math.min(MAX_INT32, state.processed));
  }
}
