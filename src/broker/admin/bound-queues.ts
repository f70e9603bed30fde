/** Lists the queues that Python or celeriac processes have bound, except the queues for remote control and events. */
import type { RedisPort } from '../../redis/base/port.ts';
import { escapeGlob } from '../../util/values/glob.ts';
import { parseBinding, type Binding } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { scanKeys } from '../places/scan-keys.ts';

export interface OtherExchanges {
  /** Value of the `control_exchange` setting. */
  readonly controlExchange: string;
  /** Value of the `event_exchange` setting. */
  readonly eventExchange: string;
}

/**
 * Returns the names of all bound queues, by scanning every key in Redis. A binding outlives the process that created
 * it, so a bound queue may have no consumer.
 */
export async function boundQueues(redis: RedisPort, keys: BrokerKeys, others: OtherExchanges): Promise<string[]> {
  return (await storedBindings(redis, keys, others)).map(({ queue }) => queue);
}

/** Returns the bindings of all exchanges for tasks, by scanning every key in Redis. */
export async function storedBindings(
  redis: RedisPort,
  keys: BrokerKeys,
  { controlExchange, eventExchange }: OtherExchanges,
): Promise<Binding[]> {
  const others = [`${controlExchange}.pidbox`, `reply.${controlExchange}.pidbox`, eventExchange].map((exchange) =>
    keys.binding(exchange),
  );
  const sets = await scanKeys(redis, `${escapeGlob(keys.binding(''))}*`, 'set');
  const members = await redis.pipeline(
    sets.filter((key) => !others.includes(key)).map((key) => ['SMEMBERS', key] as const),
  );
  return members
    .flatMap((reply) => (Array.isArray(reply) ? (reply as string[]) : []))
    .flatMap((member) => parseBinding(keys, member) ?? []);
}
