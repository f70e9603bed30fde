/**
 * Runs after a connection has reached a Redis Cluster node, and moves subscribers to the same node.
 *
 * The cluster never redirects a subscriber, because messages reach it on any node. However, PUBLISH counts only the
 * subscribers on its own node, and workers use that count to detect whether they have peers. Subscribers therefore
 * follow the other connections of their thread.
 */
import { type Redis } from 'ioredis';
import { nameOf, type HashSlot } from './cluster.ts';

/** The node to which each client was last connected. */
const nodes = new WeakMap<Redis, string>();
/** The currently connected subscribers, each with its hash slot. */
const subscribers = new Map<Redis, HashSlot>();

export function onNodeConnected(slot: HashSlot, client: Redis, isSubscriber: boolean): void {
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
    // Ignore a failure, such as an ACL that forbids CLUSTER SLOTS. The reply only supplies other nodes to try if this
    // one goes down. Without it, the addresses in the configured URLs are still tried.
    .catch(() => undefined);
  for (const [subscriber, subscriberSlot] of subscribers) {
    if (subscriberSlot === slot && nodes.get(subscriber) === before) subscriber.disconnect(true);
  }
}
