/** Dependencies and request helpers shared by all routes. */
import type { Request } from 'express';
import type { Condition } from '../../operations/health/condition.ts';
import type { JobManager } from '../manager.ts';
import type { EventSenders } from './event-senders.ts';
import type { Health } from './health.ts';
import type { Principal } from './principal.ts';
import type { RedisHealth } from './redis-health.ts';
import type { JobStreams } from './stream.ts';
import type { System } from './system.ts';
import type { JobSockets } from './websocket.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { audienceOf } from './exit.ts';
import type { Registry } from 'prom-client';

/** A finding of `celeriac doctor`. Only those that the console can act on have a kind, subject and summary. */
export type Finding = Pick<Condition, 'cost' | 'text'> &
  Partial<Condition> & { readonly unregistered?: readonly string[] };

export interface ApiContext {
  readonly manager: JobManager;
  /**
   * False if the result backend is not Redis. The `/jobs` routes are then unavailable, but the other routes still work.
   */
  readonly hasJobs: boolean;
  readonly auditRedis: RedisPort;
  readonly system: System;
  readonly eventSenders: EventSenders;
  readonly health: Health;
  readonly metrics: Registry;
  readonly redisHealth: RedisHealth;
  readonly sockets: JobSockets;
  readonly streams: JobStreams;
  /** Runs the setup checks of `celeriac doctor`. It is injected because the manager must not import the CLI. */
  readonly examine: () => Promise<readonly Finding[]>;
}

export function principalOf(request: Request): Principal {
  const { principal } = audienceOf(request);
  if (principal === null) throw new Error('a route was reached without authentication');
  return principal;
}

/** Returns the `id` path parameter, or an empty string if the route has none. */
export function pathId(request: Request): string {
  const { id } = request.params;
  return typeof id === 'string' ? id : '';
}

/**
 * Returns the path of a job relative to /api/v1. The id is URL-encoded, because it may contain spaces, slashes, or
 * characters that are not allowed in the `Location` header.
 */
export function locationOf(jobId: string): string {
  return `/jobs/${encodeURIComponent(jobId)}`;
}
