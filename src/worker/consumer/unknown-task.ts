/**
 * Handles a task that is not registered, or whose arguments this process cannot hold: stores a failure, fails its chain or
 * chord, and keeps the message as a dead letter. Counterpart: on_unknown_task in celery/worker/consumer/consumer.py,
 * 5.6.3, which drops the message.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { NotRegisteredError } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { FAILURE } from '../../protocol/states.ts';
import { emitUnknown } from '../reporting/worker-signals.ts';
import type { TaskIdentity } from './receiver.ts';
import type { SettlementPorts } from '../settling/ports.ts';

/**
 * Extended result fields for an unregistered task. Celery stores no details for such a task, not even its group or
 * parent.
 */
const EMPTY_EXTENDED_META = { name: null, args: null, kwargs: null, worker: null, retries: null, queue: null };

export async function failUnknownTask(
  delivery: Delivery,
  task: TaskIdentity,
  error: NotRegisteredError,
  resultExtended: boolean,
  ports: SettlementPorts,
): Promise<void> {
  const { observer, logger } = ports;
  const { id, task: name } = task;
  logger.error(sentences.unknownTask(name), { task_id: id, task_name: name });
  await failUnreadTask(delivery, task, error, resultExtended, ports, `NotRegistered(${pyRepr(name)})`);
  observer?.unknown();
  emitUnknown(delivery, task, error, logger);
}

/** @param shown - the error in the event `task-failed` */
export async function failUnreadTask(
  delivery: Delivery,
  task: TaskIdentity,
  error: Error,
  resultExtended: boolean,
  { backend, followUps, features, events }: SettlementPorts,
  shown?: string,
): Promise<void> {
  const { id, group: groupId, groupIndex, headers } = task;
  const exception = toWireException(error);
  for (const feature of features.all) await feature.failing?.(delivery, id);
  await backend.store({
    taskId: id,
    state: FAILURE,
    result: exception,
    traceback: null,
    children: [],
    ...(resultExtended ? { extended: EMPTY_EXTENDED_META } : {}),
  });
  events.unknown(id, shown ?? exceptionRepr(exception));
  const embed = await task.readEmbed();
  if (embed !== null)
    await followUps.followCancelled({ id, groupId, groupIndex, headers, ...embed }, exception, FAILURE);
  await delivery.deadLetter(error.message);
  for (const feature of features.all) feature.settled?.(delivery);
}
