/** Ends what waits for purged messages: their jobs, chords and chains, and the steps that have called them. */
import type { Message } from '../../broker/places/place.ts';
import { base64Forms } from '../../broker/places/places.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import { InvalidTaskError } from '../../errors.ts';
import { PURGED } from '../../features/jobs/store/lifecycle/finish.ts';
import { isChildId } from '../../protocol/child-ids.ts';
import { followersOf } from '../../protocol/followers.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { isOutOfMemory } from '../../redis/base/classify-error.ts';
import { untilFreed } from '../../redis/memory/usage.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { MAX_NODES } from '../workflow/workflow-graph.ts';
import { endPurgedJobs, hasUnstartedJobs } from './purged-jobs.ts';

/**
 * Substrings that identify a message that belongs to a group or has a chain in its body. Each is listed with and
 * without a space after the colon, because Python's JSON has one and JavaScript's does not.
 */
export const CANVAS_MARKERS = ['', ' '].flatMap((blank) => [`"group":${blank}"`, ...base64Forms(`"chain":${blank}[{`)]);

/** Limits the messages that this process keeps while Redis is too full to end what waits for them. */
const MAX_POSTPONED_BYTES = 128 * 1024 * 1024;

export class PurgedEnds {
  readonly #ports: OperationsPorts;
  readonly #postponed: [messages: readonly Message[], sinceMs: number][] = [];
  #postponedBytes = 0;
  #failure: unknown;

  constructor(ports: OperationsPorts) {
    this.#ports = ports;
  }

  /** Returns true if any message may be that of a job, whatever it contains. */
  async needsAll(): Promise<boolean> {
    if (this.#failure !== undefined && !this.#mayPostpone) return false;
    return (await hasUnstartedJobs(this.#ports).catch(this.#noteFailure)) === true;
  }

  /** Never rejects. @param sinceMs - when the purge began */
  async end(messages: readonly Message[], sinceMs: number): Promise<void> {
    const left = await this.#end(messages, sinceMs);
    if (!this.#mayPostpone) return;
    this.#postponed.push([left, sinceMs]);
    for (const { raw } of left) this.#postponedBytes += raw.length;
  }

  /** Call this once the messages are deleted. If they had filled Redis, it now has room for the ends that it has refused. */
  async finish(): Promise<void> {
    if (this.#postponed.length > 0) {
      const unkept = this.#mayPostpone ? undefined : this.#failure;
      this.#failure = undefined;
      await untilFreed(this.#ports.redis).catch(this.#noteFailure);
      for (const page of this.#postponed) await this.#end(...page);
      this.#failure ??= unkept;
    }
    const error = this.#failure;
    if (error !== undefined)
      this.#ports.logger.warn(
        'The jobs, chords and chains of purged tasks could not be ended, and may still be waiting',
        { error },
      );
  }

  get #mayPostpone(): boolean {
    const failure = this.#failure;
    const isFull = isOutOfMemory(failure) || (failure instanceof Error && isOutOfMemory(failure.cause));
    return isFull && this.#postponedBytes < MAX_POSTPONED_BYTES;
  }

  /** Returns the messages that a failure has left. */
  async #end(messages: readonly Message[], sinceMs: number): Promise<readonly Message[]> {
    const hasFailed = (): boolean => this.#failure !== undefined;
    if (hasFailed()) return messages;
    const notifyJob = (message: Message): Promise<void> => this.#failFollowers(message).catch(this.#noteFailure);
    const others = await endPurgedJobs(this.#ports, messages, sinceMs, notifyJob).catch(this.#noteFailure);
    if (others === undefined || hasFailed()) return others ?? messages;
    // Side by side, so that the backend combines their writes.
    const outcomes = await Promise.allSettled(others.map((message) => this.#notify(message)));
    for (const outcome of outcomes) if (outcome.status === 'rejected') this.#noteFailure(outcome.reason);
    return others.filter((_, at) => outcomes[at]?.status === 'rejected');
  }

  // An invalid message affects only itself. Any other error probably means that the result backend is full or
  // unreachable. The remaining messages are then only deleted, instead of each waiting for the backend.
  readonly #noteFailure = (error: unknown): undefined => {
    if (!(error instanceof InvalidTaskError)) this.#failure = error;
  };

  async #notify(message: Message): Promise<void> {
    const { taskId } = message;
    await this.#failFollowers(message);
    if (taskId === null || !isChildId(taskId)) return;
    const backend = await this.#ports.backend();
    if (backend.isEnabled) await backend.store({ ...PURGED, taskId });
  }

  async #failFollowers({ raw, envelope }: Message): Promise<void> {
    if (!CANVAS_MARKERS.some((marker) => raw.includes(marker))) return;
    const { config, flags } = this.#ports;
    const embed = (await bodyOf(envelope, config))?.embed ?? null;
    if (embed === null) return;
    const { id, group: groupId, groupIndex } = readHeaders(envelope);
    const followUps = await this.#ports.followUps();
    if (!followUps.backend.isEnabled) return;
    await followCancelled({ id, groupId, groupIndex, headers: envelope.headers, ...embed }, PURGED.result, followUps);
    // Only the deleted message linked the rest of the chain to this task. The flags keep that link, so that `why` can
    // name the cause.
    const rest = followersOf(id, groupId, { chain: embed.chain }, MAX_NODES);
    await Promise.allSettled(rest.map((follower) => flags.set('after-purged', follower.id, id)));
  }
}
