/**
 * Calls this process's instruments: its tracers and error reporters, such as OpenTelemetry and Sentry. Hot paths check
 * `isInstrumented` first, so they have no other overhead when tracing is off.
 */
import { customHeaders, joinedHeaders } from '../../protocol/task-message.ts';
import type { TaskContext } from '../context/context.ts';
import { saveAsyncContext, lastThrown } from '../context/run-details.ts';
import type { RunOutcome } from '../outcome/outcome.ts';
import { isSuspension } from '../outcome/predicates.ts';
import {
  registeredInstruments,
  type DueEntry,
  type Headers,
  type Instrument,
  type RunEnd,
  type Settled,
} from './instrument.ts';
import { hasOpenTelemetry, openTelemetry } from './open-telemetry.ts';

export function isInstrumented(): boolean {
  return registeredInstruments.size > 0 || hasOpenTelemetry();
}

/**
 * Runs a task wrapped in all tracers, and adds their trace headers to the outcome. Never rejects, and calls `run`
 * exactly once.
 */
export async function instrumentRun(task: TaskContext, run: () => Promise<RunOutcome>): Promise<RunOutcome> {
  const instruments = await findInstruments();
  const trace: Headers = {};
  let running: Promise<RunOutcome> | undefined;
  const start = (): Promise<RunEnd> => {
    for (const instrument of instruments) instrument.inject(trace);
    task.trace = trace;
    return new Promise((resolve) => {
      // In the worker's own event loop, a handler cannot be killed at the hard time limit, so `running` may never
      // resolve. Resolve when the worker gives up on the run, so that the tracers still close their spans.
      task.onEnd((error) => resolve({ outcome: { kind: 'timeout' }, error }));
      running = saveAsyncContext(task, run);
      void running.then((outcome) => resolve({ outcome, error: lastThrown(task) }));
    });
  };
  try {
    await nest(instruments, (instrument, next) => instrument.run(task, next), start);
  } catch (error) {
    task.logger.error('The tracing of this task has failed', { error });
  }
  return { ...(await (running ?? run())), trace };
}

/**
 * Follows the promise of a middleware's `next()`. That must reject at a suspension, so that a transaction is rolled back,
 * but a span that the middleware has opened has not failed.
 */
export async function reportingSuspension(running: Promise<unknown>): Promise<unknown> {
  try {
    return await running;
  } catch (thrown) {
    if (isSuspension(thrown)) for (const instrument of await findInstruments()) instrument.suspended?.();
    throw thrown;
  }
}

/** Publishes a message wrapped in all tracers, which write their trace headers into it. */
export async function instrumentSend<Result>(
  headers: Headers,
  queue: string,
  publish: () => Promise<Result>,
): Promise<Result> {
  return nest(
    await findInstruments(),
    (instrument, next) => instrument.send(headers, queue, next),
    () => {
      // Sentry's Python SDK looks for its trace header only in a nested object, `headers.headers`, so create that. Copy
      // all other custom headers into it too: if that object exists, Celery gives the Python task only its contents as
      // `request.headers`.
      if (headers['sentry-trace'] !== undefined) headers['headers'] = joinedHeaders(customHeaders(headers));
      return publish();
    },
  );
}

/** Calls `work` in the trace identified by the headers. */
export async function inTrace<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result> {
  return nest(await findInstruments(), (instrument, next) => instrument.resume(headers, next), work);
}

/**
 * Reports a task's final status to the tracers and error reporters. Logs their errors instead of throwing.
 */
export async function reportSettled(task: TaskContext, settled: Settled): Promise<void> {
  try {
    for (const instrument of await findInstruments()) instrument.settled?.(task, settled);
  } catch (error) {
    task.logger.error('The outcome of this task could not be reported', { error });
  }
}

/** Sends a periodic task wrapped in the registered tracers. `send` receives the headers that they add. */
export function instrumentDue<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result> {
  const added: Headers = {};
  return nest(
    [...registeredInstruments.values()],
    (instrument, next) =>
      instrument.due?.(entry, (headers) => {
        Object.assign(added, headers);
        return next();
      }) ?? next(),
    () => send(added),
  );
}

/**
 * Returns the active tracers and error reporters. Omits OpenTelemetry if another one is built on it, as Sentry 10 is,
 * to avoid duplicate spans.
 */
async function findInstruments(): Promise<readonly Instrument[]> {
  const own = [...registeredInstruments.values()];
  const found = await openTelemetry();
  return found === undefined || own.some(({ header }) => found.propagates(header)) ? own : [found, ...own];
}

/** Calls `work` wrapped in each of the tracers, using `around` for each. The first is the outermost. */
function nest<Result>(
  instruments: readonly Instrument[],
  around: (instrument: Instrument, next: () => Promise<Result>) => Promise<Result>,
  work: () => Promise<Result>,
): Promise<Result> {
  return instruments.reduceRight((next, instrument) => () => around(instrument, next), work)();
}
