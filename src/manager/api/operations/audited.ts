/**
 * Auditing for mutating routes. Requests from viewers are rejected, and every request is audited, whatever its outcome.
 */
import type { Request } from 'express';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import { pathId, principalOf, type ApiContext } from '../context.ts';
import { mustNotBeViewer } from '../principal.ts';
import { problemOf } from '../problem.ts';
import type { Operation } from './operation.ts';
import { Reply, type Stream } from './reply.ts';
import { logAudit, recordAudit } from '../audit.ts';

/** A request that has been handled: its validated input, and the response that is yet to be sent. */
export interface Handled {
  readonly input: Readonly<Record<string, unknown>>;
  readonly reply: Reply | Stream;
}

/** Runs `work` if Redis is available and the caller is not a viewer, and writes the audit entry. */
export async function audited(
  { manager: { app }, auditRedis, redisHealth }: ApiContext,
  { id: operationId, jobAction }: Operation,
  request: Request,
  work: () => Promise<Handled>,
): Promise<Handled> {
  const base = {
    principal: principalOf(request),
    action: jobAction?.(request) ?? operationId,
    address: request.ip ?? '',
  };
  const isJobRoute = jobAction !== undefined;
  let hasStarted = false;
  try {
    await redisHealth.assertAvailable();
    hasStarted = true;
    mustNotBeViewer(base.principal);
    const handled = await work();
    const change = describeChange(isJobRoute, pathId(request), handled, app.config.celeriacHideArguments);
    await recordAudit(app, auditRedis, { ...base, ...change, outcome: 'done' });
    return handled;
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
    // `hasStarted` is false if Redis was already down when the request arrived. In that case write the audit entry to
    // the log only. A write to the audit stream would wait in memory until Redis is back, one for every failed request.
    if (hasStarted) await recordAudit(app, auditRedis, entry);
    else logAudit(app.logger, entry);
    throw error;
  }
}

function describeChange(isJobRoute: boolean, id: string, { input, reply }: Handled, hidesArguments: boolean) {
  const body = reply instanceof Reply && isObjectNotArray(reply.body) ? reply.body : {};
  // A request that creates a job has no id in its path, so take the id from the response.
  if (isJobRoute) return { jobId: id || String(body['jobId']), detail: describeValue(input, hidesArguments) };
  // Keep task arguments out of the audit log.
  const { args: _args, kwargs: _kwargs, ...auditedInput } = input;
  const detail = `${id} ${JSON.stringify(auditedInput)} ${String(body['message'])}`;
  return { jobId: null, detail: cutText(detail.trim(), 2000) };
}

/** Names a value that is sent to a job, and adds a decision. Any other value may hold a secret. For a resume, names the steps to repeat. */
function describeValue({ name, value, repeat }: Handled['input'], hidesArguments: boolean): string {
  if (Array.isArray(repeat)) return cutText(`repeat: ${repeat.join(', ')}`, 2000);
  if (typeof name !== 'string') return '';
  return typeof value === 'boolean' && !hidesArguments ? `${name}: ${value}` : name;
}
