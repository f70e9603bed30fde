/**
 * Groups remote control replies by node name. Two workers on one host have the same name unless one is started with
 * `-n`, so a name can have several replies, and all of them count. Differs from Celery, which keeps only the last.
 */
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { NodeReply } from './mailbox.ts';

/** Returns one reply per node name. Lists under the same name are concatenated, and objects are merged. */
export function mergeReplies(replies: readonly NodeReply[]): Map<string, unknown> {
  const byNode = new Map<string, unknown>();
  for (const [node, reply] of replies.flatMap((each) => Object.entries(each)))
    byNode.set(node, merged(byNode.get(node), reply));
  return byNode;
}

/** Returns the sorted node names under which more than one worker has replied. */
export function sharedNames(replies: readonly NodeReply[]): string[] {
  const seen = new Set<string>();
  const repeated = replies.flatMap((each) => Object.keys(each)).filter((node) => seen.has(node) || !seen.add(node));
  return [...new Set(repeated)].sort();
}

function merged(earlier: unknown, later: unknown): unknown {
  // A list beside anything else is one worker's answer beside another's error.
  if (Array.isArray(earlier)) return Array.isArray(later) ? earlier.concat(later) : earlier;
  return isObjectNotArray(earlier) && isObjectNotArray(later) ? { ...earlier, ...later } : later;
}
