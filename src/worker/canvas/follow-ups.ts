/**
 * Canvas operations (callbacks, errbacks, chains and chords) that run when a task has finished. Follow-up tasks are
 * sent on behalf of the finished task, so they have it as their parent and are listed among its children.
 */
import { END_RECORD, type EndingRecord } from '../../broker/routing/end-record.ts';
import type { WireException } from '../../protocol/exceptions.ts';
import { EncodedJson } from '../../protocol/serializers/json.ts';
import type { ResultTuple } from '../../protocol/result-meta.ts';
import type { TaskEmbed } from '../../protocol/task-message.ts';
import { warnIfEmptied } from '../../protocol/values/emptied.ts';
import { isWorkerCode, runAsWorker } from '../../tasks/context/context.ts';
import { loadsVerbatim } from '../../protocol/serializers/verbatim.ts';
import type { Request } from '../request/request.ts';
import { deliveryInfoOf } from '../request/task-request.ts';
import { followCancelled, type CancelledState, type CancelledTask } from '../../canvas/follow-ups/cancelled.ts';
import { failRest } from '../../canvas/follow-ups/chain-tail.ts';
import { countFailed, countPart } from '../../canvas/follow-ups/chord-parts.ts';
import { isFollowed, sendFollowers } from '../../canvas/follow-ups/followers.ts';
import { callErrbacks } from '../../canvas/follow-ups/errbacks.ts';
import type { FollowUpPorts, Failed, HeaderTask } from '../../canvas/follow-ups/ports.ts';
import { runInCanvas } from './send-in-context.ts';

export interface FollowUps {
  /**
   * Sends the callbacks and the next task of the chain after a success. Returns the children to store with the result.
   *
   * @throws if one of the tasks cannot be sent.
   */
  sendFollowUps(request: Request, value: unknown, children: Children): Promise<Children>;
  /** Counts a finished task toward its chord. Does nothing if the task is not part of a chord. @throws EncodeError */
  count(request: Request, state: string, result: unknown, children: Children): Promise<void>;
  /**
   * Fails the chord or the rest of the chain of a task that will not run because it is revoked or unregistered. As in
   * Celery, errbacks are not called.
   */
  followCancelled(task: CancelledTask, exception: WireException, state?: CancelledState): Promise<void>;
  /**
   * Propagates a failure: counts it toward the chord, fails the rest of the chain and calls errbacks. `stores` is false
   * if failures are not stored for this task.
   */
  fail(request: Request, failed: Failed, stores: boolean, children: Children): Promise<void>;
}

type Children = readonly ResultTuple[] | undefined;

/**
 * Returns true if a successful task has no callbacks, chain or chord. This is the common case, and it skips all canvas
 * work.
 */
export function hasNoFollowUps(embed: TaskEmbed): boolean {
  return embed.chord === null && !isFollowed(embed);
}

/** Returns true if a failed task has no errbacks, chain or chord to notify. */
export function hasNoFailureFollowUps({ errbacks, chain, chord }: TaskEmbed): boolean {
  return chord === null && !isFollowed({ callbacks: errbacks, chain });
}

export function followUps(ports: FollowUpPorts): FollowUps {
  const inTask = (request: Request, children: Children, work: (context: object) => Promise<void>): Promise<Children> =>
    runInCanvas(
      request,
      ports.runtime,
      async (context) => {
        await work(context);
        return context.request.children;
      },
      children,
    );
  const countFailedPart = countFailed(ports);
  return {
    followCancelled: (task, exception, state) => {
      const follow = (): Promise<void> => followCancelled(task, exception, ports, state);
      return isWorkerCode() ? follow() : runAsWorker(follow);
    },
    sendFollowUps: (request, value, children) => {
      const { id, headers, body } = request;
      const finished = { id, rootId: headers.rootId, embed: body.embed };
      return inTask(request, children, (context: EndingRecord) => {
        context[END_RECORD] = request.endRecord;
        return sendFollowers(finished, toSend(value), ports.app);
      });
    },
    count: async (request, state, result, children) => {
      const task = headerTask(request);
      if (task === null) return;
      // A task that ignores its result still passes it to its chord.
      await warnIfEmptied({ name: request.headers.task, logger: ports.logger }, 'its result', () =>
        countPart(task, state, toSend(result), ports, (work) => inTask(request, children, work)),
      );
    },
    fail: async (request, failed, stores, children) => {
      await inTask(request, children, async () => {
        const task = headerTask(request);
        if (task !== null) await countFailedPart(task, failed);
        await failRest(request.body.embed.chain ?? [], failed, { stores, countFailed: countFailedPart }, ports);
        await callErrbacks(request.toTaskRequest(), failed, ports);
      });
    },
  };
}

/** Decodes the result of a pool's child, which is only passed on. */
function toSend(result: unknown): unknown {
  return result instanceof EncodedJson ? loadsVerbatim(result.text) : result;
}

/** Describes the request as a part of its chord's header. Returns null if the task is not part of a chord. */
function headerTask({ id, headers, body, envelope, delivery }: Request): HeaderTask | null {
  const { chord } = body.embed;
  if (chord === null) return null;
  const isRedelivered = deliveryInfoOf(envelope, delivery.queue).redelivered;
  return { id, groupId: headers.group, groupIndex: headers.groupIndex, isRedelivered, chord };
}
