/**
 * Remembers the nodes that have a mailbox but do not listen, so that requests need not wait for them. A killed worker
 * leaves its mailbox in Redis, and a Python worker's stays there forever.
 *
 * Redis says how many subscribers have received a request. If as many have replied, the other nodes are not merely
 * busy. A node that returns is waited for at once, because it is one more subscriber.
 */

/** A proxy may count too few subscribers, so each node is waited for again after this time. */
const MAX_AGE_MS = 60_000;

export class AbsentNodes {
  readonly #sinceMs = new Map<string, number>();

  /** Returns how many of these nodes are absent. */
  countIn(nodes: readonly string[]): number {
    for (const [node, sinceMs] of this.#sinceMs)
      if (performance.now() - sinceMs > MAX_AGE_MS) this.#sinceMs.delete(node);
    return nodes.filter((node) => this.#sinceMs.has(node)).length;
  }

  add(nodes: readonly string[]): void {
    for (const node of nodes) if (!this.#sinceMs.has(node)) this.#sinceMs.set(node, performance.now());
  }

  delete(nodes: readonly string[]): void {
    for (const node of nodes) this.#sinceMs.delete(node);
  }
}
