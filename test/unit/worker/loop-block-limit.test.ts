import { expect, test } from '@jest/globals';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { loopBlockLimitSeconds } from '../../../src/worker/parts.ts';

test.each([
  [{}, 3600],
  [{ task_time_limit: 0 }, 3600],
  [{ task_time_limit: 10 }, 40],
  [{ task_time_limit: 10, celeriac_loop_block_limit: 0 }, 40],
  [{ task_time_limit: 10, celeriac_loop_block_limit: 5 }, 5],
])('the settings %j limit the time for which the event loop may be blocked to %d s', (settings, seconds) => {
  const { config } = new Celeriac('blocked', { broker_url: 'redis://localhost', ...settings });
  expect(loopBlockLimitSeconds({ config, broker: brokerSettings(config, 'read') })).toBe(seconds);
});
