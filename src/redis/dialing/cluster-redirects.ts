/**
 * What follows when a connection has reached a node of a cluster.
 *
 * No node redirects a subscriber, and it hears everything wherever it is. But PUBLISH counts only the subscribers of its own
 * node, and workers learn from that count whether they are alone. So subscribers follow the other connections of their thread.
 */
import { type Redis } from 'ioredis';
import { nameOf, type Slot } from './cluster.ts';

/** The node that each client was last connected to. */
const nodes = new WeakMap<Redis, string>();
/** Subscribers that are connected now. */
const subscribers = new Map<Redis, Slot>();

export function arrive(slot: Slot, client: Redis, isSubscriber: boolean): void {
  const { remoteAddress: host = '', remotePort: port = 0 } = client.stream;
  const before = nodes.get(client);
  nodes.set(client, nameOf({ host, port }));
  if (isSubscriber) {
    subscribers.set(client, slot);
    client.stream.once('close', () => subscribers.delete(client));
    return;
  }
  if (nodes.get(client) === before) return;
  client
    .call('CLUSTER', 'SLOTS')
    .then((reply) => slot.learnNodes(reply, { host, port }))
    // A user who may not ask still has the seeds.
    .catch(() => undefined);
  for (const [subscriber, its] of subscribers) {
    if (its === slot && nodes.get(subscriber) === before) subscriber.disconnect(true);
  }
}
