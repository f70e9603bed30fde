/** Finds the copy of Sentry's SDK that the app has initialized. Each version of the SDK keeps its own client. */
import type * as Sentry from '@sentry/node';
import { importShared } from '../../util/system/shared-packages.ts';

export type SentrySdk = typeof Sentry;

/** Returns undefined if no copy of `@sentry/node` has a client. Never rejects. */
export async function findSentry(): Promise<SentrySdk | undefined> {
  // The SDK sets this global when it is first used. Without it, skip the search and the import.
  if (!('__SENTRY__' in globalThis)) return undefined;
  return importShared<SentrySdk>({
    name: '@sentry/node',
    isInUse: (sdk) => sdk.getClient() !== undefined,
    async bundled() {
      // Bundlers accept a missing package only inside a `try`.
      try {
        return await import('@sentry/node');
      } catch {
        return undefined;
      }
    },
  });
}
