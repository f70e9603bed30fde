/** Decodes entries of `unacked`, and finds the queue of each and whether it is held, parked or limited. */
import { parseEntry, type UnackedEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { tryOr } from '../../util/values/try-or.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { matchBindings, parseBinding } from '../routing/bindings.ts';
import { readMessage, type DeferredMessage, type HeldMessage, type Message } from './place.ts';
import { LOCATE } from './scripts.ts';

export class Locator {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  /** Cache of queue names, keyed by exchange and routing key. */
  readonly #routes = new Map<string, string>();

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Returns the messages of these entries in the same order, omitting those that are invalid or no longer exist. */
  async locate(
    hits: readonly { readonly field: string; readonly text: string }[],
  ): Promise<(HeldMessage | DeferredMessage)[]> {
    const entries: (Message & { field: string; queue: string })[] = [];
    for (const { field, text } of hits) {
      const entry = readUnackedEntry(text);
      const message = entry && readMessage(entry.raw);
      if (entry !== null && message !== null) entries.push({ ...message, field, queue: await this.#queueOf(entry) });
    }
    if (entries.length === 0) return [];
    const locations = await LOCATE.run(this.#redis, this.#keys, entries);
    return entries.flatMap((entry, i): (HeldMessage | DeferredMessage)[] => {
      const location = locations[i];
      if (!location) return [];
      const { place, score, instance } = location;
      if (place === 'parked') return [{ ...entry, place, dueAt: score }];
      return [place === 'limited' ? { ...entry, place } : { ...entry, place: 'held', since: score, instance }];
    });
  }

  /**
   * Returns the queue of an `unacked` entry. celeriac stores the queue name in the entry. Python workers store the
   * exchange and routing key, which are resolved through the bindings.
   */
  async #queueOf({ exchange, routingKey }: UnackedEntry): Promise<string> {
    if (exchange === '') return routingKey;
    const route = JSON.stringify([exchange, routingKey]);
    let queue = this.#routes.get(route);
    if (queue === undefined) {
      const members = (await this.#redis.command('SMEMBERS', this.#keys.binding(exchange))) as string[];
      const bindings = members.flatMap((member) => parseBinding(this.#keys, member) ?? []);
      queue = matchBindings(bindings, undefined, routingKey)[0] ?? routingKey;
      this.#routes.set(route, queue);
    }
    return queue;
  }
}

export function readUnackedEntry(text: string): UnackedEntry | null {
  return tryOr(() => parseEntry(text), null);
}
