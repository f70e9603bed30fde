/** Examines the queues in which tasks wait. It writes nothing, and asks the workers only if there is such a queue. */
import { sentAtMs } from '../../../broker/base/delivery-tag.ts';
import { PausedQueues } from '../../../broker/places/paused-queues.ts';
import { neededTask, readMessage, type Message } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import { HistoryKeys } from '../../../features/history/keys.ts';
import { pause } from '../../../util/async/sleep.ts';
import type { Fleet, FleetPorts } from '../../base/fleet.ts';
import { timeIn } from '../../base/message-times.ts';
import type { Backlog, Consumer } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { awaitedTasks } from './awaited-tasks.ts';
import { askConsumers, consumerOf } from './consumers.ts';
import { readMovements, type Movement } from './flows.ts';
import { servedQueues, similarQueue } from './similar-queue.ts';

/** By queue: the delivery tags of its first messages, since when they have been the first, and when it had a consumer. */
export type Fronts = Map<
  string,
  { readonly tags: readonly string[]; readonly sinceMs: number } & Pick<Backlog, 'consumedAtMs'>
>;

const tagOf = ({ envelope }: Message): string => String(envelope.properties['delivery_tag']);
const etaOf = (message: Message): number => timeIn(message, 'eta')?.getTime() ?? 0;
const remain = (tags: readonly string[], heads: readonly Message[]): boolean =>
  tags.every((tag) => heads.some((head) => tagOf(head) === tag));

/**
 * @param fronts - the memory of a caller that reads repeatedly. It shows a standstill that the samples do not, as with
 * large messages or without a recording
 */
export async function readBacklogs(
  ports: FleetPorts,
  fleet: Fleet,
  queues: readonly string[],
  fronts?: Fronts,
): Promise<Backlog[]> {
  const { redis, settings } = ports;
  const places = new Places(redis, settings);
  const counts = new Map(
    [...(await places.countBacklogs(queues))].filter(([, { queued, limited }]) => queued + limited > 0),
  );
  for (const queue of fronts?.keys() ?? []) if (!counts.has(queue)) fronts?.delete(queue);
  if (counts.size === 0) return [];

  const headsOf = async (queue: string): Promise<Message[]> =>
    (await places.heads(queue)).flatMap(({ raw }) => readMessage(raw) ?? []);
  const nowMs = Date.now();
  const reading = [...counts].map(async ([queue, count]) => {
    return { queue, ...count, heads: await headsOf(queue), names: await fleet.consumersOf(queue) };
  });
  const [pauses, movements, waiting] = await Promise.all([
    new PausedQueues(redis, settings.keys).all(),
    readMovements(redis, new HistoryKeys(settings.keys), nowMs),
    Promise.all(reading),
  ]);
  const replies = await askConsumers(fleet, [...new Set(waiting.flatMap(({ names }) => names))]);
  const backlogs = waiting.map(async ({ queue, queued, limited, heads, names }): Promise<Backlog> => {
    const due = heads.find((head) => etaOf(head) <= nowMs);
    const consumers = names.map((name): Consumer => {
      const task = due === undefined ? null : fleet.mayBePython(name) ? due.taskName : neededTask(due);
      return fleet.hasMailbox(name) ? consumerOf(name, due, task, replies) : { name, state: 'unknown' };
    });
    const [known, tags, paused] = [fronts?.get(queue), heads.map(tagOf), pauses.get(queue)];
    const isSame = known !== undefined && known.tags.length > 0 === tags.length > 0 && remain(known.tags, heads);
    const consumedAtMs = names.length > 0 ? nowMs : known?.consumedAtMs;
    fronts?.set(queue, { tags, sinceMs: isSame ? known.sinceMs : nowMs, consumedAtMs });
    // A worker that lacks the first task takes its own from behind it, so its starts say nothing about the front.
    const movement = consumers.some(({ state }) => state === 'unable') ? undefined : movements.get(queue);
    let times = timesOf(due, movement, fronts?.get(queue)?.sinceMs ?? Infinity, nowMs);
    // An old message is also at the front of a backlog that moves, and a slot is free for an instant after each task.
    const isSuspect = paused === undefined && nowMs - (times.waitingSinceMs ?? 0) >= THRESHOLDS.stallMs;
    if (isSuspect && consumers.some(({ state }) => state === 'free')) await pause(THRESHOLDS.confirmMs);
    if (!remain(tags, await headsOf(queue))) times = { stillSinceMs: Date.now(), waitingSinceMs: Date.now() };
    const replying = await fleet.queuesByNode();
    const registered = new Map(
      names.flatMap((name) => (replying.has(name) ? [[name, replies.registered.get(name)]] : [])),
    );
    return {
      ...{ queue, queued, limited, consumers, consumedAtMs, isDue: due !== undefined, ...times },
      firstTask: due?.taskName ?? null,
      similarQueue: names.length > 0 ? null : similarQueue(queue, await servedQueues(fleet)),
      hasOnlyPython: names.length > 0 && fleet.celeriacConsumersOf(queue).length === 0,
      pausedSinceMs: paused === undefined ? null : paused.since * 1000,
      depths: movements.get(queue)?.depths ?? [],
      awaited: await awaitedTasks(ports, places, queue, heads, registered),
    };
  });
  return Promise.all(backlogs);
}

function timesOf(
  first: Message | undefined,
  movement: Movement | undefined,
  seenAtMs: number,
  nowMs: number,
): Pick<Backlog, 'stillSinceMs' | 'waitingSinceMs'> {
  const watchedMs = Math.min(seenAtMs, nowMs - (movement?.stillMs ?? -Infinity));
  const sentMs = (first && sentAtMs(tagOf(first))) ?? Infinity;
  const earliestMs = Math.max(movement?.movedAtMs ?? 0, first === undefined ? 0 : etaOf(first));
  const bounded = (ms: number): number | null => (ms === Infinity ? null : Math.max(ms, earliestMs));
  return { stillSinceMs: bounded(watchedMs), waitingSinceMs: bounded(Math.min(watchedMs, sentMs)) };
}
