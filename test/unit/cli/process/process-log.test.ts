import { expect, test } from '@jest/globals';
import { openProcessLog } from '../../../../src/cli/process/process-log.ts';
import { resolveConfig } from '../../../../src/config/config.ts';

test('an invalid log level is rejected with an error that names the setting', async () => {
  const config = resolveConfig({ env: { CELERIAC_TASK_LOG_LEVEL: 'loud' } });
  await expect(async () => openProcessLog(config, { loglevel: 'info', color: false }, undefined)).rejects.toThrow(
    'celeriac_task_log_level (CELERIAC_TASK_LOG_LEVEL): unknown log level "loud"',
  );
});
