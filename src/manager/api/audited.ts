/**
 * Auditing for mutating routes. Requests from viewers are rejected, and every request is audited, whatever its outcome.
 */
import type { Request } from 'express';
import { pathId, principalOf, type ApiContext } from './context.ts';
import { mustNotBeViewer } from './principal.ts';
import { problemOf } from './problem.ts';
import type { Change, RouteHandler } from './reply.ts';

/**
 * Wraps a mutating route handler with the viewer check and the audit entry.
 * @param isJobRoute - true if the `id` path parameter is a job id.
 */
export function audited(
  { audit, redisHealth }: ApiContext,
  action: string,
  work: (request: Request) => Promise<Change>,
  isJobRoute = true,
): RouteHandler {
  return async (request) => {
    const base = { principal: principalOf(request), action, address: request.ip ?? '' };
    let hasStarted = false;
    try {
      await redisHealth.assertAvailable();
      hasStarted = true;
      mustNotBeViewer(base.principal);
      const { reply, ...done } = await work(request);
      await audit.record({ ...base, ...done, outcome: 'done' });
      return reply;
    } catch (error) {
      const problemDocument = problemOf(error);
      const id = pathId(request).slice(0, 255);
      const detail = `${isJobRoute ? '' : id} ${problemDocument?.code ?? ''}`.trim();
      const entry = {
        ...base,
        jobId: (isJobRoute && id) || null,
        outcome: String(problemDocument?.status ?? 500),
        detail,
      };
      // If Redis was unavailable from the start, only log the entry. Otherwise stream writes would pile up until Redis
      // is back.
      if (hasStarted) await audit.record(entry);
      else audit.log(entry);
      throw error;
    }
  };
}
