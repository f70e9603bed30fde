/**
 * A thread that answers for a worker whose event loop is blocked, as a task in pool async or solo may block it. It
 * sends heartbeats and answers `ping`, so that others see that the worker lives. The lease thread starts it when the
 * loop stalls and ends it when the loop goes on, so it costs nothing before. Celery's solo answers nobody while it
 * works.
 */
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import { eventRoutingKey } from '../../events/event.ts';
import { ownSerializer } from '../../protocol/serializers/own-serializers.ts';
import { siblingModule } from '../../util/system/sibling-module.ts';
import type { LeaseDeputy } from '../../broker/leases/lease-manager.ts';
import type { LeaseConnection } from '../../broker/leases/lease-manager.ts';
import type { WorkerState } from '../request/state.ts';

/** Data that the thread is started with: structured-clone data. */
export interface DeputyData {
  readonly connection: LeaseConnection;
  readonly nodename: string;
  readonly serializer: string;
  readonly accept: readonly string[];
  readonly maxBodyBytes: number;
  /** Parts of key names. */
  readonly keys: { readonly globalKeyprefix: string; readonly separator: string };
  /** The channel of control messages; null: remote control is off. */
  readonly mailbox: string | null;
  /** Null: heartbeats are off. */
  readonly heartbeat: {
    readonly channel: string;
    readonly exchange: string;
    readonly serializer: string;
    readonly intervalSeconds: number;
  } | null;
  /** The numbers that the worker reported last; see COUNTS. */
  readonly counts: Int32Array;
}

/** Indexes in `counts`. */
export const COUNTS = { clock: 0, active: 1, processed: 2 } as const;
const HEARTBEAT = 'worker-heartbeat';
const LARGEST = 2 ** 31 - 1;

export interface DeputyOptions {
  readonly config: Config;
  readonly broker: BrokerSettings;
  readonly nodename: string;
  readonly accept: ReadonlySet<string>;
  /** Null: heartbeats are off. */
  readonly intervalSeconds: number | null;
}

/** A thread has none of the serializers that the app registered. */
const isKnownThere = (serializer: string): boolean => ownSerializer(serializer) === undefined;

export class Deputy {
  readonly #counts = new Int32Array(new SharedArrayBuffer(12));
  readonly #options: DeputyOptions;

  constructor(options: DeputyOptions) {
    this.#options = options;
  }

  /** What the lease thread needs to start it. */
  get forLease(): LeaseDeputy {
    const { config, broker, nodename, accept, intervalSeconds } = this.#options;
    const { eventExchange: exchange, eventSerializer: serializer } = config;
    const data: DeputyData = {
      connection: { target: broker.target, options: broker.connection },
      nodename,
      serializer: config.taskSerializer,
      accept: [...accept],
      maxBodyBytes: config.celeriacMaxMessageBytes,
      keys: { globalKeyprefix: broker.keys.prefix, separator: broker.keys.separator },
      mailbox:
        config.workerEnableRemoteControl && isKnownThere(config.taskSerializer)
          ? broker.fanout.channel(`${config.controlExchange}.pidbox`)
          : null,
      heartbeat:
        intervalSeconds === null || !isKnownThere(serializer)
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

  /** Updates the numbers that the deputy would send. Called with each of the worker's own heartbeats. */
  learn(clock: number, state: WorkerState): void {
    Atomics.store(this.#counts, COUNTS.clock, Math.min(LARGEST, clock));
    Atomics.store(this.#counts, COUNTS.active, state.active.size);
    Atomics.store(this.#counts, COUNTS.processed, Math.min(LARGEST, state.processed));
  }
}
