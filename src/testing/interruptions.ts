/** Pauses the job of a test once at each point, and resumes it as a job manager would: under a new id, with a copy of its progress. */
import { randomUUID } from 'node:crypto';
import type { MemoryKeyValue } from '../backend/key-value.ts';
import { ANY_CALL } from '../backend/progress.ts';
import { IllegalStateError } from '../errors.ts';
import { CALL_POINT } from '../features/jobs/run/steps/step-runner.ts';
import { checkpointOfRun } from '../features/jobs/store/format/checkpoint-format.ts';
import { STANDARD_KEYS as keys } from '../features/jobs/store/format/keys.ts';
import { Progress } from '../features/jobs/store/journal/call-progress.ts';
import { withCheckpoint, withOriginal } from '../features/jobs/store/resumes/resume-keywords.ts';
import { resumedIds, RESUMES_HEADER } from '../protocol/job-message.ts';
import { dumps } from '../protocol/serializers/json.ts';
import type { TaskRequest } from '../tasks/outcome/request.ts';
import type { TaskDefinition } from '../tasks/task.ts';

const MAX_INTERRUPTIONS = 2000;

export class Interruptions {
  readonly #values: MemoryKeyValue;
  readonly #points = new Set<string>();
  /** The id of the running job, or undefined while none may be paused. */
  #id: string | undefined;
  /** The checkpoint data with which the run began, as JSON. */
  #position: string | undefined;
  #pausePoints = 0;
  #pausedAt: string | undefined;

  constructor(values: MemoryKeyValue) {
    this.#values = values;
  }

  get count(): number {
    return this.#points.size;
  }

  /** True if the last run was asked to pause. */
  get isRequested(): boolean {
    return this.#pausedAt !== undefined;
  }

  async during<Outcome>(id: string, run: () => Promise<Outcome>): Promise<Outcome> {
    this.#id = id;
    this.#pausePoints = 0;
    this.#pausedAt = undefined;
    return run().finally(() => (this.#id = undefined));
  }

  /** Implements `TaskRuntime.pausesAt`. */
  pausesAt(point = this.#nextPausePoint()): boolean {
    if (this.#id === undefined || point === undefined || this.#points.has(point)) return false;
    if (this.isRequested) return true;
    this.#points.add((this.#pausedAt = point));
    void this.#values.set(keys.pause(this.#id), '1', keys.settings.checkpointSeconds);
    return true;
  }

  /**
   * A pause point has no name, so it is known by its number after a position. A run that has a position passes its first one, which
   * is usually where it was paused. If that position included the time, the job would otherwise never move on.
   */
  #nextPausePoint(): string | undefined {
    this.#pausePoints += 1;
    if (this.#position !== undefined && this.#pausePoints === 1) return undefined;
    return `pause point ${this.#pausePoints} after the checkpoint ${this.#position ?? 'null'}`;
  }

  /** Returns the request that continues a paused one. */
  async resume({ name, parameters }: TaskDefinition, paused: TaskRequest): Promise<TaskRequest> {
    if (this.count >= MAX_INTERRUPTIONS)
      throw new IllegalStateError(
        `runTask: "${name}" has not ended after ${this.count} interruptions, the last at ${this.#pausedAt}. Use less data, and check that its steps and items have the same names and ids in each run`,
      );
    // Lets the clock move on, so that a `new Date()` among the call's arguments differs. A timer may be a fake.
    if (this.#pausedAt?.startsWith(CALL_POINT) === true)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    const id = randomUUID();
    const { checkpoint, fields } = await this.#progressOf(paused.id).readAll();
    if (checkpoint !== null) await this.#progressOf(id).write(checkpoint, { fields: Object.entries(fields) });
    await this.#progressOf(paused.id).clear();
    const data = checkpointOfRun(keys.checkpoint(id), checkpoint).data ?? undefined;
    this.#position = data === undefined ? undefined : dumps(data);
    return {
      ...paused,
      id,
      headers: { ...paused.headers, [RESUMES_HEADER]: [paused.id, ...resumedIds(paused.headers)] },
      kwargs: withCheckpoint(withOriginal(paused.kwargs, paused.id, parameters), data, parameters),
    };
  }

  #progressOf(id: string): Progress {
    return new Progress({ id, keys, values: () => this.#values, call: () => ANY_CALL });
  }
}
