/** `celeriac/sentry` is the equivalent of the CeleryIntegration in Sentry's Python SDK. See docs/run/tracing.md. */
import { registeredInstruments } from '../tasks/tracing/instrument.ts';
import { findSentry } from '../tasks/tracing/sentry-sdk.ts';
import { DeferredInstrument } from './deferred.ts';
import { SentryInstrument, TRACE, type CeleryIntegrationOptions } from './instrument.ts';

export type { CeleryIntegrationOptions };

/** An integration for `Sentry.init({ integrations: [celeryIntegration()] })`. It applies to all apps of the process. */
export function celeryIntegration(options: CeleryIntegrationOptions = {}): { name: string; setup(): void } {
  return {
    name: 'Celery',
    setup: () => {
      registeredInstruments.set(TRACE, new DeferredInstrument(TRACE, () => createInstrument(options)));
    },
  };
}

async function createInstrument(options: CeleryIntegrationOptions): Promise<SentryInstrument | undefined> {
  const sdk = await findSentry();
  if (sdk !== undefined) return new SentryInstrument(sdk, options);
  process.emitWarning(
    'celeriac/sentry found no initialized @sentry/node, so tasks are not reported to Sentry. Install the version that calls Sentry.init in the project of your app, and keep it out of bundles.',
  );
  return undefined;
}
