/**
 * The interface for tracers and error reporters, implemented for OpenTelemetry (open-telemetry.ts) and Sentry
 * (src/sentry). Unlike middleware, an instrument applies to the whole process, sees the final outcome, and can only
 * modify headers.
 */
import { globalSingleton } from '../../util/values/global-singleton.ts';
import type { TaskContext } from '../context/context.ts';
import type { RunOutcome } from '../outcome/outcome.ts';

export type Headers = Record<string, unknown>;

/** The outcome of a run, as reported to tracers and error reporters. */
export interface RunEnd {
  readonly outcome: RunOutcome | { readonly kind: 'timeout' };
  /** The thrown error or the hard time limit's error. Undefined after a success. */
  readonly error: unknown;
}

/** The final status of a task, reported after the worker has stored its outcome. */
export interface Settled {
  /**
   * `failed` includes an attempt that will be retried. `other` means ignored, revoked, paused or requeued on request.
   */
  readonly status: 'succeeded' | 'failed' | 'other';
  /** An error that was not reported to `Instrument.run`, such as the death of the task's process. */
  readonly error?: Error;
  /** Set if `Instrument.run` has reported no end of this attempt, because it was killed or never started. */
  readonly unreported?: { readonly kind: string; readonly startedAtMs: number | null };
}

/** A periodic task entry that beat is about to send. */
export interface DueEntry {
  readonly name: string;
  /** The entry's schedule, as returned by `Schedule.toJSON`. */
  readonly schedule: Readonly<Record<string, unknown>>;
  /** The IANA name of the schedule's time zone. */
  readonly timezone: string;
}

export interface Instrument {
  /** The message header that this instrument uses to propagate a trace. */
  readonly header: string;
  /**
   * Wraps a run in the process that executes it. `run` never rejects, and resolves at the hard time limit at the
   * latest.
   */
  run(task: TaskContext, run: () => Promise<RunEnd>): Promise<RunEnd>;
  /** Wraps the publishing of a message, and first writes the current trace into its headers. */
  send<Result>(headers: Headers, queue: string, publish: () => Promise<Result>): Promise<Result>;
  /** Writes the current trace into the headers. */
  inject(headers: Headers): void;
  /** Calls `work` in the trace identified by the headers, without creating a span. */
  resume<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result>;
  /** Keeps the active span, if a middleware has opened it, from failing with the suspension that it is about to see. */
  suspended?(): void;
  /** Called in the worker's main process after the outcome is stored, within the run's trace. */
  settled?(task: TaskContext, settled: Settled): void;
  /** Wraps the sending of a periodic task. `send` accepts headers to add to the message. */
  due?<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result>;
}

/**
 * The registered tracers and error reporters (such as Sentry), keyed by their trace header. OpenTelemetry is detected
 * automatically and is not listed here.
 */
export const registeredInstruments = globalSingleton('instruments', () => new Map<string, Instrument>());
