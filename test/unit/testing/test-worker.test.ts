import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';

const NOWHERE = 'redis+socket:///nonexistent/redis.sock';

test.each([
  ['CELERY_BROKER_URL', { brokerUrl: `${NOWHERE}.own` }],
  ['CELERY_BROKER_READ_URL', { brokerUrl: `${NOWHERE}.own` }],
  ['REDIS_URL', {}],
])('a test worker without redisUrl refuses the broker that %s names', async (variable, settings) => {
  const app = new Celeriac('shop', settings);
  app.configure({ env: { [variable]: NOWHERE } });
  await expect(startTestWorker(app)).rejects.toThrow(new RegExp(`${variable}.* Pass .* as redisUrl`, 'u'));
});
