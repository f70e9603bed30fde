/**
 * A message is in transit from its fetch until it is reserved or parked, and no listing shows it. In Celery that step is
 * synchronous, so a program that sends a task and then inspects the worker expects to see it.
 */
import type { Suspension } from '../../broker/base/holder.ts';
import type { Channel } from '../../broker/channel.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import type { Gates } from './gates.ts';

/** Half of the time for which Celery's clients wait for a reply. While Redis refuses writes, a transit does not end. */
const MAX_WAIT_MS = 500;

interface TransitPorts {
  readonly channel: Pick<Channel, 'backpressure' | 'wakeAt' | 'whenDelivered'>;
  readonly gates: Pick<Gates, 'decided'>;
}

export class Transit {
  readonly #ports: TransitPorts;
  #lastPark: Promise<unknown> = Promise.resolve();

  constructor(ports: TransitPorts) {
    this.#ports = ports;
  }

  /** Leaves a message in Redis, owned by no worker, until its ETA (Unix seconds). Resolves to false if it was not parked. */
  readonly park = async (delivery: Delivery, etaSeconds: number, suspension?: Suspension): Promise<boolean> => {
    const { channel } = this.#ports;
    channel.backpressure?.parking(delivery);
    const isParked = await (this.#lastPark = delivery.park(etaSeconds, suspension));
    channel.wakeAt(etaSeconds);
    return isParked;
  };

  /** Waits briefly for the messages that are in transit now. Never rejects. */
  catchUp(): Promise<void> {
    return withTimeout(MAX_WAIT_MS, this.#ended());
  }

  async #ended(): Promise<void> {
    // The reply to a blocking pop can arrive in the same event loop iteration as the caller's command.
    await new Promise((resolve) => setImmediate(resolve));
    await this.#ports.channel.whenDelivered();
    await this.#ports.gates.decided();
    await this.#lastPark;
  }
}
