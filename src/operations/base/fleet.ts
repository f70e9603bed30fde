/**
 * A view of all workers for the duration of one operation. celeriac workers are found by the registration that each
 * keeps renewing in Redis, and Python workers by their remote control replies.
 */
import { boundQueues } from '../../broker/admin/bound-queues.ts';
import { backlogOwner } from '../../broker/base/keys.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import { mayBeAlive, readMembers, type Member } from '../../broker/places/members.ts';
import { parseBinding } from '../../broker/routing/bindings.ts';
import { RedisReplyError } from '../../errors.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { mergeReplies, sharedNames } from '../../client/control/merge-replies.ts';
import type { QueueInfo } from '../../client/control/replies.ts';
import type { OperationsPorts } from './ports.ts';

export interface FleetPorts extends Pick<OperationsPorts, 'config' | 'redis' | 'queueNames' | 'broadcast'> {
  readonly settings: BrokerSettings;
  /** Replaces the scan of `allQueues`, for a caller that caches it. */
  readonly boundQueues?: () => Promise<readonly string[]>;
}

export class Fleet {
  readonly members: readonly Member[];
  readonly #ports: FleetPorts;
  readonly #timeout: number;
  /**
   * Names of the nodes that have a pidbox (remote control) binding in Redis. This can include killed Python workers,
   * which leave their binding behind.
   */
  readonly mailboxes: readonly string[];
  readonly #sharedNames = new Set<string>();
  #queuesByNode: Promise<Map<string, QueueInfo[]>> | undefined;

  private constructor(ports: FleetPorts, timeout: number, members: readonly Member[], mailboxes: string[]) {
    this.#ports = ports;
    this.#timeout = timeout;
    this.members = members;
    this.mailboxes = mailboxes;
  }

  /** @param timeout - seconds to wait for a worker's reply */
  static async open(ports: FleetPorts, timeout = 1): Promise<Fleet> {
    const { redis, settings, config } = ports;
    const exchange = `${config.controlExchange}.pidbox`;
    const [members, bindings] = await Promise.all([
      readMembers(redis, settings.keys),
      redis.command('SMEMBERS', settings.keys.binding(exchange)) as Promise<string[]>,
    ]);
    const nodes = bindings.flatMap(
      (text) => parseBinding(settings.keys, text)?.queue.slice(0, -exchange.length - 1) ?? [],
    );
    const isDead = (node: string): boolean =>
      members.some((member) => member.node === node) &&
      !members.some((member) => member.node === node && mayBeAlive(member));
    const mailboxes = nodes.filter((node) => !isDead(node));
    return new Fleet(ports, timeout, members, mailboxes);
  }

  /** True if the node has a remote control mailbox. False if it has stopped or has remote control disabled. */
  hasMailbox(node: string): boolean {
    return this.mailboxes.includes(node);
  }

  /** True if no celeriac worker has this name, or if the replies so far show that several workers have it. */
  mayBePython(name: string): boolean {
    return this.#sharedNames.has(name) || !this.members.some(({ node }) => node === name);
  }

  /**
   * Broadcasts a command and returns the replies by node name, merging those of workers with the same name. Resolves
   * early once every addressed worker has replied.
   */
  async request(
    method: string,
    args: Readonly<Record<string, unknown>> = {},
    destination?: readonly string[],
  ): Promise<Map<string, unknown>> {
    // The binding of a killed worker can hide a namesake in the number of recipients, so count the known ones too.
    const namesakes = destination?.filter((node) => this.#sharedNames.has(node)) ?? [];
    const limit = (destination ?? this.mailboxes).length + namesakes.length;
    if (limit === 0) return new Map();
    const options = { reply: true, timeout: this.#timeout, limit, destination: destination ?? null };
    const replies = await this.#ports.broadcast(method, args, { ...options, mailboxes: this.mailboxes });
    for (const node of sharedNames(replies)) this.#sharedNames.add(node);
    return mergeReplies(replies);
  }

  /** Returns the queues of each worker that replies. The workers are queried once, and the result is cached. */
  queuesByNode(): Promise<Map<string, QueueInfo[]>> {
    this.#queuesByNode ??= this.request('active_queues').then(
      (replies) => new Map([...replies].map(([node, reply]) => [node, queuesIn(reply)])),
    );
    return this.#queuesByNode;
  }

  /**
   * Returns the sorted names of the workers that consume the queue. A celeriac worker that is not known to be
   * dead is included even if it does not reply.
   */
  async consumersOf(queue: string): Promise<string[]> {
    const replying = [...(await this.queuesByNode())].filter(([, queues]) => queues.some(({ name }) => name === queue));
    return [...new Set([...this.celeriacConsumersOf(queue), ...replying.map(([node]) => node)])].sort();
  }

  /** Returns the celeriac workers among the queue's consumers. Only they take messages that are parked or limited. */
  celeriacConsumersOf(queue: string): string[] {
    return this.members.filter((member) => mayBeAlive(member) && member.queues.includes(queue)).map(({ node }) => node);
  }

  /**
   * Returns the nodes that have a pidbox binding, are not registered as celeriac workers, and did not reply. These are
   * Python workers that are busy or dead.
   */
  async silentNodes(): Promise<string[]> {
    const replies = await this.queuesByNode();
    return this.mailboxes.filter((node) => !replies.has(node) && !this.members.some((m) => m.node === node)).sort();
  }

  /** The queues from the settings, plus those that celeriac workers consume. */
  get knownQueues(): string[] {
    return [...new Set([...this.#ports.queueNames, ...this.members.flatMap(({ queues }) => queues)])];
  }

  /** Returns `knownQueues`, plus every queue that a worker consumes. */
  async consumedQueues(): Promise<string[]> {
    const consumed = [...(await this.queuesByNode()).values()].flat().map(({ name }) => name);
    return [...new Set([...this.knownQueues, ...consumed])];
  }

  /**
   * Returns `knownQueues`, plus every queue that a worker consumes or a client has sent to. This scans all keys in the
   * database.
   */
  async allQueues(): Promise<string[]> {
    const { redis, settings, config } = this.#ports;
    const [consumed, bound] = await Promise.all([
      this.consumedQueues(),
      // If an ACL forbids SCAN, continue with the queues that are known from the settings and the workers.
      (this.#ports.boundQueues?.() ?? boundQueues(redis, settings.keys, config)).catch(unlessRefused),
    ]);
    return [...new Set([...consumed, ...bound])];
  }
}

/** Redis may refuse a broadcast when it is full, or a scan by its ACL. That must not hide what the other sources show. */
export function unlessRefused(error: unknown): never[] {
  if (error instanceof RedisReplyError) return [];
  throw error;
}

function queuesIn(reply: unknown): QueueInfo[] {
  const isQueue = (item: unknown): item is QueueInfo => isObjectNotArray(item) && typeof item['name'] === 'string';
  return Array.isArray(reply) ? reply.filter(isQueue).filter(({ name }) => backlogOwner(name) === null) : [];
}
