/** Flushes the buffers of Sentry and OpenTelemetry before a process exits. Both are detected automatically. */
import { withTimeout } from '../../util/async/with-timeout.ts';
import { openTelemetry } from './open-telemetry.ts';
import { findSentry } from './sentry-sdk.ts';

/** Maximum time to wait for a collector. It matches Sentry's default shutdown timeout. */
export const FLUSH_MS = 2000;

/** Flushes all telemetry. Never rejects, and resolves within FLUSH_MS. */
export async function flushTelemetry(): Promise<void> {
  const flushSentry = async (): Promise<unknown> => (await findSentry())?.flush(FLUSH_MS);
  const flushOpenTelemetry = async (): Promise<unknown> => (await openTelemetry())?.flush();
  await withTimeout(FLUSH_MS, Promise.allSettled([flushSentry(), flushOpenTelemetry()]));
}
