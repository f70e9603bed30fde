/**
 * Returns messages that turn out to be for other workers to their places in the list, so that those keep their order.
 *
 * A message belongs behind two neighbors: the last message that its fetch skipped before it, and the last one that was
 * taken before it and has already returned. So messages may return in any order, while further fetches are under way.
 */
import { createHash } from 'node:crypto';
import type { Delivery, Anchor } from '../holding/delivery.ts';
import type { Rewrite } from '../holding/entries.ts';
import type { Unacked } from '../holding/unacked.ts';
import { PUT_BACK } from './scripts.ts';
import type { SkippedTasks } from './skipped-tasks.ts';

/** Bounds for remembering returned messages. Only those that were out of the list at the same time need each other. */
const REMEMBER_MS = 10_000;
const MAX_REMEMBERED = 5000;
/**
 * Redis walks the list for each message that it inserts deep inside. Insertions may pass this many messages in each
 * period, which takes it about ten seconds.
 */
const BUDGET = { passed: 50_000_000, periodMs: 600_000 };
/** As in lua/skip-tasks.lua. */
const DIGESTED_BYTES = 2048;

interface Returned extends Anchor {
  readonly serial: number;
  readonly at: number;
}

export class PutBack {
  readonly #skippedTasks: SkippedTasks;
  /** By list, in the order in which the messages were taken. */
  readonly #returned = new Map<string, Returned[]>();
  #spent = { passed: 0, until: 0 };

  constructor(skippedTasks: SkippedTasks) {
    this.#skippedTasks = skippedTasks;
  }

  get isOverBudget(): boolean {
    return this.#spent.passed > BUDGET.passed && performance.now() < this.#spent.until;
  }

  /** Returns those of the deliveries that `unacked` holds. Calls must not overlap. */
  async run(unacked: Unacked, deliveries: readonly Delivery[], rewrite: Rewrite): Promise<void> {
    const own = deliveries.filter(({ instance }) => instance === unacked.instance).sort(bySerial);
    const byField = new Map(own.map((delivery) => [delivery.field, delivery]));
    for await (const entries of unacked.read([...byField.keys()], rewrite)) {
      const all = entries.map((entry) => ({ ...entry, delivery: byField.get(entry.field) as Delivery }));
      for (const list of new Set(all.map((entry) => entry.list))) {
        const pending = all.filter((entry) => entry.list === list);
        // A call may handle only some messages. The next one is not sent many more than that.
        for (let count = pending.length; pending.length > 0; pending.splice(0, count))
          count = await this.#insert(unacked, list, pending.slice(0, 2 * count));
      }
    }
  }

  /** @returns how many of the messages were handled */
  async #insert(
    unacked: Unacked,
    list: string,
    chunk: readonly { readonly delivery: Delivery; readonly message: Buffer }[],
  ): Promise<number> {
    const since = performance.now() - REMEMBER_MS;
    const returned = (this.#returned.get(list) ?? []).filter(({ at }) => at > since);
    const messages = chunk.map(({ delivery: { field, serial, behind }, message }) => ({
      field,
      message,
      neighbors: { skipped: behind, returned: returned.findLast((other) => other.serial < serial) },
    }));
    const skipped = this.#skippedTasks.textOf(chunk[0]?.delivery.queue ?? '');
    const { passed, depths } = await unacked.run(PUT_BACK, list, skipped, messages);
    const at = performance.now();
    if (at >= this.#spent.until) this.#spent = { passed: 0, until: at + BUDGET.periodMs };
    this.#spent.passed += passed;
    for (const [i, { delivery, message }] of chunk.slice(0, depths.length).entries())
      returned.push({ serial: delivery.serial, at, digest: digestOf(message), depth: depths[i] as number });
    this.#returned.set(list, returned.sort(bySerial).slice(-MAX_REMEMBERED));
    return depths.length;
  }
}

const bySerial = (a: { readonly serial: number }, b: { readonly serial: number }): number => a.serial - b.serial;

/** Mirrors `digest_of` in lua/skip-tasks.lua. */
function digestOf(message: Buffer): string {
  const hash = createHash('sha1');
  const parts =
    message.length > 2 * DIGESTED_BYTES
      ? [message.subarray(0, DIGESTED_BYTES), String(message.length), message.subarray(-DIGESTED_BYTES)]
      : [message];
  for (const part of parts) hash.update(part);
  return hash.digest('hex').slice(0, 12);
}
