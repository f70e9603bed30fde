/**
 * Queries running workers. Every method resolves to the replies keyed by node name, or to null if no worker replied.
 * Counterpart: celery/app/control.py Inspect, 5.6.3.
 */
import type { Logger } from '../../log.ts';
import { globToRegExp } from '../../util/values/glob.ts';
import type { BroadcastOptions, NodeReply } from './mailbox.ts';
import type { ByNode, CommandReply, QueueInfo, ScheduledInfo, TaskInfo, WorkerStats } from './replies.ts';

/** Options of `app.control.inspect()`: which workers to ask, and how long to wait for them. */
export type InspectOptions = Omit<BroadcastOptions, 'reply'>;

export interface InspectPorts {
  readonly broadcast: (
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions,
  ) => Promise<NodeReply[]>;
  readonly logger: () => Logger;
}

/** Asks workers for their tasks, queues and statistics. `app.control.inspect()` returns it. */
export class Inspect {
  readonly #ports: InspectPorts;
  readonly #options: InspectOptions;

  constructor(ports: InspectPorts, options: InspectOptions = {}) {
    this.#ports = ports;
    this.#options = options;
  }

  /** Sends an inspect command by name, including custom commands that your workers define. */
  async request<Reply = unknown>(
    method: string,
    args: Readonly<Record<string, unknown>> = {},
  ): Promise<ByNode<Reply> | null> {
    const { pattern = null, matcher = null } = this.#options;
    const replies = await this.#ports.broadcast(method, args, { ...this.#options, reply: true });
    if (replies.length === 0) return null;
    const byNode = flattenReplies(replies, this.#ports.logger()) as Record<string, Reply>;
    if (pattern === null) return byNode;
    // The pattern was sent with the command, but workers that do not support patterns ignore it and reply anyway. Drop
    // the replies of nodes that do not match.
    return Object.fromEntries(Object.entries(byNode).filter(([node]) => matchesNode(node, pattern, matcher)));
  }

  /** Returns `{ ok: 'pong' }` for each worker that replies. */
  ping(): Promise<ByNode<CommandReply> | null> {
    return this.request('ping');
  }

  /**
   * Returns the tasks that are currently running.
   * @param safe - return the arguments as truncated strings instead of values.
   */
  active(safe: boolean | null = null): Promise<ByNode<TaskInfo[]> | null> {
    return this.request('active', { safe });
  }

  /** Returns the tasks that workers have received but not yet started. */
  reserved(): Promise<ByNode<TaskInfo[]> | null> {
    return this.request('reserved');
  }

  /** Returns the tasks that are waiting for their ETA. */
  scheduled(): Promise<ByNode<ScheduledInfo[]> | null> {
    return this.request('scheduled');
  }

  /** Returns the ids of revoked tasks. */
  revoked(): Promise<ByNode<string[]> | null> {
    return this.request('revoked');
  }

  /**
   * Returns the names of the registered tasks. Each name is followed by the requested options that the task sets, such
   * as `tasks.add [rate_limit=10/m]`.
   */
  registered(...options: string[]): Promise<ByNode<string[]> | null> {
    return this.request('registered', { taskinfoitems: options });
  }

  /** Returns each worker's task counts, pool size, uptime and resource usage. */
  stats(): Promise<ByNode<WorkerStats> | null> {
    return this.request('stats');
  }

  /** Returns each worker's settings, with secrets masked. */
  conf(withDefaults = false): Promise<ByNode<Readonly<Record<string, unknown>>> | null> {
    return this.request('conf', { with_defaults: withDefaults });
  }

  /** Returns the queues that each worker consumes. */
  activeQueues(): Promise<ByNode<QueueInfo[]> | null> {
    return this.request('active_queues');
  }

  /**
   * Looks up tasks by id. For each task that a worker knows, returns its state (`active`, `reserved` or `ready`) and
   * its details.
   */
  queryTask(
    ...ids: readonly string[] | [readonly string[]]
  ): Promise<ByNode<Readonly<Record<string, [string, TaskInfo]>>> | null> {
    return this.request('query_task', { ids: ids.flat() });
  }

  /** Returns each worker's versions and settings as text, for a bug report. */
  report(): Promise<ByNode<CommandReply> | null> {
    return this.request('report');
  }

  /** Returns each worker's logical (Lamport) clock, by which monitors order events. */
  clock(): Promise<ByNode<{ readonly clock: number }> | null> {
    return this.request('clock');
  }

  /** Makes each worker record its resident memory size for `memdump`, and returns that size as text. */
  memsample(): Promise<ByNode<string | null> | null> {
    return this.request('memsample');
  }

  /** Returns up to `samples` of the sizes that `memsample` has recorded, as text. The worker then forgets them. */
  memdump(samples = 10): Promise<ByNode<unknown> | null> {
    return this.request('memdump', { samples });
  }

  /**
   * Makes each worker write a file on its host, and returns the path. A Python worker draws a graph of the objects of
   * `type`. A celeriac worker ignores the arguments and writes a heap snapshot.
   */
  objgraph(type = 'Request', num = 200, maxDepth = 10): Promise<ByNode<unknown> | null> {
    return this.request('objgraph', { num, max_depth: maxDepth, type });
  }

  /**
   * Announces a node to the workers, as mingle does. `revoked` maps revoked task ids to the times they were revoked.
   */
  hello(fromNode: string, revoked: Readonly<Record<string, unknown>> | null = null): Promise<ByNode<unknown> | null> {
    return this.request('hello', { from_node: fromNode, revoked });
  }
}

/**
 * Merges `[{a: ...}, {b: ...}]` into `{a: ..., b: ...}`, and warns if two workers have the same node name. Celery:
 * flatten_reply.
 */
function flattenReplies(replies: readonly NodeReply[], logger: Logger): Record<string, unknown> {
  const byNode: Record<string, unknown> = {};
  const duplicates = new Set<string>();
  for (const reply of replies) {
    for (const [node, value] of Object.entries(reply)) {
      if (Object.hasOwn(byNode, node)) duplicates.add(node);
      byNode[node] = value;
    }
  }
  if (duplicates.size > 0) {
    logger.warn(
      `Received multiple replies from node ${duplicates.size === 1 ? 'name' : 'names'}: ${[...duplicates].sort().join(', ')}.\n` +
        'Please make sure you give each node a unique nodename using the celery worker `-n` option.',
    );
  }
  return byNode;
}

/**
 * Returns true if the node name matches the pattern. Counterpart: kombu/matcher.py, 5.6.
 *
 * @param matcher - `glob` (the default if null), or `pcre` for a regular expression that is anchored only at the start
 * @throws SyntaxError if the regular expression is invalid; TypeError if the matcher is unknown.
 */
function matchesNode(node: string, pattern: string, matcher: string | null): boolean {
  if (matcher === null || matcher === 'glob') return globToRegExp(pattern).test(node);
  if (matcher === 'pcre') return new RegExp(`^(?:${pattern})`).test(node);
  throw new TypeError(`unknown matcher "${matcher}" (known: glob, pcre)`);
}
