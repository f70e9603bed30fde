/** Sends what Sentry and OpenTelemetry have buffered, before a process ends. Both are found without any set-up. */
import { within } from '../../util/async/with-timeout.ts';
import { openTelemetry } from './open-telemetry.ts';

/** The longest wait for a collector. Sentry's own default at a shutdown is the same. */
export const FLUSH_MS = 2000;

/** Never rejects, and settles within FLUSH_MS. */
export async function flushTelemetry(): Promise<void> {
  const flushOpenTelemetry = async (): Promise<unknown> => (await openTelemetry())?.flush();
  await within(FLUSH_MS, Promise.allSettled([flushSentry(), flushOpenTelemetry()]));
}

async function flushSentry(): Promise<void> {
  // The SDK leaves this mark when it is loaded. Without the mark, importing it would only cost time.
  if (!('__SENTRY__' in globalThis)) return;
  try {
    await (await import('@sentry/node')).flush(FLUSH_MS);
  } catch {
    // The program uses another of Sentry's packages. Bundlers also need this `try` to accept a missing import.
  }
}
