/** The answer of `app.why(id)`: where a task is, and what it waits for. */
import type { SearchProgress } from '../../broker/places/search.ts';

export const TASK_PLACES = [
  'queued',
  'scheduled',
  'limited',
  'reserved',
  'running',
  'paused',
  'dead-letter',
  'ended',
  'unknown',
] as const;

export type TaskPlace = (typeof TASK_PLACES)[number];

/** What a task waits for. */
export type WaitsFor =
  /** A worker that consumes its queue. */
  | { readonly kind: 'consumer' }
  /** A free slot, after the tasks that are ahead of it. */
  | { readonly kind: 'slot' }
  /** Its ETA, its next retry or the end of its debounce. */
  | { readonly kind: 'time'; readonly until: Date }
  /** The resume of its paused queue. */
  | { readonly kind: 'queue-resume' }
  /** The resume of the paused job. */
  | { readonly kind: 'job-resume' }
  /** A worker that takes its message back from a dead or silent one. */
  | { readonly kind: 'recovery' }
  /** Its turn among the keys of `fairBy`. */
  | { readonly kind: 'turn'; readonly key: string | null }
  | {
      readonly kind: 'limit';
      readonly name: string;
      /** The value of `by`. */
      readonly key: string | null;
      readonly concurrency: number | null;
      readonly running: number;
      readonly rate: string | null;
    }
  /** The end of the task that has its unique key. */
  | { readonly kind: 'unique'; readonly key: string; readonly holder: string | null }
  /** The end of the task before it, which then sends it. */
  | { readonly kind: 'task'; readonly taskId: string }
  | {
      readonly kind: 'chord';
      readonly groupId: string;
      /** How many parts the header has; null if the result backend does not count them. */
      readonly size: number | null;
      readonly ended: number;
      /** The missing parts that were found. Any others are lost, not sent yet, or run in a Python worker. */
      readonly missing: readonly { readonly taskId: string; readonly place: TaskPlace }[];
    };

export interface Whereabouts {
  readonly taskId: string;
  readonly taskName: string | null;
  readonly place: TaskPlace;
  /** Where the task is and what it waits for, in a sentence. */
  readonly summary: string;
  /** What you can do; null if the task needs nothing from you. */
  readonly advice: string | null;
  /** Celery's state; null without a result backend. */
  readonly state: string | null;
  readonly queue: string | null;
  /** How many messages are before it in its queue, or in the line of its limit. */
  readonly ahead: number | null;
  /** The workers that consume its queue; null if the task does not wait for one. */
  readonly consumers: readonly string[] | null;
  /** The worker that has it. `isAlive` is null for a Python worker that does not answer. */
  readonly worker: { readonly name: string; readonly isAlive: boolean | null } | null;
  readonly waitsFor: WaitsFor | null;
  /** Its message is still there, but the worker that takes it will discard it. */
  readonly willBeDiscarded: 'revoked' | 'expired' | null;
  readonly deadLetter: { readonly id: string; readonly reason: string } | null;
  /** The job that continues this one. */
  readonly resumedAs: string | null;
  /** Where the search stopped before the end. */
  readonly gaveUp: readonly SearchProgress[];
}

/** The facts from which summary and advice are made. */
export type Facts = Omit<Whereabouts, 'summary' | 'advice'>;

export interface WhyOptions {
  /** Search only these queues. @defaultValue all */
  readonly queues?: readonly string[] | undefined;
  /** The most messages to look at in each list. @defaultValue 100000 */
  readonly maxMessages?: number | undefined;
  /** Seconds that workers have for an answer. @defaultValue 1 */
  readonly timeout?: number | undefined;
  /** Called after each page of up to 1,000 messages. */
  readonly onProgress?: ((progress: SearchProgress) => void) | undefined;
}
