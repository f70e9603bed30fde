/**
 * Manages bindings and routes messages to queues. Redis stores only the bindings, in one set per exchange. Exchange
 * types are not stored, so each process uses its own declaration. Counterpart: kombu 5.7, transport/redis.py
 * (_queue_bind, get_table, _lookup) and transport/virtual/exchange.py.
 *
 * Differs from Celery: a binding that is missing from Redis is recreated by any process that publishes through it or
 * consumes its queue.
 */
import type { ExchangeType } from '../../config/entries.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { queueBindings, type QueueDeclaration } from './queue.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { tryOr } from '../../util/values/try-or.ts';

interface BindingMember {
  readonly exchange: string;
  readonly member: string;
}

function bindingsCall(keys: BrokerKeys, bindings: readonly BindingMember[]): { keys: string[]; args: string[] } {
  return {
    keys: bindings.map(({ exchange }) => keys.binding(exchange)),
    args: bindings.flatMap(({ exchange, member }) => [member, keys.permanentBinding(exchange)]),
  };
}

/** Writes permanent bindings. @returns the number that were missing from Redis */
const BIND = defineScript({ file: 'broker/routing/lua/bind.lua', call: bindingsCall, reply: reply.integer });

const UNBIND = defineScript({
  file: 'broker/routing/lua/unbind.lua',
  call: (keys: BrokerKeys, binding: BindingMember) => bindingsCall(keys, [binding]),
  reply: reply.ignored,
});

export interface Binding {
  readonly routingKey: string;
  /** For a topic exchange, the regular expression that kombu derives from the routing key. Otherwise ''. */
  readonly pattern: string;
  readonly queue: string;
}

/** Converts a topic binding key to an anchored regular expression, translating `*` and `#` as kombu does. */
export function topicPattern(key: string): string {
  const words = key.split('.').map((word) => {
    if (word === '*') return '[^\\.]+';
    if (word === '#') return '.*?';
    return escapeWord(word);
  });
  return `^${words.join('\\.')}$`;
}

// Escapes every character except letters, digits and `.#*`. Counterpart: kombu 5.6, utils/text.py escape_regex.
function escapeWord(word: string): string {
  return word.replace(/[^\p{L}\p{N}.#*]/gu, (c) => (c === '\0' ? '\\000' : `\\${c}`));
}

export function bindingMember(keys: BrokerKeys, binding: Binding): string {
  return [binding.routingKey, binding.pattern, binding.queue].join(keys.separator);
}

export function parseBinding(keys: BrokerKeys, member: string): Binding | undefined {
  const [routingKey, pattern, queue] = member.split(keys.separator);
  if (routingKey === undefined || pattern === undefined || queue === undefined) return undefined;
  return { routingKey, pattern, queue };
}

/** A binding, with its location in Redis. */
export interface StoredBinding extends Binding {
  readonly exchange: string;
  /** The key of the exchange's binding set. `member` is the binding's value in that set. */
  readonly key: string;
  readonly member: string;
}

export function bindingsOf(keys: BrokerKeys, queue: QueueDeclaration): StoredBinding[] {
  return queueBindings(queue).map(({ exchange, exchangeType, routingKey }) => {
    const pattern = exchangeType === 'topic' ? topicPattern(routingKey) : '';
    const binding = { routingKey, pattern, queue: queue.name };
    return { ...binding, exchange, key: keys.binding(exchange), member: bindingMember(keys, binding) };
  });
}

/**
 * Returns the queues that a message with `routingKey` is routed to by an exchange of `type`. If the type is unknown, a
 * binding that has a pattern is treated as a topic binding, whereas kombu treats an unknown exchange as direct.
 */
export function matchBindings(
  bindings: readonly Binding[],
  type: ExchangeType | undefined,
  routingKey: string,
): string[] {
  const queues = bindings.filter((binding) => {
    if (type === 'fanout') return true;
    if (type === 'topic' || (type === undefined && binding.pattern !== ''))
      return matchesPattern(binding.pattern, routingKey);
    return binding.routingKey === routingKey;
  });
  return [...new Set(queues.map((binding) => binding.queue))];
}

/** Cache of compiled topic patterns. The value is null if the pattern is invalid. */
const compiled = new Map<string, RegExp | null>();
const MAX_COMPILED = 1000;

function matchesPattern(pattern: string, routingKey: string): boolean {
  const expression = compiled.getOrInsertComputed(pattern, () => {
    if (compiled.size >= MAX_COMPILED) compiled.clear();
    // Another client may have stored a pattern that is not a valid JavaScript regular expression. It matches nothing.
    return tryOr(() => new RegExp(pattern), null);
  });
  return expression?.test(routingKey) ?? false;
}

export class Bindings {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #exchangeTypes: Map<string, ExchangeType>;
  readonly #queues: () => Iterable<QueueDeclaration>;
  /** Bindings that were written since the last connect, keyed by set key and member. */
  readonly #declared = new Map<string, StoredBinding>();
  /** Queues whose bindings have all been written. The producer checks this for each message. */
  #declaredQueues = new WeakSet<QueueDeclaration>();

  /**
   * @param queues - returns the known queues. Their bindings are recreated if a message needs them and they are
   * missing.
   */
  constructor(
    redis: RedisPort,
    keys: BrokerKeys,
    exchangeTypes: ReadonlyMap<string, ExchangeType> = new Map(),
    queues: () => Iterable<QueueDeclaration> = () => [],
  ) {
    this.#redis = redis;
    this.#keys = keys;
    this.#exchangeTypes = new Map(exchangeTypes);
    this.#queues = queues;
    // When the connection is lost, forget which bindings were written, so that they are written again on their next
    // use. Redis may have restarted and lost them.
    redis.on('lost', () => {
      this.#declared.clear();
      this.#declaredQueues = new WeakSet();
    });
  }

  /** Returns the type of an exchange, or undefined if this process has not declared it. */
  typeOf(exchange: string): ExchangeType | undefined {
    return this.#exchangeTypes.get(exchange);
  }

  /** Whether a queue's bindings were written on this connection. */
  isDeclared(queue: QueueDeclaration): boolean {
    return this.#declaredQueues.has(queue);
  }

  /** Writes a queue's bindings, once per connection, and remembers the types of its exchanges. */
  async declare(queue: QueueDeclaration): Promise<void> {
    for (const { exchange, exchangeType } of queueBindings(queue)) this.#exchangeTypes.set(exchange, exchangeType);
    await this.#write(bindingsOf(this.#keys, queue).filter((binding) => !this.#declared.has(idOf(binding))));
    this.#declaredQueues.add(queue);
  }

  /**
   * Writes the bindings of these queues, even if they were declared before. Returns the number that were missing from
   * Redis.
   */
  async refresh(queues: readonly QueueDeclaration[]): Promise<number> {
    return this.#write(queues.flatMap((queue) => bindingsOf(this.#keys, queue)));
  }

  /** Removes a queue's bindings. */
  async remove(queue: QueueDeclaration): Promise<void> {
    this.#declaredQueues.delete(queue);
    for (const binding of bindingsOf(this.#keys, queue)) {
      this.#declared.delete(idOf(binding));
      await UNBIND.run(this.#redis, this.#keys, binding);
    }
  }

  /**
   * Returns the queues that a message is routed to. The default exchange ('') needs no Redis lookup. An empty result
   * means that the message is dropped, as in kombu.
   */
  async lookup(exchange: string, routingKey: string): Promise<string[]> {
    if (exchange === '') return [routingKey];
    const members = (await this.#redis.command('SMEMBERS', this.#keys.binding(exchange))) as string[];
    const bindings = members.map((member) => parseBinding(this.#keys, member)).filter((b) => b !== undefined);
    const type = this.typeOf(exchange);
    const queues = matchBindings(bindings, type, routingKey);
    const lost = this.#missing(exchange, new Set(members), queues.length > 0).filter(
      (binding) => matchBindings([binding], type, routingKey).length > 0,
    );
    if (lost.length === 0) return queues;
    await this.#write(lost);
    return [...new Set([...queues, ...lost.map(({ queue }) => queue)])];
  }

  /**
   * Returns the exchange's bindings that should exist but are not among `members`, the bindings read from Redis. It
   * checks those that this process wrote and, if no binding matched the message, those of all known queues.
   */
  #missing(exchange: string, members: ReadonlySet<string>, isMatched: boolean): StoredBinding[] {
    const known = isMatched
      ? []
      : [...this.#queues()].filter((queue) => queue.isBroadcast !== true).flatMap((q) => bindingsOf(this.#keys, q));
    return [...this.#declared.values(), ...known].filter(
      (binding) => binding.exchange === exchange && !members.has(binding.member),
    );
  }

  async #write(bindings: readonly StoredBinding[]): Promise<number> {
    if (bindings.length === 0) return 0;
    const missing = await BIND.run(this.#redis, this.#keys, bindings);
    for (const binding of bindings) this.#declared.set(idOf(binding), binding);
    return missing;
  }
}

function idOf({ key, member }: StoredBinding): string {
  return key + member;
}
