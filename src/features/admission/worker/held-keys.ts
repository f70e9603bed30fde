/** The unique keys that this worker's requests hold, as a kind of resource that is reconciled with Redis. */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { Channel } from '../../../broker/channel.ts';
import type { OwnedResources } from '../../../broker/leases/reconciler.ts';
import { isIntermediatePart } from '../../../protocol/replaced-keys.ts';
import { SENT_AT } from '../../../protocol/sent-at.ts';
import { Chunker } from '../../../util/async/chunker.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import { TransientMap } from '../../../util/values/transient.ts';
import type { Request } from '../../../worker/request/request.ts';
import { CORRECT_UNIQUE, RECORDED_UNIQUE, type Correction, type UniqueCall } from '../unique/scripts.ts';

const MAX_CHUNK = 500;

const idOf = (name: string, tag: string): string => JSON.stringify([name, tag]);
const recordOf = (id: string): [name: string, tag: string] => JSON.parse(id) as [string, string];

export class HeldKeys implements OwnedResources {
  readonly #channel: Pick<Channel, 'redis' | 'reconnects' | 'hasLost'>;
  readonly #keys: BrokerKeys;
  /** `reconnects` is the channel's count when the key was acquired. */
  readonly #held = new TransientMap<Request, { call: UniqueCall; readonly reconnects: number }>();
  readonly #corrections = new Chunker<Correction, { readonly isRestored?: true }>({
    maxItems: MAX_CHUNK,
    run: (calls: Correction[]) => CORRECT_UNIQUE.run(this.#channel.redis, this.#keys, calls),
  });
  #hasHeldAny = false;
  #cursor = '0';
  /** The channel's count of reconnects when the last complete scan began. */
  #scannedAt = 0;

  constructor(channel: Pick<Channel, 'redis' | 'reconnects' | 'hasLost'>, keys: BrokerKeys) {
    this.#channel = channel;
    this.#keys = keys;
  }

  get(request: Request): UniqueCall | undefined {
    return this.#held.get(request)?.call;
  }

  set(request: Request, call: UniqueCall): void {
    this.#hasHeldAny = true;
    this.#held.set(request, { call, reconnects: this.#channel.reconnects });
  }

  delete(request: Request): void {
    this.#held.delete(request);
  }

  *inUse(): Iterable<string> {
    for (const { call } of this.#held) {
      yield idOf(call.key, call.tag);
      // The record of its run, as in lua/records.lua.
      if (call.isUntilStarted && call.onDuplicate === 'join') yield idOf(`:${call.id}:${call.key}`, call.tag);
    }
  }

  /** There is no index by worker. So each check scans one page of all keys, and the first after a reconnect scans all. */
  async recorded(instance: string, expected: readonly string[]): Promise<string[]> {
    if (!this.#hasHeldAny) return [];
    const { redis, reconnects } = this.#channel;
    const scansAll = reconnects !== this.#scannedAt;
    const names = expected.map((id) => recordOf(id)[0]);
    const ids: string[] = [];
    let cursor: string | null = scansAll ? '0' : this.#cursor;
    while (cursor !== null || names.length > 0) {
      const page = await RECORDED_UNIQUE.run(redis, this.#keys, instance, cursor, names.splice(0, MAX_CHUNK));
      for (const { name, tag } of page.records) ids.push(idOf(name, tag));
      if (cursor !== null) this.#cursor = page.cursor;
      cursor = scansAll && this.#cursor !== '0' ? this.#cursor : null;
    }
    this.#scannedAt = reconnects;
    return ids;
  }

  async onStale(instance: string, ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map(recordOf).map(([name, tag]) => this.#corrections.add({ name, tag, instance })));
  }

  /** Without a reconnect, a key is missing because its task has passed it on, or because this worker seemed dead. */
  async onMissing(instance: string, ids: readonly string[]): Promise<void> {
    const missing = new Set(ids);
    const restoring = [...this.#held.entries()].map(async ([request, held]) => {
      const { key: name, id, tag, isUntilStarted } = held.call;
      const isLost = held.reconnects !== this.#channel.reconnects && missing.has(idOf(name, tag));
      if (!isLost || !request.isRunning || isUntilStarted) return;
      // The worker that has taken over the message has got the key, and may have released it.
      if (!request.isAcknowledged && this.#channel.hasLost(request.delivery)) return;
      const { custom } = request.headers;
      const isIntermediate = isIntermediatePart(custom, id, name);
      const running = { id, queue: request.delivery.queue, sentAt: textOrNull(custom[SENT_AT]), isIntermediate };
      const { isRestored } = await this.#corrections.add({ name, tag, instance, running });
      // The worker has another id if Redis has lost its membership too.
      if (isRestored === true) held.call = { ...held.call, instance };
    });
    await Promise.all(restoring);
  }
}
