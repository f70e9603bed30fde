/** Applies protocol/origin.ts to a worker's requests, with the facts of a resume that only Redis has. */
import { originByHeaders, type Origin } from '../../../protocol/origin.ts';
import type { NextCall } from '../../../tasks/outcome/predicates.ts';
import { nextArguments } from '../../../tasks/retry.ts';
import type { Request } from '../../../worker/request/request.ts';

/** How a task goes on after the worker is done with its current message. */
export type Continuation =
  /** `next` is sent, or parked if the task is suspended, after the `ending` hooks. */
  | { readonly kind: 'retry'; readonly next: NextCall }
  /**
   * The handler has already sent the replacement, so a worker may receive it before the `ending` hooks run. `next` is
   * null for a canvas.
   */
  | { readonly kind: 'replace'; readonly next: NextCall | null }
  /** The job is shelved after the `ending` hooks, unless it was cancelled. No message exists until it is resumed. */
  | { readonly kind: 'pause'; readonly next: null };

/** For a resumed or restarted job, the earlier jobs that Redis has confirmed, newest first. They get its outcome too. */
export const predecessors = new WeakMap<Request, readonly string[]>();

/** The requests whose job is shelved, or was resumed as another job that has not finished. */
export const handedOn = new WeakSet<Request>();

/** Returns how the request's task continues, or null if it ends or its message is only delivered again. */
export function continuationOf(request: Request): Continuation | null {
  const { end, type, headers, args, kwargs } = request;
  const same = { task: headers.task, args, kwargs, queue: request.delivery.queue, headers: headers.custom };
  switch (end?.kind) {
    case 'retry': {
      const changed = nextArguments(end.plan, request, type.definition.parameters);
      const { queue, headers: custom } = end.plan.options;
      const next = { ...same, ...changed, queue: queue ?? same.queue, headers: custom ?? same.headers };
      return { kind: 'retry', next };
    }
    case 'suspended':
      return { kind: 'retry', next: same };
    case 'lost':
      if (end.reason !== undefined) return null;
      return type.retryOnWorkerLost && request.hasRetriesLeft ? { kind: 'retry', next: same } : null;
    case 'paused':
      return { kind: 'pause', next: null };
    case 'ignored':
      return end.replacement === undefined ? null : { kind: 'replace', next: end.replacement.call };
    default:
      return null;
  }
}

export function originOf(request: Request): Origin {
  return originByHeaders(request.headers) ?? (predecessors.has(request) ? 'resume' : 'call');
}

/** Returns the task ids, newest first, under which an earlier message may have left a permit or key for this request. */
export function continuedIds(request: Request): readonly string[] {
  const origin = originOf(request);
  if (origin === 'retry' || origin === 'replacement') return [request.id];
  return origin === 'resume' ? (predecessors.get(request) ?? []) : [];
}
