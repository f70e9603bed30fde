/**
 * Sends monitors the events of each task. Counterparts: Request.send_event and its callers in celery/worker/request.py,
 * and celery/worker/strategy.py, 5.6.3. The fields have Celery's order.
 *
 * Each method first checks whether anybody wants the event: where task events are off, a task costs a few reads of a
 * field.
 */
import type { EventDispatcher } from '../../events/dispatcher.ts';
import type { EventFields } from '../../events/event.ts';
import { awareText } from '../../protocol/values/iso8601.ts';
import type { TaskHeaders } from '../../protocol/task-message.ts';
import { idToWrite } from '../../protocol/typed-ids.ts';
import type { Request } from '../request/request.ts';
import type { TaskType } from '../request/task-type.ts';

/** The headers that a `task-received` event needs. */
export type ToldHeaders = Pick<
  TaskHeaders,
  'id' | 'task' | 'shadow' | 'argsrepr' | 'kwargsrepr' | 'rootId' | 'parentId' | 'retries' | 'eta' | 'expires'
>;

/**
 * Whether the sender of this message has already sent its `task-received`, as a celeriac worker does for a retry. Monitors
 * show the state of the last event, and a task that waits for its next attempt must show RETRY. So `task-received` comes
 * before `task-retried`, as it does from Celery's workers.
 */
export function isToldBySender({ lang, retries, eta }: TaskHeaders): boolean {
  return lang === 'js' && retries > 0 && eta !== null;
}

const lineage = (id: string | null): unknown => (id === null ? null : idToWrite(id));

/** `duplicate`: another task has its key, by the option `unique`. */
export type RevokeReason = 'revoked' | 'expired' | 'terminated' | 'duplicate';

export class TaskEvents {
  readonly #events: EventDispatcher;

  constructor(events: EventDispatcher) {
    this.#events = events;
  }

  /** Whether events are sent for tasks of this type. */
  isWanted(type: TaskType): boolean {
    return this.#events.sendsTasks && type.sendsEvents;
  }

  /** Sent once for each message: for one with an ETA when it is parked, and not again when it is due. */
  received(type: TaskType, headers: ToldHeaders): void {
    if (!this.isWanted(type)) return;
    this.#events.send('task-received', {
      uuid: idToWrite(headers.id),
      name: headers.shadow ?? headers.task,
      args: headers.argsrepr,
      kwargs: headers.kwargsrepr,
      root_id: lineage(headers.rootId),
      parent_id: lineage(headers.parentId),
      retries: headers.retries,
      eta: awareText(headers.eta),
      expires: awareText(headers.expires),
    });
  }

  started({ type, id }: Request): void {
    if (this.isWanted(type)) this.#events.send('task-started', { uuid: idToWrite(id) });
  }

  /** @param result - repr of the result; see isWanted. */
  succeeded(request: Request, result: string, runtime: number): void {
    const { type, id } = request;
    if (this.isWanted(type)) this.#events.send('task-succeeded', { uuid: idToWrite(id), result, runtime });
  }

  failed(request: Request, exception: string, traceback: string | null): void {
    // A run that was ended by force has no traceback.
    this.#send(request, 'task-failed', { exception, traceback: traceback ?? exception });
  }

  /** @param exception - repr of the cause; `None` where there is none. */
  retried(request: Request, exception: string, traceback: string | null): void {
    this.#send(request, 'task-retried', { exception, traceback: traceback ?? '' });
  }

  /** The worker ended while it ran. Celery: Request._announce_cancelled, 5.7.0. */
  cancelled(request: Request): void {
    this.#send(request, 'task-cancelled', {});
  }

  rejected(request: Request, requeue: boolean): void {
    this.#send(request, 'task-rejected', { requeue });
  }

  revoked(type: TaskType, id: string, reason: RevokeReason, signum: number | null): void {
    if (!this.isWanted(type)) return;
    const fields = { terminated: reason === 'terminated', signum, expired: reason === 'expired' };
    this.#events.send('task-revoked', { uuid: idToWrite(id), ...fields });
  }

  /** No task of that name is registered, so there is no type to check. */
  unknown(id: string, exception: string): void {
    this.#events.send('task-failed', { uuid: idToWrite(id), exception });
  }

  #send({ type, id }: Request, name: string, fields: EventFields): void {
    if (this.isWanted(type)) this.#events.send(name, { uuid: idToWrite(id), ...fields });
  }
}
