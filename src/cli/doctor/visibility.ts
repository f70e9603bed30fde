/** Finds workers with different visibility timeouts, which disagree on when a message counts as abandoned. */
import type { ByNode, WorkerStats } from '../../client/control/replies.ts';
import { surprises, type Finding } from './finding.ts';

/** kombu's default visibility timeout, assumed for workers that do not report one. */
const DEFAULT_TIMEOUT_SECONDS = 3600;

/** Returns each worker's visibility timeout in seconds, keyed by node name, from the replies to `inspect stats`. */
export function visibilityTimeouts(stats: ByNode<WorkerStats>): Map<string, number> {
  return new Map(
    Object.entries(stats).flatMap(([node, { broker }]: [string, Partial<WorkerStats>]) => {
      if (broker === undefined) return [];
      const options = broker.transport_options as { readonly visibility_timeout?: unknown } | null | undefined;
      return [[node, Number(options?.visibility_timeout ?? DEFAULT_TIMEOUT_SECONDS)]];
    }),
  );
}

/** @param ownSeconds - the visibility timeout of the app that is being checked */
export function visibilityFindings(byNode: ReadonlyMap<string, number>, ownSeconds: number): Finding[] {
  const all = new Map([['these settings', ownSeconds], ...byNode]);
  const bySeconds = Map.groupBy(all.keys(), (node) => all.get(node) as number);
  if (bySeconds.size < 2) return [];
  const groups = [...bySeconds]
    .sort(([a], [b]) => a - b)
    .map(([seconds, nodes]) => `${seconds} s: ${nodes.join(', ')}`);
  const text =
    new Set(byNode.values()).size === 1
      ? `The workers' visibility timeout differs from the one that this manager or command was started with (${groups.join('; ')}): give it their visibility_timeout in broker_transport_options`
      : `Workers have different visibility timeouts (${groups.join('; ')}), so workers with a shorter timeout rerun tasks that other workers still hold: set the same visibility_timeout in broker_transport_options everywhere`;
  return [{ ...surprises(text), kind: 'visibility-timeout' }];
}
