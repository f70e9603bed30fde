/**
 * Handles a task that is not registered: stores a failure, fails its chain or chord, and keeps the message as a dead
 * letter. Counterpart: on_unknown_task in celery/worker/consumer/consumer.py, 5.6.3, which drops the message.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { NotRegisteredError } from '../../errors.ts';
import { HIDDEN, sentences } from '../../log.ts';
import { toWireException } from '../../protocol/exceptions.ts';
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
  { backend, followUps, features, events, observer, hidesArguments, logger }: SettlementPorts,
): Promise<void> {
  const { id, task: name, group: groupId, groupIndex, headers } = task;
  const exception = toWireException(error);
  logger.error(sentences.unknownTask(name, hidesArguments ? HIDDEN : delivery.raw), { task_id: id, task_name: name });
  for (const feature of features.all) await feature.failing?.(delivery, id);
  await backend.store({
    taskId: id,
    state: FAILURE,
    result: exception,
    traceback: null,
    children: [],
    ...(resultExtended ? { extended: EMPTY_EXTENDED_META } : {}),
  });
  events.unknown(id, `NotRegistered(${pyRepr(name)})`);
  const embed = await task.readEmbed();
  if (embed !== null)
    await followUps.followCancelled({ id, groupId, groupIndex, headers, ...embed }, exception, FAILURE);
  await delivery.deadLetter(error.message);
  for (const feature of features.all) feature.settled?.(delivery);
  observer?.unknown();
  emitUnknown(delivery, task, error, logger);
}
