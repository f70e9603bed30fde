/**
 * Sends the callbacks and the next chain task after a task succeeds. They are sent before the result is stored, so that
 * the result lists them as children.
 * Counterpart: _dispatch_callbacks_and_chain of celery/app/trace.py, 5.6.3.
 */
import type { CanvasApp } from '../canvas-app.ts';
import { Group } from '../group.ts';
import { asSignature, type Signature } from '../signature.ts';
import { forwarded } from '../../protocol/forwarding.ts';
import { notePassedResult } from '../../tasks/encode-arguments.ts';

/** The signatures to send after a task succeeds, taken from its message or eager call. */
export interface Followers {
  readonly callbacks: readonly unknown[] | null;
  /** The remaining tasks of the chain in reverse order: the last element runs next. */
  readonly chain: readonly unknown[] | null;
}

export interface Finished {
  readonly id: string;
  readonly rootId: string | null;
  readonly embed: Followers;
}

/** Returns true if there is a callback or a next chain task to send. */
export function isFollowed({ callbacks, chain }: Followers): boolean {
  return (callbacks !== null && callbacks.length > 0) || (chain !== null && chain.length > 0);
}

/**
 * Sends the callbacks, then the next task of the chain.
 *
 * @throws InvalidSignatureError, EncodeError or any other send error. Earlier signatures may already have been sent.
 */
export async function sendFollowers({ id, rootId, embed }: Finished, value: unknown, app: CanvasApp): Promise<void> {
  // Options for every task sent below. `priority` is an explicit null because Celery's own messages have that for a
  // chain, group or chord task that inherits no priority.
  const lineage = { parent_id: id, root_id: rootId ?? id, priority: null };
  const [callbacks, chain] = [forwarded(embed.callbacks), forwarded(embed.chain)];
  const next = chain?.at(-1);
  // Parse all signatures before sending any, so that an invalid one fails the task with nothing sent.
  const following = next === undefined ? null : asSignature(next, app);
  const [first, ...more] = (callbacks ?? []).map((callback) => asSignature(callback, app));
  notePassedResult(value);
  if (first !== undefined && more.length === 0) await first.dispatch([value], {}, lineage);
  else if (first !== undefined) await sendSeveral([first, ...more], value, lineage, app);
  if (following !== null) await following.dispatch([value], {}, { chain: chain?.slice(0, -1) ?? [], ...lineage });
}

/** Sends each group callback separately, and all other callbacks together as one new group. */
async function sendSeveral(
  callbacks: readonly Signature[],
  value: unknown,
  lineage: Readonly<Record<string, unknown>>,
  app: CanvasApp,
): Promise<void> {
  const others = callbacks.filter((callback) => !(callback instanceof Group));
  for (const callback of callbacks) if (callback instanceof Group) await callback.dispatch([value], {}, lineage);
  if (others.length > 0) await new Group(others, {}, app).dispatch([value], {}, lineage);
}
