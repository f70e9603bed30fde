/** Asks the consumers of a queue about one task: whether they have it, and what keeps them from starting it. */
import { neededTask, type Found } from '../../broker/places/place.ts';
import { OBSTACLE_ATTRIBUTE, obstacleIn, type Obstacle } from '../../client/control/obstacles.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import type { Fleet } from '../base/fleet.ts';
import { neededWorker, type NeededWorker } from '../base/needed-worker.ts';
import type { OperationsPorts } from '../base/ports.ts';

export class QueueConsumers {
  readonly #ports: OperationsPorts;
  readonly #fleet: Fleet;
  readonly #message: Found;
  readonly #names: readonly string[];
  #replies: Promise<Map<string, unknown>> | undefined;

  constructor(ports: OperationsPorts, fleet: Fleet, message: Found, names: readonly string[]) {
    this.#ports = ports;
    this.#fleet = fleet;
    this.#message = message;
    this.#names = names;
  }

  /** Returns the kind of worker that the task needs, or null if a consumer has it or may have it. */
  async neededWorker(): Promise<NeededWorker | null> {
    const [{ queue }, task] = [this.#message, neededTask(this.#message)];
    return task === null ? null : neededWorker(this.#ports, { queue, task }, await this.#ask());
  }

  /** Returns an entry for each consumer that may have the task. It is null if the consumer does not say. */
  async obstacles(): Promise<(Obstacle | null)[]> {
    const { taskName: task } = this.#message;
    if (task === null) return this.#names.map(() => null);
    const needed = neededTask(this.#message) ?? task;
    return [...(await this.#ask()).values()]
      .filter((reply) => !Array.isArray(reply) || registeredNames(reply).includes(needed))
      .map((reply) => obstacleIn(reply, task));
  }

  /** Returns each consumer's reply to `registered`, or undefined. The consumers are asked once. */
  #ask(): Promise<Map<string, unknown>> {
    const reachable = this.#names.filter((node) => this.#fleet.hasMailbox(node));
    this.#replies ??= this.#fleet
      .request('registered', { builtins: true, taskinfoitems: [OBSTACLE_ATTRIBUTE] }, reachable)
      .then((replies) => new Map(this.#names.map((node) => [node, replies.get(node)])));
    return this.#replies;
  }
}
