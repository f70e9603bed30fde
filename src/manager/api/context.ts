/** What the routes share. */
import type { Request } from 'express';
import type { JobManager } from '../manager.ts';
import type { Audit } from './audit.ts';
import type { Finding } from './operations/operation.ts';
import type { Principal, TaskRule } from './principal.ts';
import type { Pulse } from './redis-health.ts';
import type { JobStreams } from './stream.ts';
import type { System } from './system.ts';
import type { JobSockets } from './websocket.ts';

export interface ApiContext {
  readonly manager: JobManager;
  /** False where results are not in Redis: then only the routes of the system work. */
  readonly hasJobs: boolean;
  readonly audit: Audit;
  readonly system: System;
  readonly pulse: Pulse;
  readonly sockets: JobSockets;
  readonly streams: JobStreams;
  readonly mayRun: TaskRule;
  readonly examine: () => Promise<readonly Finding[]>;
}

const principals = new WeakMap<Request, Principal>();

export function setPrincipal(request: Request, principal: Principal): void {
  principals.set(request, principal);
}

export function principalOf(request: Request): Principal {
  const principal = principals.get(request);
  if (principal === undefined) throw new Error('a route was reached without authentication');
  return principal;
}

export function maybePrincipal(request: Request): Principal | null {
  return principals.get(request) ?? null;
}

/** The one value of a path parameter. */
export function pathId(request: Request): string {
  const { id } = request.params;
  return typeof id === 'string' ? id : '';
}

/** Where a job is found, below /api/v1. Its id may have blanks, slashes, and letters that no header can have. */
export function locationOf(jobId: string): string {
  return `/jobs/${encodeURIComponent(jobId)}`;
}

export function queryOf(request: Request): Record<string, unknown> {
  return { ...request.query };
}
