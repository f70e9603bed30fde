/** Decides how many items of a `map` or `starmap` may run under the permit that its message has (tasks/map-steps.ts). */
import { keyReader } from '../../tasks/arguments/argument-key.ts';
import { readMapCall, withProgress, type MapCall } from '../../tasks/map-steps.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import type { GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';

export interface MapGatePorts {
  readonly definitionOf: (task: string) => TaskDefinition | undefined;
  readonly hasPythonConsumer: (queue: string) => Promise<boolean>;
}

/** Always lets the request pass, after it has set the end of its step. */
export function planMapStep(request: Request, ports: MapGatePorts): GateResult {
  const map = readMapCall(request.headers.task, request.kwargs);
  const definition = map === null ? undefined : ports.definitionOf(map.task);
  if (map === null || definition === undefined) return true;
  const end = endOfStep(map, definition);
  if (end >= map.count) return true;
  const { args, kwargs, delivery } = request;
  // A Python worker would run the finished items again. It ignores limits anyway, so the map stays in one piece.
  return ports.hasPythonConsumer(delivery.queue).then((isShared) => {
    const task = withProgress(kwargs['task'], map.done, isShared ? null : { end, queue: delivery.queue });
    request.replaceArguments({ args: [...args], kwargs: { ...kwargs, task } });
    return true;
  });
}

/** A rate counts each item. A concurrency permit covers the items up to the next one with another key. */
function endOfStep(map: MapCall, definition: TaskDefinition): number {
  const { rate, by } = definition.options.limits ?? {};
  const first = map.done.length;
  if (rate !== undefined) return first + 1;
  if (by === undefined) return map.count;
  const read = keyReader(by, definition);
  const key = read(map.argsAt(first) ?? [], {});
  let end = first + 1;
  while (end < map.count && read(map.argsAt(end) ?? [], {}) === key) end += 1;
  return end;
}
