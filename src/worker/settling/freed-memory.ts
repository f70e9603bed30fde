/** Reports to the worker's credit how much memory its tasks free in Redis (src/redis/memory/README.md). */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { Credit } from '../../redis/memory/credit.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { WorkerFeature } from './features.ts';

interface FreedMemoryPorts {
  readonly credit: Credit;
  readonly state: WorkerState;
  readonly channel: { isBroadcast(delivery: Delivery): boolean };
}

export class FreedMemory implements WorkerFeature {
  readonly #ports: FreedMemoryPorts;
  /** The messages that store an outcome without running here, such as revoked ones and those of a dead worker. */
  readonly #discarded = new Set<Delivery>();

  constructor(ports: FreedMemoryPorts) {
    this.#ports = ports;
    ports.credit.open(() => this.#unfinishedBytes());
  }

  ending({ workerPid, delivery }: Request): undefined {
    if (workerPid === null) this.#discarded.add(delivery);
  }

  settled(delivery: Delivery): void {
    if (this.#discarded.size > 0) this.#discarded.delete(delivery);
    if (delivery.isGone) this.#ports.credit.earn(this.#bytesOf(delivery));
  }

  #unfinishedBytes(): number {
    const { starting, active } = this.#ports.state;
    const deliveries = new Set(this.#discarded);
    for (const { delivery } of [...starting, ...active]) deliveries.add(delivery);
    return [...deliveries].reduce((sum, delivery) => sum + this.#bytesOf(delivery), 0);
  }

  #bytesOf(delivery: Delivery): number {
    return this.#ports.channel.isBroadcast(delivery) ? 0 : delivery.raw.length;
  }
}
