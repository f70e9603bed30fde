/** Tracks the open links of this thread, so that links to the same server can act on each other's failures. */

import { isSameServer } from '../address/same-server.ts';
import { type RedisServer } from '../address/url.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { explain, isReplyError } from '../base/errors.ts';

export interface OpenLink {
  readonly displayUrl: string;
  readonly server: RedisServer;
  readonly isReady: boolean;
  readonly isDormant: boolean;
  /** True if the link has `retrying` listeners, which log its outages. */
  readonly isObserved: boolean;
  /** Makes the link check soon whether its connection is still alive. */
  markSuspect(): void;
}

export const openLinks = new Set<OpenLink>();

/** Marks the other connections to the server of a silent link as suspect. They were usually dropped together. */
export function suspectSiblings(link: OpenLink): void {
  for (const other of linksTo(link.server)) if (other !== link && other.isReady) other.markSuspect();
}

/**
 * Reports a connection failure that would otherwise not be logged. Outages are normally logged by an observed link. That
 * does not cover a server that rejects only new connections (changed password, maxclients), or the only connection of a
 * pool child.
 */
export function reportIfUnobserved(link: OpenLink, error: Error | null): void {
  if (link.isObserved) return;
  const active = linksTo(link.server).filter(({ isDormant }) => !isDormant);
  const isUnloggedRefusal = isReplyError(error) && !active.some(({ isObserved }) => isObserved);
  if (!isUnloggedRefusal && !active.some(({ isReady }) => isReady)) return;
  reportBackgroundError(
    `Cannot open another connection to ${link.displayUrl}, so operations that need it are waiting: ${explain(error).message}`,
  );
}

function linksTo(server: RedisServer): OpenLink[] {
  return [...openLinks].filter((link) => isSameServer(link.server, server));
}
