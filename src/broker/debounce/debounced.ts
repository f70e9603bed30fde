/**
 * The option `debounce` in Redis: a call is parked, and replaces the call that waits under the same name. Workers take it when
 * it is due, like every parked message. The last worker to stop returns it to its list, where it can still be replaced.
 */
import { encodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { PlaceSettings } from '../places/place.ts';
import { Places } from '../places/places.ts';

/** The call that waits under a name. */
export interface WaitingCall {
  readonly id: string;
  /** Where its message is, if it is not parked. */
  readonly queued?: { readonly list: string; readonly raw: string };
}

/** Where a call stands among those of its name. */
export interface DebouncePlace {
  readonly name: string;
  /** Seconds without another call. */
  readonly wait: number;
  /** Most seconds since the first call. */
  readonly maxWait?: number | undefined;
  /** The call that this one replaces. */
  readonly waiting: WaitingCall | null;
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
  call: (keys: BrokerKeys, { name, wait, maxWait, waiting }: DebouncePlace, queue: string, envelope: Envelope) => ({
    keys: [...keysOf(keys, name, queue), keys.unacked, keys.expiry, ...(waiting?.queued ? [waiting.queued.list] : [])],
    args: [
      String(envelope.headers['id']),
      String(envelope.properties['delivery_tag']),
      // As kombu writes it: the message, the exchange, the routing key.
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

  async find(name: string, queue: string): Promise<WaitingCall | null> {
    const last = await FIND_DEBOUNCED.run(this.#redis, this.#settings.keys, name, queue);
    if (last === null || last.isParked) return last;
    const { found } = await new Places(this.#redis, this.#settings).find([last.id], {
      queues: [queue],
      places: ['queued'],
    });
    const [message] = found;
    return message?.place === 'queued' ? { id: last.id, queued: message } : null;
  }

  /** False: the waiting call has changed since `find`, and nothing was sent. */
  park(envelope: Envelope, queue: string, place: DebouncePlace): Promise<boolean> {
    return DEBOUNCE.run(this.#redis, this.#settings.keys, place, queue, envelope);
  }
}
