/** Finds the copy of Sentry's SDK that the app has initialized. Each version of the SDK keeps its own client. */
import type * as Sentry from '@sentry/node';
import { importShared } from '../../util/system/shared-packages.ts';

export type SentrySdk = typeof Sentry;

/** Returns undefined if no copy of `@sentry/node` has a client. Never rejects. */
export async function findSentry(): Promise<SentrySdk | undefined> {
  // Sentry's SDK sets this global when it is first used. If it is missing, the app does not use Sentry, so do not spend
  // time finding and importing the package.
  if (!('__SENTRY__' in globalThis)) return undefined;
  return importShared<SentrySdk>({
    name: '@sentry/node',
    isInUse: (sdk) => sdk.getClient() !== undefined,
    async bundled() {
      // The package is optional. Keep the `try`: bundlers fail the build for an import of a missing package unless it
      // is inside one.
      try {
        return await import('@sentry/node');
      } catch {
        return undefined;
      }
    },
  });
}
