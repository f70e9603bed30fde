/**
 * Provides the send time and queue of the tasks that an operator sends or reruns, which a Python worker does not report.
 *
 * The client announces them in an event just before it sends the message. That is not `task-sent`, because the send may
 * still fail, and because the `task-sent` of a prompt rerun would be taken for a late one of the failed run.
 */
import type { EventDispatcher } from '../../events/dispatcher.ts';
import { OWN_ROUTING_KEY } from '../../events/event.ts';
import type { ReceivedEvent } from '../../events/receiver.ts';
import { eventTimeMs, MAX_NAME_LENGTH } from './changes.ts';
import type { Change, TaskFacts } from './record.ts';

const EVENT_TYPE = 'celeriac-sending';
const CAPACITY = 100_000;

/** Resolves once the event is published, so that it arrives before those of the worker. */
export function announceSend(events: EventDispatcher, taskId: string, queue?: string): Promise<void> {
  events.sendCustom(EVENT_TYPE, { uuid: taskId, queue: queue ?? null }, OWN_ROUTING_KEY);
  return events.idle();
}

const isName = (value: unknown): value is string => typeof value === 'string' && value.length <= MAX_NAME_LENGTH;

export class AnnouncedSends {
  readonly #facts = new Map<string, TaskFacts>();

  observe(event: ReceivedEvent): void {
    if (event.type !== EVENT_TYPE) return;
    const { uuid: id, queue } = event;
    if (!isName(id)) return;
    this.#facts.set(id, { sentAtMs: eventTimeMs(event), ...(isName(queue) && { queue }) });
    if (this.#facts.size > CAPACITY) this.#facts.delete(this.#facts.keys().next().value as string);
  }

  /** Adds the announced facts to the change in which a worker receives the task. */
  complete(change: Change): Change {
    const [id, state, atMs, worker, facts] = change;
    const announced = state === 'RECEIVED' ? this.#facts.get(id) : undefined;
    if (announced === undefined) return change;
    this.#facts.delete(id);
    return [id, state, atMs, worker, { ...announced, ...facts }];
  }
}
