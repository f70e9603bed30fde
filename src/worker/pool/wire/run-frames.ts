/** Builds the frame heads that the pool sends to a child to start a run and to call its hooks. */
import { canvasTimeIn } from '../../../protocol/canvas-time.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import { withForwarded } from '../../../protocol/forwarding.ts';
import { describeError } from '../../../tasks/outcome/failure.ts';
import type { Ending } from '../../../tasks/hooks.ts';
import type { Request } from '../../request/request.ts';
import type { Adopted, RunHead, WireEnding } from './messages.ts';

export class RunHeads {
  /** Cached heads by queue, for the common case of a run without a soft time limit or hooks. */
  readonly #plain = new Map<string, string>();

  /**
   * Returns the serialized head of a `run` frame.
   *
   * @param soft - the soft time limit in seconds.
   * @param hasHooks - true if the task has post-run hooks.
   */
  of(request: Request, soft: number | null, hasHooks: boolean): string {
    const { queue } = request.delivery;
    const canvasAt = canvasTimeIn(request.envelope.properties);
    if (soft !== null || hasHooks || request.body.isRewritten || canvasAt !== undefined) {
      const head: RunHead = {
        queue,
        ...(soft === null ? {} : { soft }),
        ...(hasHooks ? { hooks: true } : {}),
        ...(request.body.isRewritten ? { adopted: adoptedOf(request) } : {}),
        ...(canvasAt === undefined ? {} : { canvasAt }),
      };
      return dumps(head);
    }
    return this.#plain.getOrInsertComputed(queue, () => JSON.stringify({ queue }));
  }
}

export function wireEnding(ending: Ending): WireEnding {
  switch (ending.kind) {
    case 'failure':
      return 'error' in ending ? { kind: 'failure', error: describeError(ending.error) } : { kind: 'failure' };
    case 'over':
      return ending;
    default:
      return { kind: ending.kind };
  }
}

function adoptedOf({ headers, body }: Request): Adopted {
  const { group, groupIndex, rootId, parentId, custom } = headers;
  return {
    headers: { group, groupIndex, rootId, parentId, custom },
    body: dumps([body.args, body.kwargs, withForwarded(body.embed)]),
  };
}
