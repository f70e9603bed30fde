/**
 * Caps how many tasks of a queue this worker has at once, running or prefetched, so that its other slots stay free for
 * the other queues. The fetcher takes no more than `room`, so the remaining messages stay in their lists.
 */
import { isBroadcastQueue } from '../../broker/fetching/fanout-consumer.ts';
import type { QueueDeclaration } from '../../broker/routing/queue.ts';
import { ConfigError } from '../../errors.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { LATER } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { WorkerFeature } from '../settling/features.ts';
import type { Uses } from './components.ts';

interface QueueSlotsPorts extends Uses<'background' | 'channel'> {
  readonly coreGates: { isRevokedOrExpired(request: Request): boolean };
  readonly unfinished: { undoFetch(requests: readonly Request[]): Promise<void> };
}

export class QueueSlots implements WorkerFeature {
  /** By queue: how many more tasks the worker may have. */
  readonly room: Map<string, number>;
  readonly #ports: QueueSlotsPorts;
  readonly #counted = new WeakSet<Request>();
  readonly #surplus: Request[] = [];

  constructor(ports: QueueSlotsPorts, room: Map<string, number>) {
    this.#ports = ports;
    this.room = room;
  }

  /** The gate. A surplus arrives only if a fetch was repeated after a lost reply, and returns to its list. */
  enter(request: Request): true | typeof LATER {
    const { queue } = request.delivery;
    const room = this.room.get(queue);
    if (room === undefined) return true;
    if (room > 0) {
      this.room.set(queue, room - 1);
      this.#counted.add(request);
      return true;
    }
    const { channel, coreGates, background, unfinished } = this.#ports;
    if (coreGates.isRevokedOrExpired(request)) return true;
    if (this.#surplus.push(request) === 1) {
      const requeued = channel.whenDelivered().then(() => unfinished.undoFetch(this.#surplus.splice(0)));
      background.run("requeuing messages above a queue's concurrency", requeued);
    }
    return LATER;
  }

  left(request: Request): void {
    if (!this.#counted.delete(request)) return;
    const { queue } = request.delivery;
    const room = this.room.get(queue) ?? 0;
    this.room.set(queue, room + 1);
    if (room === 0) this.#ports.channel.queueOpened();
  }
}

/** @throws ConfigError */
export function parseQueueRoom(concurrency: unknown, queues: readonly QueueDeclaration[]): Map<string, number> {
  if (!isPlainObject(concurrency)) throw new ConfigError('queueConcurrency must be an object, such as { bulk: 8 }');
  return new Map(Object.entries(concurrency).map(([name, slots]) => [name, checkSlots(name, slots, queues)]));
}

function checkSlots(name: string, slots: unknown, queues: readonly QueueDeclaration[]): number {
  const queue = queues.find((each) => each.name === name);
  const what = `the concurrency of queue ${JSON.stringify(name)}`;
  if (queue === undefined) {
    const names = queues.map((each) => each.name).join(', ');
    throw new ConfigError(`${what} is set, but this worker consumes only ${names}. Add the queue, or correct its name`);
  }
  if (isBroadcastQueue(queue)) throw new ConfigError(`${what} cannot be set, because broadcasts cannot wait in Redis`);
  if (typeof slots !== 'number' || !Number.isSafeInteger(slots) || slots < 1)
    throw new ConfigError(`${what} must be a whole number from 1, not ${JSON.stringify(slots)}`);
  return slots;
}
