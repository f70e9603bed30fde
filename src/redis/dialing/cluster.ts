/**
 * Redis Cluster with all keys of an app in one slot, by a hash tag in `global_keyprefix`. A connection goes to the node that
 * owns the slot, as it goes to the master behind Sentinel, and is made anew when that node redirects a command. While no node
 * serves the whole slot (an election, a migration key by key) there is no connection, as in an outage. ASKING is never sent.
 *
 * A single server with such a prefix answers the same questions, and is the owner.
 */
import { type Socket } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { BrokerConnectionError } from '../../errors.ts';
import { asError, explain, isReplyError, replyWord, withoutScript } from '../base/errors.ts';
import { hashTagOf, slotOf } from '../base/hash-tag.ts';
import { type RedisAddress, type RedisTarget } from '../address/url.ts';

/** Opens a socket to a node and sends commands; with the error of each, or null. */
export type Visit = (
  node: RedisAddress,
  commands: readonly (readonly string[])[],
) => Promise<{ readonly socket: Socket; readonly replies: readonly (Error | null)[] }>;

/** The cluster answers, and no node serves the slot now. It is worth waiting for. */
export class SlotNotServedError extends BrokerConnectionError {}

const REDIRECTS = new Set(['MOVED', 'ASK', 'TRYAGAIN', 'CLUSTERDOWN']);

const slots = new Map<string, Slot>();

/** The same object for all connections of this thread to one target; null if its prefix has no hash tag. */
export function slotFor({ displayUrl, keyPrefix = '' }: RedisTarget): Slot | null {
  if (hashTagOf(keyPrefix) === null) return null;
  const name = `celeriac:slot:${keyPrefix} ${displayUrl}`;
  const slot = slots.get(name) ?? new Slot(name, keyPrefix);
  slots.set(name, slot);
  return slot;
}

export class Slot {
  readonly prefix: string;
  readonly number: number;
  /**
   * A key of the slot that never exists. While the slot migrates, Redis refuses a command with a missing key before it runs.
   * Without it, a script could stop halfway, at the first key that has moved, is new or was just emptied.
   */
  readonly absentKey: string;
  /** Null until a server has answered. */
  isCluster: boolean | null = null;
  readonly #name: string;
  #owner: RedisAddress | null = null;

  constructor(name: string, prefix: string) {
    this.#name = name;
    this.prefix = prefix;
    this.number = slotOf(prefix);
    this.absentKey = `${prefix}celeriac:absent`;
  }

  /** Where the slot was last served; null on a single server. */
  get owner(): RedisAddress | null {
    return this.#owner;
  }

  /** Whether a command did not run because this node does not serve the slot now. Keys of other slots are the caller's fault. */
  isRedirect(error: unknown): boolean {
    if (!isReplyError(error) || !REDIRECTS.has(replyWord(error))) return false;
    const [, slot] = /^(?:MOVED|ASK) (\d+)/u.exec(withoutScript(error.message)) ?? [];
    return slot === undefined || Number(slot) === this.number;
  }

  /** Remembers the nodes in a reply of CLUSTER SLOTS, for when the owner is gone. Threads that start later inherit them. */
  learnNodes(reply: unknown, from: RedisAddress): void {
    const ranges = reply as readonly (readonly [first: number, last: number, ...[string | null, number][]])[];
    const nodes = ranges.flatMap(([, , ...servers]) => servers.map(([host, port]) => announced(host, port, from)));
    setEnvironmentData(this.#name, [...new Map(nodes.map((node) => [nameOf(node), node])).values()]);
  }

  /**
   * A socket to the node that serves the slot. Asks the last owner, the seed and the other known nodes, and follows MOVED.
   * @throws SlotNotServedError, or the seed's error if no node of a cluster answered.
   */
  async reachOwner(seed: RedisAddress, visit: Visit, signal: AbortSignal): Promise<Socket> {
    const known = getEnvironmentData(this.#name) as readonly RedisAddress[] | undefined;
    const toAsk = [this.#owner ?? seed, seed, ...(known ?? [])];
    const failures = new Map<string, Error>();
    let reason: string | undefined;
    for (let node = toAsk.shift(); node !== undefined; node = toAsk.shift()) {
      if (failures.has(nameOf(node))) continue;
      signal.throwIfAborted();
      const answer = await this.#ask(node, nameOf(node) === nameOf(seed), visit).catch(asError);
      if ('destroy' in answer) return answer;
      failures.set(nameOf(node), answer);
      if (!this.isRedirect(answer)) continue;
      this.isCluster = true;
      const [word, , endpoint = ''] = answer.message.split(' ');
      if (word === 'ASK') throw new SlotNotServedError(`slot ${this.number} is being migrated key by key`);
      if (word !== 'MOVED') {
        reason = `${nameOf(node)} says ${answer.message}`;
        continue;
      }
      const colon = endpoint.lastIndexOf(':');
      this.#owner = announced(endpoint.slice(0, colon), Number(endpoint.slice(colon + 1)), node);
      toAsk.unshift(this.#owner);
    }
    const ofOwner = this.#owner && failures.get(nameOf(this.#owner));
    if (reason === undefined && ![...failures.values()].some((error) => this.isRedirect(error)))
      throw failures.get(nameOf(seed)) as Error;
    // Waiting does not mend a password or a certificate.
    if (ofOwner && explain(ofOwner).final && !this.isRedirect(ofOwner)) throw ofOwner;
    reason ??= `its owner ${nameOf(this.#owner as RedisAddress)} fails: ${explain(ofOwner ?? null).message}`;
    throw new SlotNotServedError(`the cluster does not serve slot ${this.number}: ${reason}`);
  }

  async #ask(node: RedisAddress, isSeed: boolean, visit: Visit): Promise<Socket> {
    // Keys of two slots: a cluster refuses them, also behind a proxy whose INFO tells of a single server.
    const otherKey = slotOf('celeriac:absent') === this.number ? 'celeriac:absent:2' : 'celeriac:absent';
    const twoSlots = this.isCluster === false ? [] : [['SINTER', this.absentKey, otherKey]];
    const { socket, replies } = await visit(node, [['EXISTS', this.absentKey], ...twoSlots]);
    const [ofSlot = null, ofTwoSlots = null] = replies;
    // The address of a node that has left may be another server's by now.
    const isStranger = !isSeed && ofTwoSlots === null;
    if (isStranger || this.isRedirect(ofSlot)) {
      socket.destroy();
      throw ofSlot ?? new BrokerConnectionError('it is no node of a cluster');
    }
    if (ofTwoSlots?.message.includes('CROSSSLOT') === true) this.isCluster = true;
    if (this.isCluster === true) this.#owner = node;
    return socket;
  }
}

/** A node that does not know the name of another means its own. */
function announced(host: string | null, port: number, from: RedisAddress): RedisAddress {
  return { host: host === null || host === '' || host === '?' ? from.host : host.replace(/^\[|\]$/gu, ''), port };
}

export function nameOf({ host, port }: RedisAddress): string {
  return `${host}:${port}`;
}
