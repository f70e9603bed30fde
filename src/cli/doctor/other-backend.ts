/** Checks that results can be read from a non-Redis backend: a database or Django's cache. */
import { openBackend } from '../../backend/open.ts';
import type { Celeriac } from '../../app/app.ts';
import { BackendError, ConfigError } from '../../errors.ts';
import { loses, type Finding } from './finding.ts';

export async function otherBackendFindings(app: Celeriac): Promise<Finding[]> {
  const { config, logger } = app;
  const fewRetries = {
    resultBackendAlwaysRetry: false,
    resultBackendTransportOptions: { ...config.resultBackendTransportOptions, retry_policy: { max_retries: 2 } },
  };
  try {
    const backend = await openBackend({ ...config, ...fewRetries }, logger, { broker: () => app.broker });
    try {
      if (backend.isEnabled) await backend.fetchMany(['celeriac-doctor']);
    } finally {
      await backend.close();
    }
    return [];
  } catch (error) {
    if (!(error instanceof BackendError || error instanceof ConfigError)) throw error;
    return [loses(error.message)];
  }
}
