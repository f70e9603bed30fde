/**
 * Exchanges, bindings and where a message goes. Redis keeps only the bindings, one set per exchange; the type of an
 * exchange is what each process believes it to be. Kombu 5.7: transport/redis.py (_queue_bind, get_table, _lookup) and
 * transport/virtual/exchange.py.
 *
 * Differs from Celery: a binding that is gone from Redis is written anew by whoever sends through it or consumes its queue.
 */
import type { ExchangeType } from '../../config/entries.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { queueBindings, type QueueDeclaration } from './queue.ts';
import { BIND, UNBIND } from './scripts.ts';

export interface Binding {
  readonly routingKey: string;
  /** For topic exchanges the regular expression kombu made of the key, else ''. */
  readonly pattern: string;
  readonly queue: string;
}

/** `^...$`, words joined by dots; `*` and `#` as kombu translates them. */
export function topicPattern(key: string): string {
  const words = key.split('.').map((word) => {
    if (word === '*') return '[^\\.]+';
    if (word === '#') return '.*?';
    return escapeWord(word);
  });
  return `^${words.join('\\.')}$`;
}

// Kombu 5.6, utils/text.py escape_regex: all but letters, digits and `.#*` get a backslash.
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

/** A binding as Redis keeps it. */
export interface StoredBinding extends Binding {
  readonly exchange: string;
  /** The key of the exchange's set, and the binding's member in it. */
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
 * The queues that a message with `routingKey` reaches through an exchange of `type`. If the type is unknown here, a binding
 * with a pattern counts as a topic binding. Kombu treats all such bindings as direct.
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

/** A cache of compiled patterns; null for an invalid one. */
const compiled = new Map<string, RegExp | null>();
const MAX_COMPILED = 1000;

function matchesPattern(pattern: string, routingKey: string): boolean {
  let expression = compiled.get(pattern);
  if (expression === undefined) {
    if (compiled.size >= MAX_COMPILED) compiled.clear();
    expression = compile(pattern);
    compiled.set(pattern, expression);
  }
  return expression?.test(routingKey) ?? false;
}

function compile(pattern: string): RegExp | null {
  try {
    return new RegExp(pattern);
  } catch {
    // Another client's pattern that is no valid regular expression in JavaScript matches nothing.
    return null;
  }
}

export class Bindings {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #exchangeTypes: Map<string, ExchangeType>;
  readonly #queues: () => Iterable<QueueDeclaration>;
  /** Written on this connection, by set and member. */
  readonly #declared = new Map<string, StoredBinding>();
  /** Queues whose bindings are all written. The producer checks this for each message. */
  #declaredQueues = new WeakSet<QueueDeclaration>();

  /** @param queues - the known queues, whose bindings are rewritten if a message needs them and they are missing */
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
    // A server that restarted empty has lost the bindings.
    redis.on('lost', () => {
      this.#declared.clear();
      this.#declaredQueues = new WeakSet();
    });
  }

  /** Undefined if this process has not declared the exchange. */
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

  /** Writes the bindings of these queues whether or not they are there. Returns how many were not. */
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

  /** Where a message goes; the anonymous exchange needs no look-up. Empty: it is dropped, as kombu does. */
  async lookup(exchange: string, routingKey: string): Promise<string[]> {
    if (exchange === '') return [routingKey];
    const members = (await this.#redis.command('SMEMBERS', this.#keys.binding(exchange))) as string[];
    const bindings = members.map((member) => parseBinding(this.#keys, member)).filter((b) => b !== undefined);
    const type = this.typeOf(exchange);
    const queues = matchBindings(bindings, type, routingKey);
    const lost = this.#lost(exchange, new Set(members), queues.length > 0).filter(
      (binding) => matchBindings([binding], type, routingKey).length > 0,
    );
    if (lost.length === 0) return queues;
    await this.#write(lost);
    return [...new Set([...queues, ...lost.map(({ queue }) => queue)])];
  }

  /** The missing bindings of an exchange: of those written here, and if no binding matched, of all known queues. */
  #lost(exchange: string, members: ReadonlySet<string>, isMatched: boolean): StoredBinding[] {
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
