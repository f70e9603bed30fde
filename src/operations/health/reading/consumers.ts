/** Asks workers whether they could start a task. Any program can reply, so every field is checked. */
import type { Message } from '../../../broker/places/place.ts';
import { OBSTACLE_ATTRIBUTE } from '../../../client/control/obstacles.ts';
import { registeredNames } from '../../../client/control/registered-names.ts';
import { MAX_NAME_LENGTH } from '../../../features/history/changes.ts';
import { idString } from '../../../protocol/typed-ids.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import { objectOrEmpty } from '../../../util/values/objects.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import type { Fleet } from '../../base/fleet.ts';
import type { Consumer, SlotHolder } from '../symptoms.ts';

export type ConsumerReplies = Readonly<Record<'registered' | 'stats' | 'active', ReadonlyMap<string, unknown>>>;

const routeOf = (task: unknown): unknown => objectOrEmpty(objectOrEmpty(task)['delivery_info'])['routing_key'];

export async function askConsumers(fleet: Fleet, names: readonly string[]): Promise<ConsumerReplies> {
  const reachable = names.filter((name) => fleet.hasMailbox(name));
  const others = reachable.filter((name) => fleet.mayBePython(name));
  const [registered, stats, active] = await Promise.all([
    fleet.request('registered', { builtins: true, taskinfoitems: [OBSTACLE_ATTRIBUTE, 'rate_limit'] }, reachable),
    fleet.request('stats', {}, others),
    fleet.request('active', { safe: true }, reachable),
  ]);
  return { registered, stats, active };
}

/**
 * @param first - the first message of the queue
 * @param task - the name that the worker must have registered to run it, or null if it cannot be read
 */
export function consumerOf(
  name: string,
  first: Message | undefined,
  task: string | null,
  replies: ConsumerReplies,
): Consumer {
  const [registered, active] = [replies.registered.get(name), replies.active.get(name)];
  if (registered === undefined) return { name, state: 'silent' };
  if (!Array.isArray(registered) || task === null) return { name, state: 'unknown' };
  const busyWith = (runs: unknown): Consumer => ({ name, state: 'busy', holders: [runs].flat().flatMap(holderOf) });
  const line: unknown = registered.find((each) => registeredNames([each])[0] === task);
  if (typeof line !== 'string') return { name, state: 'unable' };
  const obstacle = new RegExp(`\\[${OBSTACLE_ATTRIBUTE}=(\\w+)`, 'u').exec(line)?.[1];
  if (obstacle === 'none' && Array.isArray(active)) {
    // The running tasks of this queue may have reached its own concurrency, or the worker's memory budget.
    const own = active.filter((each) => routeOf(each) === routeOf(first?.envelope.properties));
    return own.length > 0 ? busyWith(own) : { name, state: 'free' };
  }
  if (obstacle !== undefined) return obstacle === 'token' ? { name, state: 'limited' } : busyWith(active);
  if (/rate_limit=[\d.]*[1-9]/u.test(line)) return { name, state: 'limited' };
  // Python's prefork pool keeps reporting its initial size as `max-concurrency`.
  const { processes, 'max-concurrency': size } = objectOrEmpty(objectOrEmpty(replies.stats.get(name))['pool']);
  const slots = Array.isArray(processes) ? processes.length : size;
  if (typeof slots !== 'number' || !Array.isArray(active)) return { name, state: 'unknown' };
  return active.length < slots ? { name, state: 'free' } : busyWith(active);
}

function holderOf(run: unknown): SlotHolder[] {
  const [id, task] = [textOrNull(idString(objectOrEmpty(run)['id'])), textOrNull(objectOrEmpty(run)['name'])];
  return id === null || task === null ? [] : [{ id, task: cutText(task, MAX_NAME_LENGTH) }];
}
