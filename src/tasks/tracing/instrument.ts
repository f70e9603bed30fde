/**
 * What a tracer or error reporter implements to follow tasks: OpenTelemetry (open-telemetry.ts) and Sentry (src/sentry).
 * Unlike middleware, an instrument belongs to the whole process, sees the final outcome, and changes nothing but headers.
 */
import { oneForAllCopies } from '../../util/values/global-singleton.ts';
import type { TaskContext } from '../context/context.ts';
import type { RunOutcome } from '../outcome/outcome.ts';

export type Headers = Record<string, unknown>;

/** How a run ended. */
export interface RunEnd {
  readonly outcome: RunOutcome | { readonly kind: 'timeout' };
  /** What was thrown, or the error of the hard time limit; undefined after a success. */
  readonly error: unknown;
}

/** What a worker has made of a message. */
export interface Settled {
  /** `failed` includes an attempt that is retried. `other`: ignored, revoked, paused or put back on request. */
  readonly status: 'succeeded' | 'failed' | 'other';
  /** An error that `Instrument.run` has not seen, such as the death of the process. */
  readonly error?: Error;
}

/** An entry of beat that is due. */
export interface DueEntry {
  readonly name: string;
  /** As `Schedule.toJSON` gives it. */
  readonly schedule: Readonly<Record<string, unknown>>;
  /** IANA name. */
  readonly timezone: string;
}

export interface Instrument {
  /** The header in which this instrument passes on a trace. */
  readonly header: string;
  /** Surrounds a run, in the process where it runs. `run` never rejects, and ends at the hard time limit at the latest. */
  run(task: TaskContext, run: () => Promise<RunEnd>): Promise<RunEnd>;
  /** Surrounds the publishing of a message, and writes the current trace into its headers before. */
  send<Result>(headers: Headers, queue: string, publish: () => Promise<Result>): Promise<Result>;
  /** Writes the current trace into the headers. */
  inject(headers: Headers): void;
  /** Calls `work` in the trace that the headers name, without a span of its own. */
  resume<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result>;
  /** Called in the worker's own process, in the trace of the run, when the outcome is stored. */
  settled?(task: TaskContext, settled: Settled): void;
  /** Surrounds the sending of a periodic task. `send` takes headers to add to the message. */
  due?<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result>;
}

/** The instruments that the program has set up, by their `header`. OpenTelemetry is found without this. */
export const registeredInstruments = oneForAllCopies('instruments', () => new Map<string, Instrument>());
