/** Revokes waiting tasks, and starts a scheduled task before its time. */
import { revokedStore } from '../../broker/control/revoked-store.ts';
import { BROWSED_PLACES, Browser, type Browsed } from '../../broker/places/browser.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { literalPartOf } from '../../broker/places/places.ts';
import { expire, startParked } from '../../broker/places/reschedule.ts';
import { InputError } from '../../errors.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { Marks } from '../../features/history/marks.ts';
import { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { argumentMaskOf } from '../base/secret-arguments.ts';
import { REPLY_TIMEOUT } from './waiting-list.ts';
import { describeWaiting } from './waiting-task.ts';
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
}

export interface StartWaitingOptions {
  /** The task's queue. It shortens the search for its message. @defaultValue all queues */
  readonly queue?: string | undefined;
  /** Called with the task's name before anything changes. It may throw to refuse. */
  readonly check?: ((taskName: string) => void) | undefined;
}

export interface StartReport {
  readonly queue: string;
  /** True if the queue is paused, so that the task does not start yet. */
  readonly isPaused: boolean;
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
  const { all: reports } = await queryTasks(await Fleet.open(ports, REPLY_TIMEOUT), found);
  const waiting = new Set(found);
  for (const { taskId, place } of reports) if (place === 'running') waiting.delete(taskId);
  return { found: [...waiting], notFound: unique.filter((id) => !waiting.has(id)) };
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
  const marks = new Marks(ports.redis, new HistoryKeys(ports.settings.keys));
  let startedAt: number | undefined;
  for await (const hits of search(ports, ids, queue, BROWSED_PLACES)) {
    for (const { message } of hits) missing.delete(message.taskId as string);
    // A message of protocol 1 has its expiry time in the body.
    const editable = hits.filter(({ message }) => message.taskName !== null);
    await Promise.all(editable.map(({ message }) => marks.set('revoked', message.taskId as string)));
    await Promise.all(editable.map((hit) => expire(ports.redis, ports.settings, hit)));
    const seconds = (performance.now() - (startedAt ??= performance.now())) / 1000;
    if (missing.size === 0 || seconds >= timeout) break;
    await onProgress?.(seconds);
  }
  return ids.filter((id) => !missing.has(id));
}

/**
 * Moves a task that waits in Redis for its ETA to the front of its queue. Limits and unique keys still apply to it.
 *
 * @returns null if no task with this id is scheduled.
 * @throws InputError if the task waits, but cannot be started. The message says why.
 */
export async function startWaiting(
  ports: OperationsPorts,
  id: string,
  { queue, check }: StartWaitingOptions = {},
): Promise<StartReport | null> {
  const { redis, settings, config } = ports;
  let refusal: string | undefined;
  for await (const hits of search(ports, [id], queue, ['held', 'parked', 'limited'])) {
    for (const { message } of hits) {
      const task = describeWaiting(message, config, argumentMaskOf(config, ports.tasks));
      if (message.place !== 'parked' || !task.canStart) {
        refusal = whyNotStartable(message, task.state === 'scheduled');
        continue;
      }
      check?.(message.taskName ?? '');
      if (task.isRevoked || (await revokedStore(config, redis, settings.keys)?.hasMessage(message)) === true)
        throw new InputError(`task ${id} cannot be started now: it was revoked`);
      if (!(await startParked(redis, settings, message))) return null;
      return { queue: task.queue, isPaused: (await new PausedQueues(redis, settings.keys).get(task.queue)) !== null };
    }
  }
  if (refusal !== undefined) throw new InputError(`task ${id} cannot be started now: ${refusal}`);
  return null;
}

function whyNotStartable(message: Browsed['message'], isScheduled: boolean): string {
  if (message.place === 'limited') return 'it waits for a limit, not for a time. Raise the limit instead';
  if (message.place !== 'held') return 'it waits for another task or a free slot, not for a time';
  return isScheduled && message.instance === null
    ? 'a Python worker keeps it in memory until its ETA. Revoke it and send a new task instead'
    : 'a worker has already taken it';
}

/** Yields the messages with these task ids. Yields after each call to Redis, so that the caller can stop in time. */
async function* search(
  ports: OperationsPorts,
  ids: readonly string[],
  queue: string | undefined,
  places: readonly Browsed['message']['place'][],
): AsyncGenerator<Browsed[]> {
  const wanted = new Set<string | null>(ids);
  const batches = new Browser(ports.redis, ports.settings).read({
    queues: queue === undefined ? await (await Fleet.open(ports, REPLY_TIMEOUT)).allQueues() : [queue],
    otherQueues: queue === undefined,
    places,
    containing: ids.length === 1 ? ids.map(literalPartOf) : [],
  });
  for await (const { hits } of batches) yield hits.filter(({ message }) => wanted.has(message.taskId));
}

/** Returns the outcome of `revokeWaiting` as sentences for the user. */
export function describeRevoke({ found, notFound }: RevokeReport): string {
  const count = found.length + notFound.length;
  const revoked = `${count} ${count === 1 ? 'task' : 'tasks'} revoked.`;
  if (notFound.length === 0) return revoked;
  const which = count === 1 ? 'It was' : `${notFound.length} of them ${notFound.length === 1 ? 'was' : 'were'}`;
  return `${revoked} ${which} not found waiting, and may have started or ended already.`;
}

/** Returns the outcome of `startWaiting` as a sentence for the user. */
export function describeStart(id: string, { queue, isPaused }: StartReport): string {
  return `Task ${id} is now at the front of queue ${queue}${isPaused ? ', which is paused' : ''}.`;
}
