/** Asks the consumers of a queue about one task: whether they have it, and what keeps them from starting it. */
import { neededTask, type Found } from '../../broker/places/place.ts';
import { OBSTACLE_ATTRIBUTE, obstacleIn, type Obstacle } from '../../client/control/obstacles.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import type { Fleet } from '../base/fleet.ts';
import { neededWorker, type NeededWorker } from '../base/needed-worker.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** @param names - the consumers, which are asked once, and only on demand */
export function queueConsumers(ports: OperationsPorts, fleet: Fleet, message: Found, names: readonly string[]) {
  const { queue, taskName } = message;
  const args = { builtins: true, taskinfoitems: [OBSTACLE_ATTRIBUTE] };
  const reachable = names.filter((node) => fleet.hasMailbox(node));
  let asking: Promise<Map<string, unknown>> | undefined;
  /** Returns each consumer's reply to `registered`, or undefined. */
  const ask = async (): Promise<Map<string, unknown>> => {
    const replies = await (asking ??= fleet.request('registered', args, reachable));
    return new Map(names.map((node) => [node, replies.get(node)]));
  };
  return {
    /** Returns the kind of worker that the task needs, or null if a consumer has it or may have it. */
    async neededWorker(): Promise<NeededWorker | null> {
      const task = neededTask(message);
      return task === null ? null : neededWorker(ports, { queue, task }, await ask());
    },

    /** Returns an entry for each consumer that may have the task. It is null if the consumer does not say. */
    async obstacles(): Promise<(Obstacle | null)[]> {
      if (taskName === null) return names.map(() => null);
      const needed = neededTask(message) ?? taskName;
      return [...(await ask()).values()]
        .filter((reply) => !Array.isArray(reply) || registeredNames(reply).includes(needed))
        .map((reply) => obstacleIn(reply, taskName));
    },
  };
}
