/** `celeriac/sentry` is the equivalent of the CeleryIntegration in Sentry's Python SDK. See docs/run/tracing.md. */
import { registeredInstruments } from '../tasks/tracing/instrument.ts';
import { SentryInstrument, type CeleryIntegrationOptions } from './instrument.ts';

export type { CeleryIntegrationOptions };

/** An integration for `Sentry.init({ integrations: [celeryIntegration()] })`. It applies to all apps of the process. */
export function celeryIntegration(options: CeleryIntegrationOptions = {}): { name: string; setup(): void } {
  return {
    name: 'Celery',
    setup: () => {
      const instrument = new SentryInstrument(options);
      registeredInstruments.set(instrument.header, instrument);
    },
  };
}
