/**
 * `celeriac/sentry` is the equivalent of the CeleryIntegration in Sentry's Python SDK. See docs/run/tracing.md.
 * @module
 */
import { registeredInstruments } from '../tasks/tracing/instrument.ts';
import { findSentry } from '../tasks/tracing/sentry-sdk.ts';
import { DeferredInstrument } from './deferred.ts';
import { SentryInstrument, TRACE, type CeleryIntegrationOptions } from './instrument.ts';
import { maskedEvent, maskSpan } from './masking.ts';

export type { CeleryIntegrationOptions };

/** The key of the instrument that runs `warnIfNotSetUp` at the first task. */
const SETUP_CHECK = 'sentry-setup-check';

/** An integration for `Sentry.init({ integrations: [celeryIntegration()] })`. It applies to all apps of the process. */
export function celeryIntegration(options: CeleryIntegrationOptions = {}): { name: string; setup(): void } {
  registeredInstruments.set(SETUP_CHECK, new DeferredInstrument(SETUP_CHECK, warnIfNotSetUp));
  const integration = {
    name: 'Celery',
    processEvent: maskedEvent,
    processSpan: maskSpan,
    setup: () => {
      registeredInstruments.delete(SETUP_CHECK);
      registeredInstruments.set(TRACE, new DeferredInstrument(TRACE, () => createInstrument(options)));
    },
  };
  return integration;
}

/** Warns if Sentry has not set up the integration, unless the app has turned Sentry off, for example by giving no DSN. */
async function warnIfNotSetUp(): Promise<undefined> {
  registeredInstruments.delete(SETUP_CHECK);
  const sdk = await findSentry();
  if (registeredInstruments.has(TRACE) || sdk?.isEnabled() === false) return;
  process.emitWarning(
    'celeriac/sentry is not set up, so tasks are not reported to Sentry. Call Sentry.init({ integrations: [celeryIntegration()] }) in the module of your app.',
  );
}

async function createInstrument(options: CeleryIntegrationOptions): Promise<SentryInstrument | undefined> {
  const sdk = await findSentry();
  if (sdk !== undefined) return new SentryInstrument(sdk, options);
  process.emitWarning(
    'celeriac/sentry found no initialized @sentry/node, so tasks are not reported to Sentry. Install the version that calls Sentry.init in the project of your app, and keep it out of bundles.',
  );
  return undefined;
}
