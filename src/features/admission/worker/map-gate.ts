/** Decides how many items of a `map` or `starmap` may run under the permit that its message has (tasks/map-slices.ts). */
import type { Args } from '../../../tasks/arguments/binding.ts';
import { readMapCall, withProgress, type MapCall } from '../../../tasks/map-slices.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import type { GateResult } from '../../../worker/request/gate-result.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { Parts } from '../../../worker/parts.ts';
import { pythonConsumers } from '../../../broker/places/python-consumers.ts';
import { limitKeyOf, rulesOf } from '../limits/rules.ts';

type Ports = Pick<Parts, 'types' | 'channel' | 'broker' | 'config' | 'logger'>;

/** The `keepOrder` tasks for which a map with several keys has been logged. */
const warned = new WeakSet<TaskDefinition>();
/** The tasks for which a map of too many slices has been logged. */
const warnedOfLength = new WeakSet<TaskDefinition>();
/** Each slice's message has all items, so a map's traffic grows with the square of its slices. */
const MAX_QUIET_SLICES = 500;

/** Always lets the request pass, after it has set the end of its slice. */
export function planMapSlice(request: Request, { types, channel, broker, config, logger }: Ports): GateResult {
  const map = readMapCall(request.headers.task, request.kwargs);
  const definition = map === null ? undefined : types.get(map.task)?.definition;
  if (map === null || definition === undefined) return true;
  const { rate, keepOrder } = definition.options.limits ?? {};
  const [rule] = rulesOf(definition, request.delivery.queue);
  const read = (item: Args): unknown => rule && limitKeyOf(rule, rule.read?.(item, {}, request.headers.custom));
  const first = map.done.length;
  // A rate counts each item. A concurrency permit covers the items up to the next one with another key.
  const end = endOfKey(map, read, rate === undefined ? map.count : first + 1);
  if (end >= map.count) return true;
  if (keepOrder === true && !warned.has(definition) && endOfKey(map, read, end + 1) === end) {
    warned.add(definition);
    logger.warn(
      `Task ${request.name}[${request.id}] calls ${definition.name}, which has keepOrder, with several keys. Only the items before the first change of key keep their position, so later calls can overtake the others. Send one map per key. Further occurrences are not logged`,
    );
  }
  const { args, kwargs, delivery } = request;
  // A Python worker would run the finished items again. It ignores limits anyway, so the map stays in one piece.
  return pythonConsumers(channel.redis, broker.keys, delivery.queue, config.celeriacNeighbourMemory).then((python) => {
    if (python.length === 0 && map.count > MAX_QUIET_SLICES * (end - first) && !warnedOfLength.has(definition)) {
      warnedOfLength.add(definition);
      logger.warn(
        `Task ${request.name}[${request.id}] calls ${definition.name}, which has limits, with ${map.count} items. The whole map is sent through Redis again for each permit. Use chunks of at most ${MAX_QUIET_SLICES} items instead. Further occurrences are not logged`,
      );
    }
    const task = withProgress(kwargs['task'], map.done, python.length > 0 ? null : { end, queue: delivery.queue });
    request.rewriteBody({ args: [...args], kwargs: { ...kwargs, task } });
    return true;
  });
}

/** Returns the index of the first item whose key differs from that of the next item to run, but at most `max`. */
function endOfKey(map: MapCall, read: (item: Args) => unknown, max: number): number {
  const first = map.done.length;
  const key = read(map.argsAt(first) ?? []);
  let end = first + 1;
  while (end < max && read(map.argsAt(end) ?? []) === key) end += 1;
  return end;
}
