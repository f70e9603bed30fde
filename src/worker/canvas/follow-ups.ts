/**
 * What the worker does for a task that belongs to a canvas, as the settlement sees it. Whatever is sent here is sent as by
 * the task itself: it has the task as its parent, and stands among its children.
 */
import type { WireException } from '../../protocol/exceptions.ts';
import { plainValue } from '../../protocol/serializers/json.ts';
import type { ResultTuple } from '../../protocol/result-meta.ts';
import type { TaskEmbed } from '../../protocol/task-message.ts';
import type { Request } from '../request/request.ts';
import { deliveryInfoOf } from '../request/task-request.ts';
import { followCancelled, type CancelledState, type CancelledTask } from '../../canvas/follow-ups/cancelled.ts';
import { failRest } from '../../canvas/follow-ups/chain-tail.ts';
import { countFailed, countPart } from '../../canvas/follow-ups/chord-parts.ts';
import { isFollowed, sendFollowers } from '../../canvas/follow-ups/continuation.ts';
import { callErrbacks } from '../../canvas/follow-ups/errbacks.ts';
import type { FollowUpPorts, Failed, HeaderTask } from '../../canvas/follow-ups/ports.ts';
import { asTask } from './send-in-context.ts';

export interface FollowUps {
  /**
   * Sends what follows a success. Gives the children its result is to name.
   *
   * @throws whatever keeps one from being sent.
   */
  proceed(request: Request, value: unknown, children: Children): Promise<Children>;
  /** Counts a request that has ended as a part of its chord, if it is one. @throws EncodeError */
  count(request: Request, state: string, result: unknown, children: Children): Promise<void>;
  /** A task that will not run: it was taken back, or nobody here knows it. Errbacks are not told, as in Celery. */
  followCancelled(task: CancelledTask, exception: WireException, state?: CancelledState): Promise<void>;
  /** Counts, fails what would have followed, tells errbacks. `stores`: failures are stored at all. */
  fail(request: Request, failed: Failed, stores: boolean, children: Children): Promise<void>;
}

type Children = readonly ResultTuple[] | undefined;

/** Whether a success has more to do than to be stored. Nearly all are plain, and pay for this look alone. */
export function isPlain(embed: TaskEmbed): boolean {
  return embed.chord === null && !isFollowed(embed);
}

/** The same of a failure. */
export function failsAlone(embed: TaskEmbed): boolean {
  return embed.chord === null && !isFollowed({ ...embed, callbacks: embed.errbacks });
}

export function followUps(ports: FollowUpPorts): FollowUps {
  const inTask = (request: Request, children: Children, work: () => Promise<void>): Promise<Children> =>
    asTask(
      request,
      ports.runtime,
      async (context) => {
        await work();
        return context.request.children;
      },
      children,
    );
  const countUnrun = countFailed(ports);
  return {
    followCancelled: (task, exception, state) => followCancelled(task, exception, ports, state),
    proceed: (request, value, children) => {
      const { id, headers, body } = request;
      const finished = { id, rootId: headers.rootId, embed: body.embed };
      return inTask(request, children, () => sendFollowers(finished, plainValue(value), ports.app));
    },
    count: async (request, state, result, children) => {
      const task = headerTask(request);
      if (task === null) return;
      await countPart(task, state, plainValue(result), ports, (work) => inTask(request, children, work));
    },
    fail: async (request, failed, stores, children) => {
      await inTask(request, children, async () => {
        const task = headerTask(request);
        if (task !== null) await countUnrun(task, failed);
        await failRest(request.body.embed.chain ?? [], failed, { stores, countFailed: countUnrun }, ports);
        await callErrbacks(request.toTaskRequest(), failed, ports);
      });
    },
  };
}

/** The request as a part of the chord it belongs to; null where it belongs to none. */
function headerTask({ id, headers, body, envelope, delivery }: Request): HeaderTask | null {
  const { chord } = body.embed;
  if (chord === null) return null;
  const isRedelivered = deliveryInfoOf(envelope, delivery.queue).redelivered;
  return { id, groupId: headers.group, groupIndex: headers.groupIndex, isRedelivered, chord };
}
