/** Finds workers that have the same node name. */
import type { NodeReply } from '../../client/control/mailbox.ts';
import { sharedNames } from '../../client/control/merge-replies.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { surprises, type Finding } from './finding.ts';

export function nodeNameFindings(replies: readonly NodeReply[]): Finding[] {
  return sharedNames(replies).map((node) =>
    surprises(
      withCommand(
        `Several workers are named ${node}, so monitors show them as one, and a command for one reaches all: give each its own name`,
        '-n node@%h',
      ),
    ),
  );
}

/** Returns the replies by worker. A further worker with the same name is listed as `name (2)`. */
export function byWorker(replies: readonly NodeReply[]): Record<string, unknown> {
  const counts = new Map<string, number>();
  return Object.fromEntries(
    replies
      .flatMap((each) => Object.entries(each))
      .map(([node, reply]) => {
        const number = (counts.get(node) ?? 0) + 1;
        counts.set(node, number);
        return [number === 1 ? node : `${node} (${number})`, reply];
      }),
  );
}
