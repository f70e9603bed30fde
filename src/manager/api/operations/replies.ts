/** Helpers for routes that send remote control commands. Any program can reply, so every field must be validated. */
import type { Celeriac } from '../../../app/app.ts';
import type { BroadcastOptions } from '../../../client/control/mailbox.ts';
import { mergeReplies } from '../../../client/control/merge-replies.ts';
import { objectOrEmpty } from '../../../util/values/objects.ts';

/** Seconds to wait for workers to reply to an inspect command. */
export const INSPECT_TIMEOUT = 1;
/** Seconds to wait for workers to confirm a change. */
export const CONFIRM_TIMEOUT = 5;

export type Fields = Readonly<Record<string, unknown>>;

/** Broadcasts a remote control command and returns the replies by node name. */
export async function broadcast(
  app: Celeriac,
  command: string,
  args: Fields = {},
  options: BroadcastOptions = {},
): Promise<Map<string, unknown>> {
  const replies = await app.control.broadcast(command, args, { reply: true, timeout: INSPECT_TIMEOUT, ...options });
  return mergeReplies(replies);
}

/** Sends a command to one worker. Returns undefined if it does not reply. */
export async function requestFrom(app: Celeriac, node: string, command: string, args?: Fields): Promise<unknown> {
  return (await broadcast(app, command, args, { destination: [node], timeout: CONFIRM_TIMEOUT })).get(node);
}

/** Like `broadcast`, but keeps the replies of workers with the same name apart. */
export async function broadcastToProcesses(app: Celeriac, command: string): Promise<Map<string, unknown[]>> {
  const replies = await app.control.broadcast(command, {}, { reply: true, timeout: INSPECT_TIMEOUT });
  const byNode = new Map<string, unknown[]>();
  for (const [node, reply] of replies.flatMap((each) => Object.entries(each))) byNode.getOrInsert(node, []).push(reply);
  return byNode;
}

export const itemsOf = (value: unknown): Fields[] => (Array.isArray(value) ? value.map(objectOrEmpty) : []);
export const numberOrNull = (value: unknown): number | null =>
  typeof value === 'number' && Number.isFinite(value) ? value : null;
