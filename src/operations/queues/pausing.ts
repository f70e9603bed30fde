/**
 * Pauses and resumes queues. The pause is stored in Redis first, so it also applies to celeriac workers that start
 * later. Running celeriac workers confirm it (worker/queue-pauses.ts). Python workers only
 * understand `cancel_consumer`. The stored pause lists those workers, so that resuming sends `add_consumer` only to
 * them.
 */
import { randomUUID } from 'node:crypto';
import { mayBeAlive, readMembers, type Member } from '../../broker/places/members.ts';
import { PausedQueues, type QueuePause } from '../../broker/places/paused-queues.ts';
import { pause as wait } from '../../util/async/sleep.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** Options for pausing or resuming a queue. */
export interface PauseOptions {
  /** Seconds to wait for workers to confirm. @defaultValue 15 */
  readonly timeout?: number | undefined;
}

/** The outcome of pausing or resuming a queue. The arrays contain worker node names. */
export interface PauseReport {
  /** The name of the queue that was paused or resumed. */
  readonly queue: string;
  /** Whether the queue was paused before this call. */
  readonly wasPaused: boolean;
  /** celeriac workers that have confirmed the change. */
  readonly confirmed: readonly string[];
  /**
   * Workers that acknowledged `cancel_consumer` or `add_consumer`, such as Python workers. They still run the tasks
   * that they have prefetched.
   */
  readonly told: readonly string[];
  /** Consumers of the queue that did not confirm in time. */
  readonly unconfirmed: readonly string[];
  /** Python workers that did not report their queues, because they are busy or dead. They were not paused. */
  readonly silent: readonly string[];
}

type Replies = Pick<PauseReport, 'told' | 'unconfirmed'>;

const POLL_MS = 20;
/**
 * Timeout for a worker's reply. Also the interval at which the control command that makes workers reload the paused
 * queues (`celeriac_read_pauses`) is resent.
 */
const REPLY_TIMEOUT_SECONDS = 2;

export async function pauseQueue(
  ports: OperationsPorts,
  queue: string,
  options: PauseOptions = {},
): Promise<PauseReport> {
  const timeout = validatedTimeout(queue, options);
  const store = new PausedQueues(ports.redis, ports.settings.keys);
  const fresh = { id: randomUUID(), since: Date.now() / 1000, cancelled: {} };
  const pause = await store.add(queue, fresh);
  const fleet = await Fleet.open(ports, Math.min(timeout, REPLY_TIMEOUT_SECONDS));
  const [own, others] = await Promise.all([
    confirmations(ports, queue, timeout, (ids) => ids.includes(pause.id)),
    cancelConsumers(fleet, queue, (cancelled) =>
      store.update(queue, { ...pause, cancelled: { ...pause.cancelled, ...cancelled } }),
    ),
  ]);
  const unconfirmed = [...own.unconfirmed, ...others.unconfirmed];
  return { queue, wasPaused: pause.id !== fresh.id, ...own, ...others, unconfirmed, silent: await fleet.silentNodes() };
}

export async function resumeQueue(
  ports: OperationsPorts,
  queue: string,
  options: PauseOptions = {},
): Promise<PauseReport> {
  const timeout = validatedTimeout(queue, options);
  const store = new PausedQueues(ports.redis, ports.settings.keys);
  const pause = await store.get(queue);
  if (pause === null) return { queue, wasPaused: false, confirmed: [], told: [], unconfirmed: [], silent: [] };
  // The pause stored in Redis lists the Python workers that were told `cancel_consumer`. Send them
  // `add_consumer` before deleting it, so that the list is still there for another attempt if this one fails halfway.
  const others = await addConsumers(await Fleet.open(ports, Math.min(timeout, REPLY_TIMEOUT_SECONDS)), pause);
  await store.delete(queue);
  const own = await confirmations(ports, queue, timeout, (ids) => !ids.includes(pause.id));
  const unconfirmed = [...own.unconfirmed, ...others.unconfirmed];
  return { queue, wasPaused: true, ...own, ...others, unconfirmed, silent: [] };
}

function validatedTimeout(queue: string, { timeout = 15 }: PauseOptions): number {
  if (typeof queue !== 'string' || queue === '') throw new TypeError('a pause or resume needs the name of a queue');
  if (!(timeout >= 0)) throw new TypeError(`timeout must be a number of seconds from 0, not ${String(timeout)}`);
  return timeout;
}

/**
 * Repeatedly asks the celeriac workers to reload the paused queues, until every live consumer of the queue has
 * confirmed or the timeout expires.
 */
async function confirmations(
  { redis, settings, broadcast }: OperationsPorts,
  queue: string,
  timeout: number,
  isConfirmed: (pauseIds: readonly string[]) => boolean,
): Promise<Pick<PauseReport, 'confirmed' | 'unconfirmed'>> {
  const end = performance.now() + timeout * 1000;
  for (let nextCommand = 0; ;) {
    const members = (await readMembers(redis, settings.keys)).filter(({ pauses }) => pauses !== null);
    if (members.length > 0 && performance.now() >= nextCommand) {
      nextCommand = performance.now() + REPLY_TIMEOUT_SECONDS * 1000;
      await broadcast('celeriac_read_pauses', {}, { destination: nodesOf(members) });
    }
    const consumers = members.filter((member) => mayBeAlive(member) && member.queues.includes(queue));
    const late = consumers.filter(({ pauses }) => !isConfirmed(pauses ?? []));
    if (late.length === 0 || performance.now() >= end)
      return { confirmed: nodesOf(consumers.filter((member) => !late.includes(member))), unconfirmed: nodesOf(late) };
    await wait(POLL_MS);
  }
}

async function cancelConsumers(
  fleet: Fleet,
  queue: string,
  remember: (cancelled: QueuePause['cancelled']) => Promise<void>,
): Promise<Replies> {
  const own = new Set(nodesOf(fleet.members.filter(mayBeAlive)));
  const cancelled = new Map<string, Record<string, unknown>>();
  for (const [node, queues] of await fleet.queuesByNode()) {
    const info = queues.find(({ name }) => name === queue);
    if (info === undefined || own.has(node)) continue;
    cancelled.set(node, {
      queue,
      exchange: info.exchange.name || null,
      exchange_type: info.exchange.type,
      routing_key: info.routing_key,
    });
  }
  if (cancelled.size > 0) await remember(Object.fromEntries(cancelled));
  const nodes = [...cancelled.keys()];
  return partitionByReply(nodes, await fleet.request('cancel_consumer', { queue }, nodes));
}

async function addConsumers(fleet: Fleet, { cancelled, since }: QueuePause): Promise<Replies> {
  const pausedSeconds = Date.now() / 1000 - since;
  const reachable = Object.keys(cancelled).filter((node) => fleet.hasMailbox(node));
  const stats = await fleet.request('stats', {}, reachable);
  // A worker whose uptime is shorter than the pause has restarted since it was told `cancel_consumer`. Do not send it
  // `add_consumer`: it now consumes the queues on its new command line, which may deliberately omit this one.
  const isNew = (reply: unknown): boolean => isObjectNotArray(reply) && Number(reply['uptime']) < pausedSeconds - 2;
  const nodes = reachable.filter((node) => !isNew(stats.get(node)));
  const replies = await Promise.all(nodes.map((node) => fleet.request('add_consumer', cancelled[node], [node])));
  return partitionByReply(nodes, new Map(replies.flatMap((reply) => [...reply])));
}

function partitionByReply(nodes: readonly string[], replies: ReadonlyMap<string, unknown>): Replies {
  const isOk = (node: string): boolean => Object.hasOwn(replies.get(node) ?? {}, 'ok');
  return { told: nodes.filter(isOk).sort(), unconfirmed: nodes.filter((node) => !isOk(node)).sort() };
}

function nodesOf(members: readonly Member[]): string[] {
  return [...new Set(members.map(({ node }) => node))].sort();
}
