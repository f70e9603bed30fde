/**
 * Helpers that send the worker's signals. Per-task helpers first check for receivers, so an unused signal costs
 * nothing. Callers await the helpers that return a promise. The others do not wait, for code that must not block.
 * That is safe because `send` never rejects.
 *
 * Counterparts: the signal calls in celery/apps/worker.py, worker/{worker,request,strategy}.py and
 * worker/consumer/consumer.py, 5.6.3. See docs/reference/signals.md.
 */
import type { Config } from '../../config/config.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { NotRegisteredError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { TaskHeaders } from '../../protocol/task-message.ts';
import { signals, type RefusedMessage, type WorkerInstance } from '../../signals/signals.ts';
import type { Request } from '../request/request.ts';
import type { RevokeReason } from './task-events.ts';
import { asText } from '../../protocol/values/as-text.ts';

export type LifecycleSignal = 'workerInit' | 'workerReady' | 'workerShutdown';

export async function emitLifecycle(name: LifecycleSignal, instance: WorkerInstance, logger: Logger): Promise<void> {
  await signals[name].send({ sender: instance.nodename, instance }, logger);
}

export function emitHeartbeat(instance: WorkerInstance, logger: Logger): void {
  if (signals.heartbeatSent.isListened)
    void signals.heartbeatSent.send({ sender: instance.nodename, instance }, logger);
}

export async function emitSetup(instance: WorkerInstance, conf: Config, logger: Logger): Promise<void> {
  await signals.celerydAfterSetup.send({ sender: instance.nodename, instance, conf }, logger);
}

/** @param sig - the name of the process signal that triggered the shutdown, or null if application code did. */
export async function emitShuttingDown(
  instance: WorkerInstance,
  mode: 'warm' | 'cold',
  sig: string | null,
  logger: Logger,
): Promise<void> {
  const how = mode === 'warm' ? 'Warm' : 'Cold';
  // Celery: the arguments of _shutdown_handler in apps/worker.py, 5.7.0.
  const exitcode = mode === 'warm' && sig !== 'SIGINT' ? 0 : 1;
  await signals.workerShuttingDown.send({ sender: instance.nodename, sig, how, exitcode }, logger);
}

export function emitReceived({ headers, args, kwargs }: Request, logger: Logger): void {
  if (!signals.taskReceived.isListened) return;
  void signals.taskReceived.send({ sender: headers.task, request: asText({ ...headers, args, kwargs }) }, logger);
}

export function emitRevoked(
  { headers, args, kwargs }: Pick<Request, 'headers' | 'args' | 'kwargs'>,
  reason: RevokeReason,
  signum: number | null,
  logger: Logger,
): Promise<unknown> | undefined {
  if (!signals.taskRevoked.isListened) return undefined;
  const terminated = reason === 'terminated';
  const expired = reason === 'expired';
  const request = asText({ ...headers, args, kwargs });
  return signals.taskRevoked.send({ sender: request.task, request, reason, terminated, signum, expired }, logger);
}

/**
 * Sends `taskFailure` for a failure that occurred outside the handler, such as a forced termination or a result that
 * cannot be stored.
 */
export function emitFailure(
  { headers, args, kwargs }: Request,
  exception: unknown,
  logger: Logger,
): Promise<unknown> | undefined {
  if (!signals.taskFailure.isListened) return undefined;
  const payload = { sender: headers.task, taskId: headers.id, task: null, exception, args, kwargs, traceback: null };
  return signals.taskFailure.send(asText(payload), logger);
}

export function emitRejected(delivery: Delivery, exc: unknown, logger: Logger): void {
  if (!signals.taskRejected.isListened) return;
  void signals.taskRejected.send({ sender: null, message: rejectedMessage(delivery), exc }, logger);
}

export function emitUnknown(
  delivery: Delivery,
  { task, id }: Pick<TaskHeaders, 'task' | 'id'>,
  exc: NotRegisteredError,
  logger: Logger,
): void {
  if (!signals.taskUnknown.isListened) return;
  void signals.taskUnknown.send({ sender: task, message: rejectedMessage(delivery), exc, name: task, id }, logger);
}

export function emitInternalError({ headers, args, kwargs }: Request, exception: unknown, logger: Logger): void {
  if (!signals.taskInternalError.isListened) return;
  const payload = { sender: headers.task, taskId: headers.id, args, kwargs, exception };
  void signals.taskInternalError.send(payload, logger);
}

function rejectedMessage({ queue, raw }: Delivery): RefusedMessage {
  return { queue, raw };
}
