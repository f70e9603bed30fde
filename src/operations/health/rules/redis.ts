/** The conditions of the Redis servers: full, nearly full, refusing writes, or allowed to evict. */
import { evictionWarning } from '../../../redis/connection/server-info.ts';
import { condition, sum, type Condition } from '../condition.ts';
import type { Backlog, ServerSymptoms, Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

const REMEDIES: Readonly<Record<string, string>> = {
  MISCONF: 'free up its disk, to which it could not write. It accepts writes again after its next successful save',
  NOREPLICAS: 'reconnect its replicas, or lower min-replicas-to-write',
  READONLY: 'it is a replica. Connect the senders, the workers and the manager to the master, or through Sentinel',
};

export function redisConditions({ servers = [], backlogs }: Symptoms): Condition[] {
  return servers.flatMap((server) => [
    ...capacity(server, server.name === 'broker' ? backlogs : undefined),
    // The policy of a replica does not matter, and may not have been read.
    ...(server.refusal === 'READONLY' ? [] : eviction(server)),
  ]);
}

const usedShare = ({ used, limit }: ServerSymptoms): number => (used ?? 0) / (limit ?? Infinity);
const contentOf = ({ name }: ServerSymptoms): 'tasks' | 'results' => (name === 'broker' ? 'tasks' : 'results');
const usageOf = (server: ServerSymptoms): string => `has used ${Math.round(usedShare(server) * 100)} % of its memory`;
const depthOf = ({ queued, limited }: Backlog): number => queued + limited;

export const isNearlyFull = (server: ServerSymptoms): boolean => usedShare(server) >= THRESHOLDS.nearlyFull;

function capacity(server: ServerSymptoms, backlogs: readonly Backlog[] | undefined): Condition[] {
  const [{ name: subject, url, refusal }, content] = [server, contentOf(server)];
  const [longest] = backlogs?.toSorted((a, b) => depthOf(b) - depthOf(a)) ?? [];
  const relief = longest === undefined ? 'delete what fills it' : `drain the longest queue, "${longest.queue}"`;
  const affected = backlogs === undefined ? null : sum(backlogs.map(depthOf));
  const common = { subject, affected, next: `raise maxmemory, or ${relief}` };
  // A server that evicts keys makes room for new ones, and has a condition of its own.
  if (refusal === null && server.eviction === 'evicts') return [];
  if (refusal === 'OOM' || usedShare(server) >= THRESHOLDS.full) {
    const summary = `Redis is out of memory: ${url} is full, and rejects new ${content}`;
    return [condition('redis-full', 'critical', { ...common, summary })];
  }
  if (refusal !== null) {
    const summary = `${url} refuses writes with ${refusal}, so it rejects new ${content}`;
    const next = REMEDIES[refusal] ?? "see the server's log";
    return [condition('redis-refuses-writes', 'critical', { ...common, summary, next })];
  }
  if (!isNearlyFull(server)) return [];
  const summary = `${url} ${usageOf(server)}, and rejects new ${content} when it is full`;
  return [condition('redis-nearly-full', 'warning', { ...common, summary })];
}

function eviction(server: ServerSymptoms): Condition[] {
  const { name: subject, url } = server;
  if (server.eviction === 'unknown') {
    const summary = `${url} does not report whether it evicts keys when it is full`;
    const next = 'check with its provider that the policy is noeviction';
    return [condition('unknown', 'info', { cost: 'surprises', subject, summary, next })];
  }
  const [problem, next] = evictionWarning(server, contentOf(server))?.split(': ') ?? [];
  if (next === undefined) return [];
  const summary = `${url}${isNearlyFull(server) ? ` ${usageOf(server)}` : ''}: ${problem}`;
  const severity = isNearlyFull(server) ? 'critical' : 'warning';
  return [condition('redis-evicts', severity, { cost: 'loses', subject, summary, next })];
}
