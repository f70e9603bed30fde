/** Flushes the buffers of Sentry and OpenTelemetry before a process exits. Both are detected automatically. */
import { withTimeout } from '../../util/async/with-timeout.ts';
import { openTelemetry } from './open-telemetry.ts';

/** Maximum time to wait for a collector. It matches Sentry's default shutdown timeout. */
export const FLUSH_MS = 2000;

/** Flushes all telemetry. Never rejects, and resolves within FLUSH_MS. */
export async function flushTelemetry(): Promise<void> {
  const flushOpenTelemetry = async (): Promise<unknown> => (await openTelemetry())?.flush();
  await withTimeout(FLUSH_MS, Promise.allSettled([flushSentry(), flushOpenTelemetry()]));
}

async function flushSentry(): Promise<void> {
  // The Sentry SDK sets this global when it is loaded. Without it there is nothing to flush, so skip the import.
  if (!('__SENTRY__' in globalThis)) return;
  try {
    await (await import('@sentry/node')).flush(FLUSH_MS);
  } catch {
    // The app uses a Sentry package other than @sentry/node. Bundlers also need this `try` to accept a missing import.
  }
}
