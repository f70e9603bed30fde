/**
 * Implements `worker_deduplicate_successful_tasks`: a redelivered message is skipped if its task already succeeded,
 * according to this worker's memory or the result backend. Counterpart: build_tracer in celery/app/trace.py, 5.6.3.
 *
 * Only redelivered messages of late-ack tasks are checked. If the earlier process died before sending the follow-up
 * tasks (callbacks, next task of a chain), they are sent now, using the stored result.
 */
import type { Backend } from '../../backend/backend.ts';
import { BackendError, BrokerConnectionError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import type { LimitedSet } from '../../util/values/limited-set.ts';
import { isFollowed } from '../../canvas/follow-ups/followers.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { FollowUps } from './follow-ups.ts';
import type { Request } from '../request/request.ts';

export interface DeduplicationPorts {
  readonly backend: Backend;
  /** IDs of tasks that succeeded in this worker. */
  readonly successful: LimitedSet;
  readonly followUps: FollowUps;
  readonly logger: Logger;
}

/**
 * Result of the deduplication check. `none`: no earlier success, so run the task. `settled`: it already succeeded, so
 * ack the message. `again`: it succeeded but its follow-up tasks could not be sent, so requeue the message.
 */
export type EarlierSuccess = 'none' | 'settled' | 'again';

export async function checkEarlierSuccess(request: Request, ports: DeduplicationPorts): Promise<EarlierSuccess> {
  const { backend, successful, logger } = ports;
  const { id, name } = request;
  if (!successful.has(id)) {
    if (!backend.isEnabled) return 'none';
    let meta: TaskMeta;
    try {
      meta = await backend.fetch(id);
    } catch (error) {
      // The result backend could not be read, so it is unknown whether this redelivered task already succeeded. Run it
      // again, as Celery does.
      const reason = errorMessage(error);
      logger.warn(
        `Task ${name}[${id}] is delivered again, and its result cannot be read: it runs again (${reason})`,
        request.logFields,
      );
      return 'none';
    }
    if (meta.status !== 'SUCCESS') return 'none';
    if (!(await sendMissingFollowUps(request, meta, ports))) return 'again';
    successful.add(id);
  }
  logger.info(`Task ${name}[${id}] Task already completed successfully.`, request.logFields);
  return 'settled';
}

/**
 * Sends any missing follow-up tasks of a task that already succeeded, as Celery does. Counting a chord part twice is
 * harmless. Returns false after a broker or backend error, so that the caller requeues the message.
 */
async function sendMissingFollowUps(
  request: Request,
  { result, children }: TaskMeta,
  { followUps, logger }: DeduplicationPorts,
): Promise<boolean> {
  const { embed } = request.body;
  const { id, name } = request;
  try {
    // The earlier worker may have died before it sent the task's callbacks and the next task of its chain. The stored
    // result lists them in `children` only after all were sent, so send them now if that list is empty.
    if (isFollowed(embed) && (children ?? []).length === 0) await followUps.sendFollowUps(request, result, undefined);
    if (embed.chord !== null) await followUps.count(request, 'SUCCESS', result, undefined);
  } catch (error) {
    const text = errorMessage(error);
    logger.error(
      `Task ${name}[${id}] has succeeded before, but its follow-up tasks could not be sent: ${text}`,
      request.logFields,
    );
    return !(error instanceof BrokerConnectionError || error instanceof BackendError);
  }
  return true;
}
