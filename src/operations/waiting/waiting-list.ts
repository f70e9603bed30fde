/**
 * Lists and searches the tasks that wait. All of them are read from Redis, also those in a worker's memory: a Python
 * worker's reply to `inspect scheduled` has the real arguments instead of `argsrepr`, and a busy worker does not reply.
 * Workers are asked only which of them has a task, and whether it has started.
 */
import { mayBeAlive } from '../../broker/places/members.ts';
import { revokedStore } from '../../broker/control/revoked-store.ts';
import { BROWSED_PLACES, Browser, type Browsed, type BrowsedPlace } from '../../broker/places/browser.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import type { HeldMessage } from '../../broker/places/place.ts';
import { literalPartOf } from '../../broker/places/places.ts';
import { InputError } from '../../errors.ts';
import { waitListsOf } from '../../features/admission/limits/wait-position.ts';
import { globToRegExp } from '../../util/values/glob.ts';
import { Fleet, type FleetPorts } from '../base/fleet.ts';
import { openRunOf } from '../state/liveness.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { argumentMaskOf } from '../base/secret-arguments.ts';
import { keyMaskOf } from '../base/secret-keys.ts';
import { WAITING_STATES } from '../base/task-places.ts';
import { describeWaiting, isEarly, type WaitingState, type WaitingTask } from './waiting-task.ts';
import { hasExpired } from '../base/expiry.ts';
import { checkFilter, type FilterFields } from '../../util/values/filter.ts';
import { byFrequency } from '../../util/values/frequency.ts';
import { workersByTask } from '../base/worker-reports.ts';

export interface WaitingQuery {
  /** @defaultValue all queues */
  readonly queue?: string | undefined;
  /** `due` stands for `queued` and `limited`, which together are the depth of a queue. */
  readonly state?: WaitingState | 'due' | undefined;
  /** Matches the tasks that wait for the limit with this name. */
  readonly limitName?: string | undefined;
  /** With `limitName`, matches the tasks that wait for this key of the limit. */
  readonly limitKey?: string | undefined;
  /** A task name, or a pattern with `*` wildcards. */
  readonly name?: string | undefined;
  /** Text to find in the id, the name or the masked arguments. Case-insensitive. */
  readonly search?: string | undefined;
  /**
   * `unreadable` matches the messages without a task name in their headers. `abandoned` matches those that a dead
   * worker holds, or that were taken longer ago than the visibility timeout.
   */
  readonly problem?: 'unreadable' | 'abandoned' | undefined;
  /** @defaultValue 50 */
  readonly limit?: number | undefined;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string | undefined;
  /** Seconds after which the search stops, even if the page is not full. @defaultValue 2 */
  readonly timeout?: number | undefined;
}

export interface WaitingPage {
  /** First the tasks in workers, then by queue those that are scheduled, limited and queued, the next to run first. */
  readonly tasks: readonly WaitingTask[];
  /** Null if everything has been read. */
  readonly nextCursor: string | null;
  /** The number of messages that were examined for this page. */
  readonly scanned: number;
  /** True if the time was up before the page was full. `nextCursor` continues the search. */
  readonly stoppedEarly: boolean;
  /** Workers that did not reply. A task that is listed as `reserved` may be running on one of them. */
  readonly silentWorkers: readonly string[];
}

export type WaitingInWorkers = Readonly<Record<'scheduled' | 'reserved', number>>;

export interface QueueSample {
  /** The number of messages that are queued or wait for a limit. */
  readonly total: number;
  readonly sampled: number;
  /** False if every message was read, so that the counts are exact. */
  readonly isSample: boolean;
  /** The task names in the sample, the most frequent first. `share` is between 0 and 1. */
  readonly names: readonly { readonly name: string | null; readonly count: number; readonly share: number }[];
}

type ListPorts = FleetPorts & Pick<OperationsPorts, 'tasks' | 'backend' | 'past'>;

/** Seconds to wait for workers. Short, because the list is complete without their replies. */
export const REPLY_TIMEOUT = 0.5;
/** Python workers can only list all their tasks at once, so they are not asked if workers hold more than this. */
const MAX_INSPECTED = 2000;

const PLACES_OF: Readonly<Record<WaitingState | 'due', readonly BrowsedPlace[]>> = {
  due: ['limited', 'queued'],
  queued: ['queued'],
  scheduled: ['held', 'parked'],
  limited: ['limited'],
  reserved: ['held'],
};

const FIELDS: FilterFields<WaitingQuery> = {
  queue: 'one',
  state: [...WAITING_STATES, 'due'],
  limitName: 'one',
  // The empty string is a key like any other.
  limitKey: 'option',
  name: 'one',
  search: 'one',
  problem: ['unreadable', 'abandoned'],
  limit: 'option',
  cursor: 'option',
  timeout: 'option',
};

/** @throws InputError if a filter or the cursor is invalid. */
export async function listWaiting(ports: ListPorts, query: WaitingQuery = {}): Promise<WaitingPage> {
  checkFilter('listWaiting', query, FIELDS);
  const { redis, settings, config } = ports;
  const { queue, state, limitName, limitKey, problem, limit = 50, timeout = 2 } = query;
  if (limitName === undefined && limitKey !== undefined)
    throw new InputError('the key of a limit needs the name of that limit');
  const fleet = await Fleet.open(ports, REPLY_TIMEOUT);
  const queues = queue === undefined ? await fleet.allQueues() : [queue];
  const paused = await new PausedQueues(redis, settings.keys).all();
  const places = state === undefined ? BROWSED_PLACES : PLACES_OF[state];
  // No worker parks the scheduled messages of a paused queue, so its lists must be searched for them too.
  const hasEarlyQueued = state === 'scheduled' && queues.some((name) => paused.has(name));
  const ofLimit =
    limitName === undefined ? undefined : { name: limitName, key: limitKey, mask: keyMaskOf(config, ports.tasks) };
  const chunks = new Browser(redis, settings).read({
    queues,
    waitLists: ofLimit && (await waitListsOf(redis, settings.keys, queues, ofLimit)),
    otherQueues: queue === undefined,
    places: (hasEarlyQueued ? [...places, 'queued' as const] : places).filter(
      (place) => problem !== 'abandoned' || place === 'held',
    ),
    includesUndecodable: true,
    containing: literalsOf(query),
    cursor: query.cursor,
  });
  const [matches, mask] = [matcherOf(query), argumentMaskOf(config, ports.tasks)];
  const deadline = performance.now() + timeout * 1000;
  // One task more than the limit is collected, to know whether there is another page.
  const found: (Browsed & { task: WaitingTask })[] = [];
  let [holders, scanned, nextCursor] = [undefined as Holders | undefined, 0, null as string | null];
  for await (const chunk of chunks) {
    for (const hit of chunk.hits) {
      const { message } = hit;
      const task = describeWaiting(message, config, mask, paused.has(message.queue));
      if (!matches(task, message.taskName)) continue;
      if (message.place === 'held') holders ??= await askHolders(ports, fleet);
      const located = message.place === 'held' ? await holders?.locate(task, message) : task;
      if (located && (problem !== 'abandoned' || isAbandoned(located, message, settings)))
        found.push({ ...hit, task: located });
    }
    [scanned, nextCursor] = [scanned + chunk.scanned, chunk.cursor];
    if (found.length > limit || performance.now() >= deadline) break;
  }
  const page = found.slice(0, limit);
  const store = revokedStore(config, redis, settings.keys);
  const tasks = page.map(async ({ task, message }) => {
    const isRevoked = task.isRevoked || (await store?.hasMessage(message)) === true;
    return { ...task, isRevoked, isExpired: await hasExpired(ports, message), canStart: task.canStart && !isRevoked };
  });
  return {
    tasks: await Promise.all(tasks),
    nextCursor: found.length > limit ? (page.at(-1)?.cursor ?? null) : nextCursor,
    scanned,
    stoppedEarly: found.length < limit && nextCursor !== null,
    silentWorkers: holders?.silent ?? [],
  };
}

function isAbandoned(
  { isWorkerLost }: WaitingTask,
  message: Browsed['message'],
  { visibilityTimeoutSeconds }: ListPorts['settings'],
): boolean {
  return isWorkerLost || (message.place === 'held' && message.since < Date.now() / 1000 - visibilityTimeoutSeconds);
}

/** Counts by queue the tasks that `listWaiting` finds in workers. */
export async function countWaitingInWorkers(ports: OperationsPorts): Promise<Map<string, WaitingInWorkers>> {
  const { redis, settings } = ports;
  const counts = new Map<string, WaitingInWorkers>();
  let running: Map<unknown, string> | undefined;
  for await (const { hits } of new Browser(redis, settings).read({ queues: [], otherQueues: true, places: ['held'] })) {
    for (const { message } of hits) {
      const state = isEarly(message) ? 'scheduled' : 'reserved';
      if (state === 'reserved') {
        running ??= new Map(workersByTask(await activeOf(await Fleet.open(ports, REPLY_TIMEOUT))));
        if (running.has(message.taskId)) continue;
      }
      const known = counts.get(message.queue) ?? { scheduled: 0, reserved: 0 };
      counts.set(message.queue, { ...known, [state]: known[state] + 1 });
    }
  }
  return counts;
}

/** Estimates which tasks fill a queue, from up to 500 evenly spaced messages. */
export async function sampleQueue({ redis, settings }: OperationsPorts, queue: string): Promise<QueueSample> {
  const { total, names } = await new Browser(redis, settings).sample(queue);
  return {
    total,
    sampled: names.length,
    isSample: names.length < total,
    names: byFrequency(names).map(([name, count]) => ({ name, count, share: count / names.length })),
  };
}

/**
 * Returns strings that every matching message contains verbatim, so that Redis can discard most others. This only saves
 * time: `matcherOf` decides, and it sees no hidden value.
 */
function literalsOf({ name = '', search = '' }: WaitingQuery): string[] {
  // Python writes a UUID object without dashes, so a part of an id may differ from the message at each dash.
  const texts = [name.replace(/\[.*/su, ''), search.replaceAll('-', '*')];
  return texts.map(literalPartOf).filter((text) => text !== '');
}

/** The predicate also takes the name under which a task is registered, which differs if it has a `shadow` name. */
function matcherOf(query: WaitingQuery): (task: WaitingTask, registered: string | null) => boolean {
  const { state, name, search, problem } = query;
  const pattern = name === undefined ? undefined : globToRegExp(name);
  const wanted = search?.toLowerCase();
  const states: readonly string[] = state === 'due' ? PLACES_OF.due : state === undefined ? WAITING_STATES : [state];
  return (task, registered) =>
    states.includes(task.state) &&
    (problem !== 'unreadable' || registered === null) &&
    (pattern === undefined || [task.name, registered].some((each) => each === name || pattern.test(each ?? ''))) &&
    (wanted === undefined ||
      [task.id, task.name, task.args, task.kwargs].some((text) => text?.toLowerCase().includes(wanted)));
}

interface Holders {
  readonly silent: readonly string[];
  /** Returns the task with the name of its worker, or null if it is running. */
  locate(task: WaitingTask, message: HeldMessage): Promise<WaitingTask | null>;
}

async function askHolders(ports: ListPorts, fleet: Fleet): Promise<Holders> {
  const { redis, settings } = ports;
  const memberOf = new Map(fleet.members.map((member) => [member.instance, member]));
  const [active, replying, taken] = await Promise.all([
    activeOf(fleet),
    fleet.queuesByNode(),
    redis.command('ZCOUNT', settings.keys.unackedIndex, '-inf', Date.now() / 1000 + 60),
  ]);
  const pythonNodes = [...replying.keys()].filter((node) => fleet.mayBePython(node));
  const asked = Number(taken) > MAX_INSPECTED ? [] : pythonNodes;
  const waiting = await Promise.all(['scheduled', 'reserved'].map((command) => fleet.request(command, {}, asked)));
  const leased = fleet.members.filter(mayBeAlive).map(({ node }) => node);
  const running = new Map(workersByTask(active));
  const pythonWorkers = new Map(waiting.flatMap(workersByTask));
  // A live worker that has not listed its tasks may have taken over those of a dead one.
  const haveAllListed = pythonNodes.every((node) => waiting.every((replies) => replies.has(node)));
  const replied = new Set(replying.keys());
  let past: Promise<Past> | undefined;
  return {
    silent: [...new Set([...leased, ...(await fleet.silentNodes())])].filter((node) => !active.has(node)).sort(),
    async locate(task, message) {
      // A scheduled retry has the id of the run that sent it, which may not have ended yet.
      if (task.state === 'reserved' && running.has(task.id)) return null;
      if (message.instance !== null) {
        const member = memberOf.get(message.instance);
        return { ...task, worker: member?.node ?? null, isWorkerLost: member?.liveness === 'dead' };
      }
      const worker = pythonWorkers.get(task.id) ?? null;
      if (worker !== null || task.id === null || !haveAllListed) return { ...task, worker };
      // Redis does not say which Python worker holds a message. Only the history knows which one received it.
      const history = await (past ??= ports.past());
      const run = openRunOf(history.task(task.id), null, { past: history, fleet, replied, message });
      return run?.status === 'lost' ? { ...task, worker: run.worker, isWorkerLost: true } : task;
    },
  };
}

const activeOf = (fleet: Fleet): Promise<Map<string, unknown>> => fleet.request('active', { safe: true });
