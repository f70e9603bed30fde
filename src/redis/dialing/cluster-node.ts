/** Asks the server at an address whether it serves a hash slot, and which cluster it belongs to. */
import { type Socket } from 'node:net';
import { type RedisAddress } from '../address/url.ts';
import { isReplyError, replyCode } from '../base/errors.ts';
import { hashSlotOf } from '../base/hash-tag.ts';
import { type HandshakeReply } from './handshake.ts';

type Commands = readonly (readonly string[])[];

/** Opens a socket to a node and sends the commands. `send` sends further commands on that socket. */
export type Visit = (
  node: RedisAddress,
  commands: Commands,
) => Promise<{
  readonly socket: Socket;
  readonly replies: readonly HandshakeReply[];
  readonly send: (commands: Commands) => Promise<readonly HandshakeReply[]>;
}>;

export interface NodeReport {
  readonly socket: Socket;
  /**
   * The server's error reply, such as MOVED, to a command on a key in the app's hash slot. Null if the server serves
   * that slot.
   */
  readonly slotError: Error | null;
  /**
   * True if the server rejected a command on keys in two hash slots (CROSSSLOT). That identifies a Redis Cluster, even
   * behind a proxy whose INFO reply hides it.
   */
  readonly isCrossSlot: boolean;
  /**
   * The ids of all nodes of the server's cluster. Empty for a standalone server. Null if the server does not say, for
   * example because the user may not run CLUSTER NODES.
   */
  readonly nodeIds: readonly string[] | null;
}

export const REDIRECTS: ReadonlySet<string> = new Set(['MOVED', 'ASK', 'TRYAGAIN', 'CLUSTERDOWN']);

/**
 * Connects to a server, and finds out whether it serves the hash slot of `key` and which cluster it belongs to.
 * @param key - a key in the hash slot
 * @param wasStandalone - true if the server was not a cluster before. The test for a cluster is then skipped, unless
 * the server redirects `key`.
 */
export async function inspectNode(
  node: RedisAddress,
  key: string,
  wasStandalone: boolean,
  visit: Visit,
): Promise<NodeReport> {
  const otherKey = hashSlotOf('celeriac:absent') === hashSlotOf(key) ? 'celeriac:absent:2' : 'celeriac:absent';
  const twoSlots = wasStandalone ? [] : [['SINTER', key, otherKey]];
  const { socket, replies, send } = await visit(node, [['EXISTS', key], ...twoSlots]);
  const [slotError = null, twoSlotsError = null] = replies.map((reply) => (isReplyError(reply) ? reply : null));
  const report = { socket, slotError, isCrossSlot: twoSlotsError?.message.includes('CROSSSLOT') === true };
  if (slotError === null && twoSlotsError === null) return { ...report, nodeIds: [] };
  if (slotError !== null && !REDIRECTS.has(replyCode(slotError))) return { ...report, nodeIds: null };
  const [nodes] = await send([['CLUSTER', 'NODES']]);
  return { ...report, nodeIds: typeof nodes === 'string' ? nodes.match(/^\w{40}(?= )/gmu) : null };
}
