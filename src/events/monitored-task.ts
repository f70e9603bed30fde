/** The state of a task, reconstructed from its events. Counterpart: celery/events/state.py Task, 5.6.3. */
import { idString } from '../protocol/typed-ids.ts';
import { precedence, READY_STATES } from '../protocol/states.ts';
import type { ReceivedEvent } from './receiver.ts';
import type { MonitoredWorker } from './monitored-worker.ts';

/**
 * Maps an event's subject (its type without `task-`) to the task state it sets. Any other subject becomes a custom
 * state, in upper case.
 */
const STATES: Readonly<Record<string, string>> = {
  sent: 'PENDING',
  received: 'RECEIVED',
  started: 'STARTED',
  failed: 'FAILURE',
  retried: 'RETRY',
  succeeded: 'SUCCESS',
  revoked: 'REVOKED',
  rejected: 'REJECTED',
};

/**
 * Fields that describe the task call. They are recorded even from a `task-received` event that arrives out of order.
 */
const CALL_FIELDS = ['name', 'args', 'kwargs', 'parent_id', 'root_id', 'retries', 'eta', 'expires'] as const;
const ALL_FIELDS = [
  ...CALL_FIELDS,
  'result',
  'exception',
  'traceback',
  'runtime',
  'exchange',
  'routing_key',
  'queue',
] as const;

/** The wire names of the event fields that are stored for a task. */
export type TaskField = (typeof ALL_FIELDS)[number];

/** A task as a `ClusterState` knows it from the events so far. */
export class MonitoredTask {
  /** The task's id, as in `AsyncResult.id`. */
  readonly uuid: string;
  /** The most advanced Celery state that an event has reported. */
  state = 'PENDING';
  /** The logical (Lamport) clock value of the latest event. */
  clock = 0;
  /** Time of the last state change, in Unix seconds. */
  timestamp: number | null = null;
  /** The worker that reported the task last, or null if none has. */
  worker: MonitoredWorker | null = null;
  /** Node name of the client that sent the task. Null unless the client emits `task-sent` events. */
  client: string | null = null;
  /** Time of each event in Unix seconds, keyed by subject (`received`, `started`, `succeeded`, ...). */
  readonly times = new Map<string, number>();
  /** IDs of the tasks that this task sent. */
  readonly children = new Set<string>();
  readonly #fields = new Map<TaskField, unknown>();

  constructor(uuid: string) {
    this.uuid = uuid;
  }

  /** The task's registered name, if it is known. */
  get name(): string | null {
    return stringOrNull(this.get('name'));
  }

  /** The id of the task that sent this one, if an event has reported it. */
  get parentId(): string | null {
    return stringOrNull(idString(this.get('parent_id')));
  }

  /** True if the task has succeeded, failed or been revoked. */
  get isReady(): boolean {
    return READY_STATES.has(this.state);
  }

  /** Returns a field's value, or undefined if no event contained the field. */
  get(field: TaskField): unknown {
    return this.#fields.get(field);
  }

  /** Returns the known, non-null fields as name-value pairs in a fixed order. */
  info(): readonly (readonly [TaskField, unknown])[] {
    return ALL_FIELDS.flatMap((field) => {
      const value = this.#fields.get(field);
      return value === undefined || value === null ? [] : [[field, value] as const];
    });
  }

  /**
   * Applies an event to this task. Events can arrive out of order, so an event for an earlier state only adds fields
   * and does not change the state. A change to or from RETRY is always applied.
   */
  update(subject: string, event: ReceivedEvent): void {
    const known = Object.hasOwn(STATES, subject) ? STATES[subject] : undefined;
    if (known !== undefined) this.times.set(subject, event.timestamp);
    const state = known ?? subject.toUpperCase();
    const isLate = state !== 'RETRY' && this.state !== 'RETRY' && precedence(state) > precedence(this.state);
    if (!isLate) {
      this.state = state;
      this.timestamp = event.timestamp;
    }
    this.clock = Math.max(this.clock, event.clock);
    for (const field of isLate && state === 'RECEIVED' ? CALL_FIELDS : ALL_FIELDS) {
      if (Object.hasOwn(event, field)) this.#fields.set(field, event[field]);
    }
  }
}

function stringOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}
