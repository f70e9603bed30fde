/**
 * Supports Redis Cluster by keeping all keys of an app in one hash slot, through a hash tag in `global_keyprefix`. A
 * connection goes to the node that owns the hash slot, much like a Sentinel connection goes to the master, and
 * reconnects when that node redirects a command. While no node serves the whole hash slot (during an election or a
 * key-by-key migration), the connection is down, as in an outage. ASKING is never sent.
 *
 * An address can pass to another server, for example in Kubernetes. So only the URLs decide which cluster is the app's.
 * An address that was remembered, or named in a redirect, is used only if its server shares a node id with that cluster.
 *
 * A standalone server with such a prefix passes the same checks and is treated as the owner.
 */
import { type Socket } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { BrokerConnectionError, keepClassNames } from '../../errors.ts';
import { asError, explain, isReplyError, replyCode, withoutScript } from '../base/errors.ts';
import { hashTagOf, hashSlotOf } from '../base/hash-tag.ts';
import { type RedisAddress, type RedisTarget } from '../address/url.ts';
import { inspectNode, REDIRECTS, type NodeReport, type Visit } from './cluster-node.ts';

/**
 * The cluster is reachable, but no node currently serves the hash slot. This is temporary, so the connection keeps
 * retrying.
 */
export class SlotNotServedError extends BrokerConnectionError {}

/** The server at an address is not known to be a node of the app's cluster. */
class ForeignNodeError extends BrokerConnectionError {
  constructor() {
    super('the server at that address is not a node of this cluster');
  }
}

keepClassNames({ SlotNotServedError, ForeignNodeError });

/** The addresses and node ids learned from the Redis Cluster. Threads that start later inherit them. */
interface KnownCluster {
  /** Node addresses to try if neither the hash slot's last owner nor the address in the URL works. */
  readonly addresses: readonly RedisAddress[];
  /** The ids of the cluster's nodes, as listed by the node that last served the app's hash slot. */
  readonly nodeIds: readonly string[];
}

/**
 * An address to try, and where it came from: the configured URL, an earlier connection (`memory`), or a MOVED redirect.
 */
type Candidate =
  | { readonly node: RedisAddress; readonly from: 'url' | 'memory' }
  | { readonly node: RedisAddress; readonly from: 'redirect'; readonly nodeIds: NodeReport['nodeIds'] };

const slots = new Map<string, HashSlot>();

/**
 * Returns the hash slot object that all connections of this thread to the target share, or null if the key prefix has
 * no hash tag.
 */
export function hashSlotFor({ displayUrl, servers, keyPrefix = '' }: RedisTarget): HashSlot | null {
  if (hashTagOf(keyPrefix) === null) return null;
  const name = `celeriac:slot:${keyPrefix} ${displayUrl}`;
  const slot =
    slots.get(name) ??
    new HashSlot(
      name,
      keyPrefix,
      servers.map(({ address }) => address),
    );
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
  readonly #seeds: readonly RedisAddress[];
  #owner: RedisAddress | null = null;

  constructor(name: string, prefix: string, seeds: readonly RedisAddress[]) {
    this.#name = name;
    this.#seeds = seeds;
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

  /** Stores the node addresses from a CLUSTER SLOTS reply, to try if the node that serves the hash slot fails. */
  learnNodes(reply: unknown, from: RedisAddress): void {
    const ranges = reply as readonly (readonly [first: number, last: number, ...[string | null, number][]])[];
    const nodes = ranges.flatMap(([, , ...servers]) => servers.map(([host, port]) => announced(host, port, from)));
    this.#remember({ addresses: [...new Map(nodes.map((node) => [nameOf(node), node])).values()] });
  }

  /**
   * Opens a socket to the node that serves the hash slot. Tries the node that served it last, then `seed` (the address
   * in the URL), then the other known nodes, and follows MOVED redirects.
   *
   * @throws SlotNotServedError, or the error for `seed` if no cluster node replied.
   */
  async reachOwner(seed: RedisAddress, visit: Visit, signal: AbortSignal): Promise<Socket> {
    const candidates = [this.#owner ?? seed, seed, ...this.#known.addresses].map((node): Candidate => ({
      node,
      from: nameOf(node) === nameOf(seed) ? 'url' : 'memory',
    }));
    const failures = new Map<string, Error>();
    /**
     * Remembered addresses that were rejected because their server has none of the known node ids. They are tried again
     * if a redirect names them, which happens after a cluster was rebuilt.
     */
    const unconfirmed = new Set<string>();
    let namedOwner: string | undefined;
    let reason: string | undefined;
    for (let next = candidates.shift(); next !== undefined; next = candidates.shift()) {
      const { node, from } = next;
      const name = nameOf(node);
      if (failures.has(name) && !(from === 'redirect' && unconfirmed.delete(name))) continue;
      signal.throwIfAborted();
      const report = await this.#checkNode(next, visit).catch(asError);
      if (!('socket' in report)) {
        failures.set(name, report);
        if (from === 'memory' && report instanceof ForeignNodeError) unconfirmed.add(name);
        continue;
      }
      const { slotError } = report;
      if (slotError === null || !this.isRedirect(slotError)) return this.#adopt(node, report);
      report.socket.destroy();
      failures.set(name, slotError);
      this.isCluster = true;
      const [word, , endpoint = ''] = slotError.message.split(' ');
      if (word === 'ASK') throw new SlotNotServedError(`slot ${this.number} is being migrated key by key`);
      if (word !== 'MOVED') {
        reason = `${name} says ${slotError.message}`;
        continue;
      }
      const colon = endpoint.lastIndexOf(':');
      const owner = announced(endpoint.slice(0, colon), Number(endpoint.slice(colon + 1)), node);
      namedOwner = nameOf(owner);
      candidates.unshift({ node: owner, from: 'redirect', nodeIds: report.nodeIds });
    }
    if (reason === undefined && namedOwner === undefined) throw failures.get(nameOf(seed)) as Error;
    const ownerError = failures.get(namedOwner ?? '') ?? null;
    // A redirect named the node that owns our hash slot, but connecting to it failed. If the error is permanent (wrong
    // password, invalid certificate) and we have never reached an owner, it is a configuration problem, so throw it. If
    // we have reached one before, the owner has probably died and an unrelated server got its address. Then report a
    // temporary error below, so that we retry until the cluster has elected a new primary.
    if (this.#owner === null && ownerError && explain(ownerError).final && !this.isRedirect(ownerError))
      throw ownerError;
    reason ??= `its owner ${String(namedOwner)} fails: ${explain(ownerError).message}`;
    throw new SlotNotServedError(`the cluster does not serve slot ${this.number}: ${reason}`);
  }

  get #known(): KnownCluster {
    return (getEnvironmentData(this.#name) as KnownCluster | undefined) ?? { addresses: [], nodeIds: [] };
  }

  #remember(change: Partial<KnownCluster>): void {
    setEnvironmentData(this.#name, { ...this.#known, ...change });
  }

  #adopt(node: RedisAddress, { socket, slotError, isCrossSlot, nodeIds }: NodeReport): Socket {
    if (isCrossSlot || (nodeIds?.length ?? 0) > 0) this.isCluster = true;
    if (slotError !== null) return socket;
    if (this.isCluster === true) this.#owner = node;
    if (nodeIds !== null) this.#remember({ nodeIds });
    return socket;
  }

  /**
   * Connects to an address and reports whether it serves the hash slot. Rejects if it is not a usable node of the app's
   * cluster.
   */
  async #checkNode(candidate: Candidate, visit: Visit): Promise<NodeReport> {
    const report = await inspectNode(candidate.node, this.absentKey, this.isCluster === false, visit);
    // If the test command failed with something other than a redirect (LOADING or BUSY, for example), skip a node that
    // we know from an earlier connection or a redirect, and try the next one. The node in the configured URL is used
    // anyway, because the connection's normal retry logic waits for a server that is loading or busy.
    const refusal = candidate.from === 'url' || this.isRedirect(report.slotError) ? null : report.slotError;
    if (refusal === null && (await this.#isMember(candidate, report.nodeIds, visit))) return report;
    report.socket.destroy();
    throw refusal ?? new ForeignNodeError();
  }

  async #isMember(candidate: Candidate, nodeIds: NodeReport['nodeIds'], visit: Visit): Promise<boolean> {
    // Check that the server a redirect pointed to (`nodeIds`) is in the same cluster as the node that sent the redirect
    // (`candidate.nodeIds`): they must list a common node id. If the sender would not list its ids, there is nothing to
    // compare, so reject only a standalone server, whose list is empty.
    if (candidate.from === 'redirect')
      return candidate.nodeIds === null ? nodeIds?.length !== 0 : overlap(candidate.nodeIds, nodeIds);
    const known = this.#known.nodeIds;
    if (overlap(known, nodeIds)) return true;
    if (candidate.from === 'memory') return false;
    if (known.length === 0 || nodeIds === null) return true;
    // The server at this configured URL lists none of the node ids that we saw earlier. Either the cluster was rebuilt,
    // or the address now belongs to an unrelated server. Ask the other configured URLs: if one still leads to the
    // cluster we know, reject this server. Otherwise accept it as the rebuilt cluster.
    for (const other of this.#seeds.filter((seed) => nameOf(seed) !== nameOf(candidate.node))) {
      const report = await inspectNode(other, this.absentKey, false, visit).catch(() => null);
      report?.socket.destroy();
      if (overlap(known, report?.nodeIds ?? null)) return false;
    }
    return true;
  }
}

/**
 * Returns true if two lists of node ids describe the same cluster. One shared id is enough, because the lists differ
 * while nodes are added or removed.
 */
function overlap(nodeIds: readonly string[], others: NodeReport['nodeIds']): boolean {
  return others?.some((id) => nodeIds.includes(id)) === true;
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
