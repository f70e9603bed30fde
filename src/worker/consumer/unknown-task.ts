/**
 * Handles a task that is not registered: stores a failure, fails its chain or chord, and keeps the message as a dead
 * letter. Counterpart: on_unknown_task in celery/worker/consumer/consumer.py, 5.6.3, which drops the message.
 */
import type { Backend } from '../../backend/backend.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { NotRegisteredError } from '../../errors.ts';
import { HIDDEN, sentences, type Logger } from '../../log.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { FAILURE } from '../../protocol/states.ts';
import { emitUnknown } from '../reporting/worker-signals.ts';
import type { FollowUps } from '../canvas/follow-ups.ts';
import type { RerunDelay } from '../../features/history/worker/rerun-delay.ts';
import type { TaskIdentity } from './receiver.ts';
import type { TaskEvents } from '../reporting/task-events.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';

export interface UnknownTaskPorts {
  readonly backend: Backend;
  readonly followUps: FollowUps;
  readonly rerunDelay: RerunDelay;
  readonly events: TaskEvents;
  readonly observer: TaskObserver | undefined;
  readonly hidesArguments: boolean;
  readonly resultExtended: boolean;
  readonly logger: Logger;
}

/**
 * Extended result fields for an unregistered task. Celery stores no details for such a task, not even its group or
 * parent.
 */
const EMPTY_EXTENDED_META = { name: null, args: null, kwargs: null, worker: null, retries: null, queue: null };

export async function failUnknownTask(
  delivery: Delivery,
  task: TaskIdentity,
  error: NotRegisteredError,
  { backend, followUps, rerunDelay, events, observer, hidesArguments, resultExtended, logger }: UnknownTaskPorts,
): Promise<void> {
  const { id, task: name, group: groupId, groupIndex } = task;
  const exception = toWireException(error);
  logger.error(sentences.unknownTask(name, hidesArguments ? HIDDEN : delivery.raw), { task_id: id, task_name: name });
  await rerunDelay.begin(delivery, id);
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
  if (embed !== null) await followUps.followCancelled({ id, groupId, groupIndex, ...embed }, exception, FAILURE);
  await delivery.deadLetter(error.message);
  rerunDelay.end(delivery);
  observer?.unknown();
  emitUnknown(delivery, task, error, logger);
}
