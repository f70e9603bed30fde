/** Applies what task code has changed in `task.request` to the worker's request, before its outcome is settled. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import { readRequestChanges } from '../../tasks/outcome/request-changes.ts';
import type { Request } from './request.ts';

export function applyRequestChanges(request: Request, outcome: Outcome): void {
  const { requestChanges } = outcome as { readonly requestChanges?: string };
  if (requestChanges === undefined) return;
  const { embed, headers } = readRequestChanges(requestChanges);
  request.body = { ...request.body, embed: { ...request.body.embed, ...embed } };
  if (headers !== undefined) request.headers = { ...request.headers, custom: headers };
}
