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
  /** The error for a key of the hash slot, or null if the server serves it. */
  readonly slotError: Error | null;
  /** True if the server rejected keys of two hash slots. A cluster does, even behind a proxy whose INFO hides it. */
  readonly isCrossSlot: boolean;
  /**
   * The ids of all nodes of the server's cluster. Empty for a standalone server. Null if the server does not say, for
   * example because the user may not run CLUSTER NODES.
   */
  readonly nodeIds: readonly string[] | null;
}

export const REDIRECTS: ReadonlySet<string> = new Set(['MOVED', 'ASK', 'TRYAGAIN', 'CLUSTERDOWN']);

/**
 * @param key - a key in the hash slot
 * @param wasStandalone - true skips the test for a cluster, unless the server redirects `key`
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
