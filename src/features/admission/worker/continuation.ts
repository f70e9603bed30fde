/**
 * Defines when a task *continues*: one of its messages ends, and another carries on the same work. Limits, `keepOrder`
 * and unique keys all use this definition, in their gates (`originOf`) and hooks (`continuationOf`).
 *
 *   event                 continues  next message's id           what it inherits
 *   retry, snooze         yes        the same                    position and unique key, if its key is the same
 *   replace, by one task  yes        the same                    the same, and the permit
 *   replace, by a canvas  yes        the same, in the last part  the callers that wait for the outcome. A part with the
 *                                                                same unique key is next in line for that key
 *   pause and resume      yes        a new one                   position. The unique key is free during the pause
 *   rerun                 no         the same                    nothing
 *   restart               no         a new one                   nothing
 *
 * A rerun or restart is a new call that someone asked for explicitly. So it is never dropped as a duplicate, and it
 * never displaces another call.
 *
 * A redelivery is not a continuation, because it is the same message again.
 */
import { isLaterAttempt, RERUN_HEADER, type Origin } from '../../../protocol/origin.ts';
import type { NextCall } from '../../../tasks/outcome/predicates.ts';
import { nextArguments } from '../../../tasks/retry.ts';
import type { Request } from '../../../worker/request/request.ts';

/** How a task goes on after the worker is done with its current message. */
export type Continuation =
  /** `next` is sent after the `ending` hooks. */
  | { readonly kind: 'retry'; readonly next: NextCall }
  /**
   * The handler has already sent the replacement, so a worker may receive it before the `ending` hooks run. `next` is
   * null for a canvas.
   */
  | { readonly kind: 'replace'; readonly next: NextCall | null }
  /** The job is shelved. No message exists until it is resumed. */
  | { readonly kind: 'pause'; readonly next: null };

/**
 * Returns how the request's task continues, or null if it ends or its message is only delivered again. A pause is known
 * only once the job is shelved, so `left` sees it, and `ending` does not.
 */
export function continuationOf(request: Request): Continuation | null {
  const { end, type, headers, args, kwargs } = request;
  if (request.isShelved) return { kind: 'pause', next: null };
  const same = { task: headers.task, args, kwargs, queue: request.delivery.queue, headers: headers.custom };
  switch (end?.kind) {
    case 'retry': {
      const changed = nextArguments(end.plan, request, type.definition.parameters);
      const { options } = end.plan;
      const next = {
        ...same,
        ...changed,
        queue: options.queue ?? same.queue,
        headers: options.headers ?? same.headers,
      };
      return { kind: 'retry', next };
    }
    case 'lost':
      return type.retryOnWorkerLost && request.hasRetriesLeft ? { kind: 'retry', next: same } : null;
    case 'ignored':
      return end.replacement === undefined ? null : { kind: 'replace', next: end.replacement.call };
    default:
      return null;
  }
}

export function originOf({ headers, continues }: Request): Origin {
  if (isLaterAttempt(headers, headers.custom)) return 'retry';
  if (headers.custom[RERUN_HEADER] === true) return 'rerun';
  if (headers.replacedTaskNesting > 0) return 'replacement';
  return continues === null ? 'call' : 'resume';
}

/** Returns the task ids, newest first, under which an earlier message may have left a permit or key for this request. */
export function continuedIds(request: Request): readonly string[] {
  switch (originOf(request)) {
    case 'retry':
    case 'replacement':
      return [request.id];
    case 'resume':
      return request.continues ?? [];
    default:
      return [];
  }
}
