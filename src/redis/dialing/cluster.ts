/**
 * Supports Redis Cluster by keeping all keys of an app in one hash slot, through a hash tag in `global_keyprefix`. A
 * connection goes to the node that owns the hash slot, much like a Sentinel connection goes to the master, and
 * reconnects when that node redirects a command. While no node serves the whole hash slot (during an election or a
 * key-by-key migration), the connection is down, as in an outage. ASKING is never sent.
 *
 * A standalone server with such a prefix passes the same checks and is treated as the owner.
 */
import { type Socket } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { BrokerConnectionError } from '../../errors.ts';
import { asError, explain, isReplyError, replyCode, withoutScript } from '../base/errors.ts';
import { hashTagOf, hashSlotOf } from '../base/hash-tag.ts';
import { type RedisAddress, type RedisTarget } from '../address/url.ts';

/**
 * Opens a socket to a node and sends the commands. Resolves to the socket and to each command's error, or null if it
 * succeeded.
 */
export type Visit = (
  node: RedisAddress,
  commands: readonly (readonly string[])[],
) => Promise<{ readonly socket: Socket; readonly replies: readonly (Error | null)[] }>;

/**
 * The cluster is reachable, but no node currently serves the hash slot. This is temporary, so the connection keeps
 * retrying.
 */
export class SlotNotServedError extends BrokerConnectionError {}

const REDIRECTS = new Set(['MOVED', 'ASK', 'TRYAGAIN', 'CLUSTERDOWN']);

const slots = new Map<string, HashSlot>();

/**
 * Returns the hash slot object that all connections of this thread to the target share, or null if the key prefix has
 * no hash tag.
 */
export function hashSlotFor({ displayUrl, keyPrefix = '' }: RedisTarget): HashSlot | null {
  if (hashTagOf(keyPrefix) === null) return null;
  const name = `celeriac:slot:${keyPrefix} ${displayUrl}`;
  const slot = slots.get(name) ?? new HashSlot(name, keyPrefix);
  slots.set(name, slot);
  return slot;
}

export class HashSlot {
  readonly prefix: string;
  readonly number: number;
  /**
   * A key in this hash slot that never exists, and is passed to every script. During a slot migration, Redis rejects a
   * command with a missing key before running it. Without this key, a script could fail halfway, at the first key that
   * has moved, is new or was just emptied.
   */
  readonly absentKey: string;
  /** Whether the server is a Redis Cluster. Null until a server has replied. */
  isCluster: boolean | null = null;
  readonly #name: string;
  #owner: RedisAddress | null = null;

  constructor(name: string, prefix: string) {
    this.#name = name;
    this.prefix = prefix;
    this.number = hashSlotOf(prefix);
    this.absentKey = `${prefix}celeriac:absent`;
  }

  /** The node that last served the hash slot, or null on a standalone server. */
  get owner(): RedisAddress | null {
    return this.#owner;
  }

  /**
   * Returns true if a command was rejected because this node does not currently serve the hash slot. A redirect for a
   * different hash slot does not count, because it means that the caller used a wrong key.
   */
  isRedirect(error: unknown): boolean {
    if (!isReplyError(error) || !REDIRECTS.has(replyCode(error))) return false;
    const [, slot] = /^(?:MOVED|ASK) (\d+)/u.exec(withoutScript(error.message)) ?? [];
    return slot === undefined || Number(slot) === this.number;
  }

  /**
   * Stores the nodes from a CLUSTER SLOTS reply as fallbacks in case the owner fails. Threads that start later inherit
   * the list.
   */
  learnNodes(reply: unknown, from: RedisAddress): void {
    const ranges = reply as readonly (readonly [first: number, last: number, ...[string | null, number][]])[];
    const nodes = ranges.flatMap(([, , ...servers]) => servers.map(([host, port]) => announced(host, port, from)));
    setEnvironmentData(this.#name, [...new Map(nodes.map((node) => [nameOf(node), node])).values()]);
  }

  /**
   * Opens a socket to the node that serves the hash slot. Tries the last owner, the seed and the other known nodes, and
   * follows MOVED redirects.
   *
   * @throws SlotNotServedError, or the seed's error if no cluster node replied.
   */
  async reachOwner(seed: RedisAddress, visit: Visit, signal: AbortSignal): Promise<Socket> {
    const known = getEnvironmentData(this.#name) as readonly RedisAddress[] | undefined;
    const candidates = [this.#owner ?? seed, seed, ...(known ?? [])];
    const failures = new Map<string, Error>();
    let reason: string | undefined;
    for (let node = candidates.shift(); node !== undefined; node = candidates.shift()) {
      if (failures.has(nameOf(node))) continue;
      signal.throwIfAborted();
      const result = await this.#checkNode(node, nameOf(node) === nameOf(seed), visit).catch(asError);
      if ('destroy' in result) return result;
      failures.set(nameOf(node), result);
      if (!this.isRedirect(result)) continue;
      this.isCluster = true;
      const [word, , endpoint = ''] = result.message.split(' ');
      if (word === 'ASK') throw new SlotNotServedError(`slot ${this.number} is being migrated key by key`);
      if (word !== 'MOVED') {
        reason = `${nameOf(node)} says ${result.message}`;
        continue;
      }
      const colon = endpoint.lastIndexOf(':');
      this.#owner = announced(endpoint.slice(0, colon), Number(endpoint.slice(colon + 1)), node);
      candidates.unshift(this.#owner);
    }
    const ownerError = this.#owner && failures.get(nameOf(this.#owner));
    if (reason === undefined && ![...failures.values()].some((error) => this.isRedirect(error)))
      throw failures.get(nameOf(seed)) as Error;
    // Throw permanent errors such as a wrong password or an invalid certificate directly, because waiting does not fix
    // them.
    if (ownerError && explain(ownerError).final && !this.isRedirect(ownerError)) throw ownerError;
    reason ??= `its owner ${nameOf(this.#owner as RedisAddress)} fails: ${explain(ownerError ?? null).message}`;
    throw new SlotNotServedError(`the cluster does not serve slot ${this.number}: ${reason}`);
  }

  async #checkNode(node: RedisAddress, isSeed: boolean, visit: Visit): Promise<Socket> {
    // Detect a cluster with a command whose keys are in two hash slots. A cluster rejects it, even behind a proxy whose
    // INFO reports a standalone server.
    const otherKey = hashSlotOf('celeriac:absent') === this.number ? 'celeriac:absent:2' : 'celeriac:absent';
    const twoSlots = this.isCluster === false ? [] : [['SINTER', this.absentKey, otherKey]];
    const { socket, replies } = await visit(node, [['EXISTS', this.absentKey], ...twoSlots]);
    const [slotError = null, crossSlotError = null] = replies;
    // The address of a removed node may now belong to an unrelated server that is not part of a cluster.
    const isForeignServer = !isSeed && crossSlotError === null;
    if (isForeignServer || this.isRedirect(slotError)) {
      socket.destroy();
      throw slotError ?? new BrokerConnectionError('it is not a cluster node');
    }
    if (crossSlotError?.message.includes('CROSSSLOT') === true) this.isCluster = true;
    if (this.isCluster === true) this.#owner = node;
    return socket;
  }
}

/**
 * Returns the address that a node has announced. An empty or unknown host (`?`) means the host of the replying node.
 */
function announced(host: string | null, port: number, from: RedisAddress): RedisAddress {
  return { host: host === null || host === '' || host === '?' ? from.host : host.replace(/^\[|\]$/gu, ''), port };
}

export function nameOf({ host, port }: RedisAddress): string {
  return `${host}:${port}`;
}
