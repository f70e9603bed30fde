/**
 * Auditing for mutating routes. Requests from viewers are rejected, and every request is audited, whatever its outcome.
 */
import type { Request } from 'express';
import { pathId, principalOf, type ApiContext } from './context.ts';
import { mustNotBeViewer } from './principal.ts';
import { problemOf } from './problem.ts';
import type { Change, Handle } from './reply.ts';

/**
 * Wraps a mutating route handler with the viewer check and the audit entry.
 * @param isJobRoute - true if the `id` path parameter is a job id.
 */
export function audited(
  { audit, pulse }: ApiContext,
  action: string,
  work: (request: Request) => Promise<Change>,
  isOfJob = true,
): Handle {
  return async (request) => {
    const base = { principal: principalOf(request), action, address: request.ip ?? '' };
    let isBegun = false;
    try {
      await pulse.require();
      isBegun = true;
      mustNotBeViewer(base.principal);
      const { reply, ...done } = await work(request);
      await audit.note({ ...base, ...done, outcome: 'done' });
      return reply;
    } catch (error) {
      const refusal = problemOf(error);
      const id = pathId(request).slice(0, 255);
      const detail = `${isOfJob ? '' : id} ${refusal?.code ?? ''}`.trim();
      const entry = { ...base, jobId: (isOfJob && id) || null, outcome: String(refusal?.status ?? 500), detail };
      // If Redis was unavailable from the start, only log the entry. Otherwise stream writes would pile up until Redis
      // is back.
      if (isBegun) await audit.note(entry);
      else audit.log(entry);
      throw error;
    }
  };
}
