/** Revokes waiting tasks, and searches for their messages. */
import { BROWSED_PLACES, Browser, type Browsed } from '../../broker/places/browser.ts';
import { literalPartOf } from '../../broker/places/places.ts';
import { expire } from '../../broker/places/reschedule.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { REPLY_TIMEOUT } from './waiting-list.ts';
import { queryTasks } from '../base/worker-reports.ts';

export interface RevokeWaitingOptions {
  /** The tasks' queue. It shortens the search for their messages. @defaultValue all queues */
  readonly queue?: string | undefined;
  /** Seconds after which the search for the messages stops. @defaultValue 20 */
  readonly timeout?: number | undefined;
}

export interface RevokeReport {
  /** The tasks whose messages were found. They are discarded by any worker that takes them, however much later. */
  readonly found: readonly string[];
  /** The other tasks. They were revoked as by `revoke`, but may have started or finished already. */
  readonly notFound: readonly string[];
  /** Those of `notFound` that a worker is running, if there are any. They go on until they end or are terminated. */
  readonly running?: readonly string[];
}

const MAX_REVOKE_DELAY_SECONDS = 0.25;
const SEARCH_SECONDS = 20;

/**
 * Revokes tasks, and also makes their messages expire. Python workers keep revokes only in memory and for a limited
 * time, so with a revoke alone they could still run a task from a long or unserved queue.
 */
export async function revokeWaiting(
  ports: OperationsPorts,
  ids: readonly string[],
  options: RevokeWaitingOptions = {},
): Promise<RevokeReport> {
  // A string is iterable too, and each of its characters would be revoked.
  if (typeof ids === 'string') throw new TypeError('revokeWaiting() needs an array of task ids');
  if (ids.length === 0) return { found: [], notFound: [] };
  const unique = [...new Set(ids)];
  // Search before revoking, because workers discard some messages as soon as they hear of the revoke, and those would
  // be reported as not found. Do not wait for the end of a long search, though: a task could start in the meantime.
  let revoked: Promise<unknown> | undefined;
  const revoke = (): Promise<unknown> =>
    (revoked ??= ports.broadcast('revoke', { task_id: unique, terminate: false, signal: 'SIGTERM' }, {}));
  const found = await expireWaiting(ports, unique, options, async (seconds) => {
    if (seconds >= MAX_REVOKE_DELAY_SECONDS) await revoke();
  }).finally(revoke);
  // A task that acknowledges late has a message while it runs, and a revoke does not stop it.
  const running = await runningAmong(ports, unique);
  const waiting = new Set(found);
  for (const id of running) waiting.delete(id);
  const notFound = unique.filter((id) => !waiting.has(id));
  return { found: [...waiting], notFound, ...(running.length > 0 && { running }) };
}

/** Asks the workers which of the tasks they are running. */
export async function runningAmong(ports: OperationsPorts, ids: readonly string[]): Promise<string[]> {
  const { all: reports } = await queryTasks(await Fleet.open(ports, REPLY_TIMEOUT), ids);
  return [...new Set(reports.flatMap(({ taskId, place }) => (place === 'running' ? taskId : [])))];
}

/**
 * Makes the messages of these tasks expire, wherever they wait.
 * @param onProgress - called between two pages of the search, with the time that it has taken
 * @returns the ids of the tasks whose messages were found
 */
export async function expireWaiting(
  ports: OperationsPorts,
  ids: readonly string[],
  { queue, timeout = SEARCH_SECONDS }: RevokeWaitingOptions = {},
  onProgress?: (seconds: number) => Promise<void>,
): Promise<string[]> {
  const missing = new Set(ids);
  let startedAt: number | undefined;
  for await (const hits of search(ports, ids, queue, BROWSED_PLACES)) {
    for (const { message } of hits) missing.delete(message.taskId as string);
    // A message of protocol 1 has its expiry time in the body.
    const editable = hits.filter(({ message }) => message.taskName !== null);
    await Promise.all(editable.map(({ message }) => ports.flags.set('revoked', message.taskId as string)));
    await Promise.all(editable.map((hit) => expire(ports.redis, ports.settings, hit)));
    const seconds = (performance.now() - (startedAt ??= performance.now())) / 1000;
    if (missing.size === 0 || seconds >= timeout) break;
    await onProgress?.(seconds);
  }
  return ids.filter((id) => !missing.has(id));
}

/** Yields the messages with these task ids. Yields after each call to Redis, so that the caller can stop in time. */
export async function* search(
  ports: OperationsPorts,
  ids: readonly string[],
  queue: string | undefined,
  places: readonly Browsed['message']['place'][],
): AsyncGenerator<Browsed[]> {
  const wanted = new Set<string | null>(ids);
  const chunks = new Browser(ports.redis, ports.settings).read({
    queues: queue === undefined ? await (await Fleet.open(ports, REPLY_TIMEOUT)).allQueues() : [queue],
    otherQueues: queue === undefined,
    places,
    containing: ids.length === 1 ? ids.map(literalPartOf) : [],
  });
  for await (const { hits } of chunks) yield hits.filter(({ message }) => wanted.has(message.taskId));
}

/** Returns the outcome of `revokeWaiting` as sentences for the user. */
export function describeRevoke({ found, notFound, running = [] }: RevokeReport): string {
  const count = found.length + notFound.length;
  const unseen = notFound.length - running.length;
  const which = count === 1 ? 'It was' : `${unseen} of them ${unseen === 1 ? 'was' : 'were'}`;
  return [
    `${pluralize(count, 'task')} revoked.`,
    ...(running.length === 0 ? [] : [describeRunning(running)]),
    ...(unseen === 0 ? [] : [`${which} not found waiting, and may have started or ended already.`]),
  ].join(' ');
}

/** Says that a revoke without terminate has not stopped these tasks. */
export function describeRunning({ length }: readonly string[]): string {
  return length === 1
    ? '1 task is already running, and goes on unless you terminate it.'
    : `${length} tasks are already running, and go on unless you terminate them.`;
}
