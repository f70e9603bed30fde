/**
 * Implements the `debounce` option in Redis. Each call is parked (stored in Redis until it is due) like an ETA task,
 * and replaces the pending call with the same debounce name. A worker takes the message when it is due. If the last
 * worker stops first, it moves the message to the queue's list, where a later call can still replace it.
 */
import { encodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { PlaceSettings } from '../places/place.ts';
import { Places } from '../places/places.ts';

/** The pending call for a debounce name. */
export interface PendingCall {
  readonly id: string;
  /**
   * The list that contains the call's message, and the message itself. Set only if the message has been moved to its
   * queue's list, which the last worker does when it stops.
   */
  readonly queued?: { readonly list: string; readonly raw: string };
}

/** The debounce parameters of a call, and the pending call that it replaces. */
export interface DebounceRequest {
  readonly name: string;
  /** Seconds that must pass without another call before the task runs. */
  readonly wait: number;
  /** Maximum delay in seconds, measured from the first call. */
  readonly maxWait?: number | undefined;
  /** The call that this one replaces. */
  readonly waiting: PendingCall | null;
}

function keysOf(keys: BrokerKeys, name: string, queue: string): string[] {
  return [keys.debounce(name), keys.parked(queue), keys.unackedIndex, keys.revoked];
}

const FIND_DEBOUNCED = defineScript({
  file: 'broker/debounce/lua/find-debounced.lua',
  call: (keys: BrokerKeys, name: string, queue: string) => ({ keys: keysOf(keys, name, queue) }),
  reply: reply.optional(reply.record({ id: reply.text, isParked: reply.flag })),
});

const DEBOUNCE = defineScript({
  file: 'broker/debounce/lua/debounce.lua',
  call: (keys: BrokerKeys, { name, wait, maxWait, waiting }: DebounceRequest, queue: string, envelope: Envelope) => ({
    keys: [...keysOf(keys, name, queue), keys.unacked, keys.expiry, ...(waiting?.queued ? [waiting.queued.list] : [])],
    args: [
      String(envelope.headers['id']),
      String(envelope.properties['delivery_tag']),
      // kombu's format for an `unacked` entry: [message, exchange, routing key].
      `[${encodeEnvelope(envelope)}, "", ${JSON.stringify(queue)}]`,
      ...[wait, maxWait ?? '', waiting?.id ?? '', waiting?.queued?.raw ?? ''],
    ],
  }),
  reply: reply.flag,
});

export class Debounced {
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;

  constructor(redis: RedisPort, settings: PlaceSettings) {
    this.#redis = redis;
    this.#settings = settings;
  }

  async find(name: string, queue: string): Promise<PendingCall | null> {
    const last = await FIND_DEBOUNCED.run(this.#redis, this.#settings.keys, name, queue);
    if (last === null || last.isParked) return last;
    const { found } = await new Places(this.#redis, this.#settings).find([last.id], {
      queues: [queue],
      places: ['queued'],
    });
    const [message] = found;
    return message?.place === 'queued' ? { id: last.id, queued: message } : null;
  }

  /**
   * Stores a call in Redis until it is due, replacing the pending one. Returns false, and writes nothing, if the
   * pending call has changed since `find`.
   */
  park(envelope: Envelope, queue: string, request: DebounceRequest): Promise<boolean> {
    return DEBOUNCE.run(this.#redis, this.#settings.keys, request, queue, envelope);
  }
}
