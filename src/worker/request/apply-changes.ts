/** Applies what task code has changed in `task.request` to the worker's request, before its outcome is settled. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import { DROPPABLE_LINKS, readRequestChanges } from '../../tasks/outcome/request-changes.ts';
import type { Request } from './request.ts';

export function applyRequestChanges(request: Request, outcome: Outcome): void {
  const { requestChanges } = outcome as { readonly requestChanges?: string };
  if (requestChanges === undefined) return;
  const { embed, headers } = readRequestChanges(requestChanges);
  request.body = { ...request.body, embed: { ...request.body.embed, ...embed } };
  if (headers !== undefined) request.headers = { ...request.headers, custom: headers };
}

/** Returns the links that the request's run has removed or emptied. */
export function droppedLinks({ end }: Request): string[] {
  const { requestChanges } = (end ?? {}) as { readonly requestChanges?: string };
  if (requestChanges === undefined) return [];
  const { embed } = readRequestChanges(requestChanges);
  return DROPPABLE_LINKS.filter((link) => link in embed && (embed[link]?.length ?? 0) === 0);
}

export function dropLinks(request: Request, links: readonly string[]): void {
  for (const link of DROPPABLE_LINKS)
    if (links.includes(link)) request.body = { ...request.body, embed: { ...request.body.embed, [link]: null } };
}
