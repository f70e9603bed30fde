/**
 * Applies the revokes that were sent while the worker did not hear remote control. A stored revoke does not say whether it
 * was a terminate, so of the running tasks only a cancelled job is stopped.
 *
 * Differs from Celery, whose workers never learn of such a revoke.
 */
import { constants } from 'node:os';
import type { Logger } from '../../log.ts';
import type { Revokes } from '../peers/revokes.ts';
import type { Terminator } from '../pool/base/terminate.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

interface Ports {
  readonly state: WorkerState;
  readonly revokes: Revokes;
  readonly terminator: Terminator;
  readonly isCancelled: (request: Request) => Promise<boolean>;
  readonly logger: Logger;
}

const { SIGTERM } = constants.signals;
const warned = new WeakSet<Request>();

/** Call this after the subscriber has reconnected. Never rejects. */
export async function catchUpWithRevokes(ports: Ports): Promise<void> {
  const { state, revokes, logger } = ports;
  // The cancels do not wait for the revokes, because the broker's connection may return later than the result backend's.
  await Promise.all([revokes.load(), Promise.all([...state.active].map((request) => stopIfCancelled(request, ports)))]);
  for (const request of state.active) {
    if (!runsOn(request) || !state.isRevoked(request.headers) || warned.has(request)) continue;
    warned.add(request);
    logger.warn(
      `Task ${request.name}[${request.id}] is revoked, but still runs. If you terminated it while this worker was reconnecting, do so again`,
      request.logFields,
    );
  }
}

async function stopIfCancelled(request: Request, { terminator, isCancelled, logger }: Ports): Promise<void> {
  if (!(await isCancelled(request)) || !runsOn(request)) return;
  logger.info(`Terminating ${request.id} (${SIGTERM})`);
  terminator.terminate(request, SIGTERM);
}

function runsOn({ isRunning, signum }: Request): boolean {
  return isRunning && signum === null;
}
